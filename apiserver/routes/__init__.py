"""The routers of the FastAPI application, one per module; ``app.routers`` lists them.

Path operations read their parameters from the ``Request``: a declared parameter makes FastAPI import all of
``pydantic.v1`` at start-up.

``resources``, ``healthz``, ``groups`` (discovery) and ``oidc`` are plain ASGI endpoints, which cost less. The others
are FastAPI path operations. Requests reach a router only after the ``filters`` have authorized them.
"""
