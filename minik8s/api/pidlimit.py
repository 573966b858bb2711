"""The limit on a pod's processes that a cluster sets unasked. Upstream has none, so a node may do without it."""

#: A fork bomb must not exhaust the host's pids.
DEFAULT_MAX_PIDS = 4096
