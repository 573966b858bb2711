"""The wires, below any Kubernetes object.

- HTTP/1.1: :mod:`.http1` (the parser and a small server), :mod:`.httprequest` (encoding heads), and the client
  :mod:`.httpstream`, whose connection can be handed over after an upgrade, to :mod:`.relay` or :mod:`.websocket`.
- :mod:`.http2`, and on it :mod:`.grpc`. :mod:`.protowire` is protobuf's wire format.
- :mod:`.tls` makes contexts, and :mod:`.x509` judges certificates as Go does.
- :mod:`.egress` reaches servers outside the cluster with httpx, through the proxy that :mod:`.httpproxy` chooses.
"""
