"""The REST handlers for any resource, one module per verb.

``dispatcher`` picks the handler, ``commit`` writes every change to the store, and ``subresources`` serves status,
scale, exec and the like.

Upstream: ``k8s.io/apiserver/pkg/endpoints/handlers``.
"""
