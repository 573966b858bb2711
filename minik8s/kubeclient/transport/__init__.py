"""Carries the client's requests over HTTP/1.1 or HTTP/2. Upstream: ``client-go/transport``."""
