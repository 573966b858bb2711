"""The strategies of the group ``batch``. Upstream: ``pkg/registry/batch``."""
