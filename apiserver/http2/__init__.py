"""Serves the ASGI application over HTTP/2, to clients that choose it in the TLS handshake, as all Go clients do.

``net.http2`` does the framing and flow control. ``connection`` turns streams into requests, and ``exchange``
is one request with its response. uvicorn keeps HTTP/1.1, and with it the upgrades to WebSocket and SPDY.
"""
