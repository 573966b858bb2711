"""The strategies of the group ``certificates.k8s.io``. Upstream: ``pkg/registry/certificates``."""
