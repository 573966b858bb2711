"""A minimal gRPC client and server over ``net.http2``, on plain asyncio.

The common call, one small message each way, takes one pass over the input and one write: no object per frame, no
coroutine while the flow-control window is open, and a cache for repeated header blocks. grpcio costs ten times as
much, because each of its events crosses a thread.

The modules are ``messages`` (gRPC framing and compression), ``status`` (codes, messages, timeouts), ``requests``
(request headers), ``calls`` (one call on the server), ``server`` and ``client``.
"""
