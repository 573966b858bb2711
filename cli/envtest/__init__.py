"""``mk8s envtest``: stand-ins for the programs that controller-runtime's envtest starts. Upstream: ``setup-envtest``.

- :mod:`.assets`: the command, which writes the directory for ``KUBEBUILDER_ASSETS``
- :mod:`.controlplane`: the ``kube-apiserver`` that brings controllers, and optionally a node, with it
"""
