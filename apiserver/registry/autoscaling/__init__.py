"""The strategy of the group ``autoscaling``. Upstream: ``pkg/registry/autoscaling``."""
