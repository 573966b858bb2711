"""What containers may ask for anywhere in the cluster, set once from the flags. Upstream: ``pkg/capabilities``."""

allow_privileged = True
