"""The etcd features that the API server does not use. Skip this package on a first reading.

It has the Cluster and Maintenance services (:mod:`etcd_raft.parity.administration`), users and roles
(:mod:`etcd_raft.parity.auth`, :mod:`etcd_raft.parity.access`), the Lock and Election services, the JSON gateway,
etcd's metrics, corruption checks, auto-compaction, and snapshots in etcd's file format.
"""
