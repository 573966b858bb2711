"""The member process: networking, timers and disk I/O around the Raft core and the MVCC store. Upstream:
``etcdserver``.

The modules are ``config`` (flags), ``member`` (data directory, identity, start-up), ``node`` (the task that drives
Raft), ``apply`` (applies entries), ``membership``, ``peers`` (peer transport), ``services`` and ``watch`` (the etcd
API), ``endpoints`` (gRPC) and ``health`` (HTTP).
"""
