"""How a component serves HTTP.

``connection`` and ``asgi`` extend uvicorn, for the API server and the kubelet. ``tls`` does without it, so that a
process with nothing but health endpoints does not load it.
"""
