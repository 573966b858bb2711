"""Selects the pod network implementation: the built-in one (:mod:`.pods`) or CNI plugins (:mod:`.cni`)."""

from pathlib import Path

from minik8s.kubelet.network.interface import Network, Plugins
from minik8s.kubelet.network.pods import PodNetwork


def network(state_dir: Path, plugins: Plugins | None) -> Network:
    if plugins is None:
        return PodNetwork(state_dir)
    from minik8s.kubelet.network.cni.network import CNINetwork  # noqa: PLC0415

    return CNINetwork(state_dir, plugins)
