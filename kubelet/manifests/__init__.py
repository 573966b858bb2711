"""Static pods, defined by local files or a URL. Upstream: ``pkg/kubelet/config``.

:mod:`.sources` reads the manifests, :mod:`.manifest` decodes them, :mod:`.staticpods` feeds the pods to the workers,
and :mod:`.mirrors` publishes read-only mirror pods to the API server.
"""
