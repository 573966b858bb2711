"""The store: a Raft-replicated key-value database that serves the etcd v3 API. Upstream: etcd.

``raft/`` is the consensus algorithm without I/O, ``wal`` the write-ahead log, ``mvcc/`` the multi-version key space
and ``server/`` the member process. ``client/`` is the API server's client, which also works with real etcd.
``proto/`` has the messages and ``grpc/`` the transport. Read ``raft/__init__``, ``wal``, ``mvcc/__init__`` and
``server/node`` in this order; ``docs/design/store.md`` lists the guarantees.
"""
