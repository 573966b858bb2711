"""The strategies of the group ``networking.k8s.io``. Upstream: ``pkg/registry/networking``."""
