"""The routers of the FastAPI application, one per module; ``app.routers`` lists them.

``resources``, ``healthz`` and ``groups`` (discovery) get most requests, so they are plain ASGI endpoints, which cost
less. The others are FastAPI path operations. Requests reach a router only after the ``filters`` have authorized
them.
"""
