"""The wires, below any Kubernetes object: HTTP/1.1, HTTP/2, WebSocket, gRPC, TLS and outgoing proxies."""
