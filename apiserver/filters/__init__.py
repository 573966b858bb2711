"""The ASGI middleware in front of every route; ``app.filters`` lists it in order.

``requestinfo`` puts a ``Request`` into the ASGI scope. The other filters read it from there and fill it in, and reject
it by raising ``StatusError``.

Upstream: ``k8s.io/apiserver/pkg/endpoints/filters``.
"""
