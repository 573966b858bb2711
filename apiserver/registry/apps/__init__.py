"""The strategies of the group ``apps``. Upstream: ``pkg/registry/apps``."""
