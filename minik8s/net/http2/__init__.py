"""HTTP/2 (RFC 9113) on plain asyncio. The store's gRPC, the API server and its clients are built on it.

Read ``frames`` first, then ``connection`` (settings, flow control and limits for both sides) and ``server`` (which
streams a server accepts). Header blocks are decoded by ``headers`` where the peer can be told to use no dynamic table,
and by ``table`` where it cannot.
"""
