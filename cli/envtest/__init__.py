"""``mk8s envtest``: replacements for the programs that controller-runtime's envtest starts. Upstream:
``setup-envtest``.

- :mod:`.assets`: the command, which writes the directory for ``KUBEBUILDER_ASSETS``
- :mod:`.controlplane`: a ``kube-apiserver`` that also starts the controllers, and optionally a node
- :mod:`.faults`: runs either ``kube-apiserver`` with random faults, and reports them
"""
