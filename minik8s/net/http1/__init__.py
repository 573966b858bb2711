"""HTTP/1.1 where httptools is too strict and uvicorn too large.

``parser`` splits a byte stream into messages, with Go's syntax or nginx's, and does no I/O. ``heads`` interprets a
head as Go does; the ingress has nginx's rules for that. ``reading`` drives the parser on an asyncio stream, for the
client ``net.httpstream`` and for ``server``, which serves health endpoints and the store's JSON gateway.
"""
