"""The API server: serves the Kubernetes API over HTTPS, and is the only process that talks to the store.

One table-driven set of handlers serves every resource. Read in the order that a request takes:

    serving    TLS, uvicorn and the client certificate
    http2      HTTP/2, for the clients that choose it
    app        the FastAPI application: its filters and routers
    filters    request info, authentication, audit, impersonation, flow control, authorization
    routes     resources, discovery, health, OpenAPI
    handlers   the verbs: decode, run admission and the kind's strategy (registry), write
    storage    compare-and-swap writes to the store, in upstream's key layout
    cacher     the watch cache, which serves reads and watches from encoded bytes

All state is in the store, so any number of API servers can run side by side.

Upstream: ``cmd/kube-apiserver`` and ``k8s.io/apiserver``.
"""
