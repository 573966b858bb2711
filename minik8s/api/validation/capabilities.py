"""Cluster-wide limits on what containers may request, set once from the flags. Upstream: ``pkg/capabilities``."""

allow_privileged = True
