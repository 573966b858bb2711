"""What upstream's kubelet needs in order to run a node of a local cluster (``mk8s up --upstream kubelet=PATH``).

Such a node has a containerd of its own, because upstream's kubelet removes every pod in its runtime that it does not
know. Two programs complete it:

- ``python -m minik8s.kubelet.upstream PROGRAM FLAG...`` prepares the node and becomes the kubelet (:mod:`.launch`).
- ``python -m minik8s.kubelet.upstream.agent`` is the node's CNI daemon, and provides the images below ``mk8s.local/``.
"""
