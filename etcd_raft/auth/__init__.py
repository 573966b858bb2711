"""Users, roles and permissions, and the checks of each call. Upstream: etcd's ``server/auth``."""
