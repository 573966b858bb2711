"""Protobuf messages for the etcd v3 API and for our Raft log entries.

``kv.proto``, ``auth.proto`` and ``rpc.proto`` use etcd's names and field numbers; ``internal.proto`` is our own. The
``*_pb2.py`` modules are committed, so no compiler is needed at run time. Regenerate them with ``python -m
minik8s.etcd_raft.proto.generate`` (needs grpcio-tools).
"""
