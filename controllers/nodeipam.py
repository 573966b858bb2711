"""Allocates each Node a unique pod CIDR from the cluster CIDR. Upstream: ``pkg/controller/nodeipam``."""

import ipaddress
from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.options import Network, cluster_networks, masks
from minik8s.kubeclient import Informer, ResourceClient


class CidrSet:
    """Allocates equal-sized subnets of one network in round-robin order, starting from the lowest."""

    def __init__(self, network: Network, prefix: int) -> None:
        if prefix < network.prefixlen:
            raise ValueError(f"--node-cidr-mask-size {prefix} is bigger than the cluster CIDR {network}")
        self.network = network
        self.prefix = prefix
        self.size = 1 << (prefix - network.prefixlen)
        self._step = 1 << (network.max_prefixlen - prefix)
        self._used: set[int] = set()
        self._next = 0

    def allocate(self) -> str | None:
        """Allocate the next free subnet, or return None if the network is exhausted."""
        for offset in range(self.size):
            index = (self._next + offset) % self.size
            if index not in self._used:
                self._used.add(index)
                self._next = (index + 1) % self.size
                return str(self._subnet(index))
        return None

    def occupy(self, cidr: str) -> None:
        """Mark every subnet that overlaps ``cidr`` as used."""
        self._used.update(self._indexes(cidr))

    def release(self, cidr: str) -> None:
        self._used.difference_update(self._indexes(cidr))

    def _subnet(self, index: int) -> Network:
        base = int(self.network.network_address) + index * self._step
        return type(self.network)((base, self.prefix))

    def _indexes(self, cidr: str) -> range:
        """Return the indexes of the subnets that overlap ``cidr``."""
        other = ipaddress.ip_network(cidr, strict=False)
        if other.version != self.network.version or not other.overlaps(self.network):
            return range(0)
        base = int(self.network.network_address)
        first = max(int(other.network_address), base)
        last = min(int(other.broadcast_address), int(self.network.broadcast_address))
        return range((first - base) // self._step, (last - base) // self._step + 1)


def pod_cidrs(node: v1.Node) -> list[str]:
    spec = node.get("spec") or {}
    return spec.get("podCIDRs") or ([spec["podCIDR"]] if spec.get("podCIDR") else [])


class NodeIpamController(BaseController):
    """Assigns Nodes a pod CIDR per IP family. A subnet is reserved before the Node is patched, so workers never assign
    it twice.
    """

    name = "node-ipam-controller"
    shares_cache = True  # it never modifies a cached object
    workers = 8

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        options = context.options
        # Without --allocate-node-cidrs somebody else does it, such as the pod network's own controller.
        wanted = options.cluster_cidr if options.allocate_node_cidrs else ""
        clusters = cluster_networks(wanted)
        sizes = masks(options, clusters) if clusters else {}
        self.sets = [CidrSet(network, sizes[network.version]) for network in clusters]
        for cidr_set in self.sets:
            for service_range in filter(None, options.service_cluster_ip_range.split(",")):
                cidr_set.occupy(service_range.strip())
        self.api: ResourceClient[v1.Node] = self.client.resource("v1", "nodes")
        self.events = context.recorder("cidrAllocator")
        self._reserved: dict[str, list[str]] = {}
        self._released = False
        self.nodes: Informer[v1.Node] = self.watch("v1", "nodes")
        self.nodes.on(self._occupy_or_enqueue, lambda old, new: self._occupy_or_enqueue(new), self._deleted)

    def _occupy_or_enqueue(self, node: v1.Node) -> None:
        """Mark a Node's pod CIDRs as used, or enqueue it if it has none. Workers start after the initial list, so no
        used subnet is reassigned.
        """
        assigned = pod_cidrs(node)
        if assigned:
            self._occupy(assigned)
        else:
            self.queue.add(meta.name(node))

    def _occupy(self, assigned: list[str]) -> None:
        for cidr_set in self.sets:
            for cidr in assigned:
                cidr_set.occupy(cidr)

    def _deleted(self, node: v1.Node) -> None:
        reserved = self._reserved.pop(meta.name(node), [])
        for cidr_set in self.sets:
            for cidr in {*pod_cidrs(node), *reserved}:
                cidr_set.release(cidr)
        self._released = True

    @override
    async def reconcile(self, key: str) -> None:
        node = self.nodes.get(key)
        if node is None or pod_cidrs(node) or not self.sets:
            return
        wanted = self._reserved.get(key) or self._allocate(node)
        if not wanted:
            return
        self._reserved[key] = wanted
        # Guarded by the uid: a Node of the same name may have taken its place.
        patch = {"metadata": {"uid": meta.uid(node)}, "spec": {"podCIDR": wanted[0], "podCIDRs": wanted}}
        await self.api.patch(key, patch)

    def _allocate(self, node: v1.Node) -> list[str]:
        """Allocate one subnet per IP family. If any range is exhausted, allocate nothing and record an event."""
        if self._released:
            # A kubelet may register with any podCIDR, so keep the subnets that overlap those of other Nodes.
            for in_use in (*map(pod_cidrs, self.nodes.list()), *self._reserved.values()):
                self._occupy(in_use)
            self._released = False
        allocated: list[str] = []
        for cidr_set in self.sets:
            subnet = cidr_set.allocate()
            if subnet is None:
                for earlier, taken in zip(self.sets, allocated, strict=False):
                    earlier.release(taken)
                self.events.event(
                    node,
                    "Normal",
                    "CIDRNotAvailable",
                    f"Node {meta.name(node)} status is now: CIDRNotAvailable",
                )
                return []
            allocated.append(subnet)
        return allocated
