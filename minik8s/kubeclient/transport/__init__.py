"""Carries the client's requests over HTTP/1.1 or HTTP/2. Upstream: ``client-go/transport``.

:mod:`.wire` has the request, the response and the errors, without I/O. :mod:`.http` and :mod:`.http2` drive it on an
event loop, and :mod:`.blocking` without one. :mod:`.tunnel` connects through a ``proxy-url``.
"""
