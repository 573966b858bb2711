"""Reads and writes snapshots in etcd's format. Upstream: etcd's ``etcdutl``."""
