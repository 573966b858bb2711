"""API aggregation: an APIService that names a Service routes a group version to an extension API server.

Read ``aggregator`` (routing and merged discovery), then ``provider`` (one server's availability and discovery) and
``proxy`` (forwarding). ``registration`` creates the local APIServices; ``priorities`` is pure.

Upstream: ``k8s.io/kube-aggregator``.
"""
