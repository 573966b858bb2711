"""Runs a private containerd for one cluster: ``python -m minik8s.kubelet.cri.containerd --home DIR``.

All its state is below ``DIR``; a system containerd is not touched. Kubelets drive it over CRI
(:mod:`kubelet.cri.remote`), each seeing only its own pods. Its CNI plugin (:mod:`.plugin`) delegates pod networking
to the kubelet.
"""
