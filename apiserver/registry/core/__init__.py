"""The strategies of the core group's kinds. Upstream: ``pkg/registry/core``."""
