"""The daemon beside upstream's kubelet that does what ours has built in: the pod network, and the local images.

- :mod:`.component` serves our CNI plugin and maintains the routes to other nodes, as kindnetd does in kind.
- :mod:`.images`, with the hook in :mod:`kubelet.cri.containerd.runchook`, makes ``mk8s.local/host`` work.
"""
