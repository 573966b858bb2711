"""A minimal gRPC client and server over HTTP/2, on plain asyncio.

The common call, one small message each way, takes one pass over the input and one write: no object per frame, no
coroutine while the flow-control window is open, and a cache for repeated header blocks. grpcio costs ten times as
much, because each of its events crosses a thread.

The modules are ``frames`` (RFC 9113), ``headers`` (stateless HPACK), ``messages`` (gRPC framing and compression),
``status`` (codes, messages, timeouts), ``connection`` (settings, flow control and pings for both sides), ``server``
and ``client``.
"""
