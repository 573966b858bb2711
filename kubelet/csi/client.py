"""Calls to one driver over its unix socket. What a driver answers is checked here, once."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from minik8s.kubelet.csi.proto import csi_pb2 as csi
from minik8s.kubelet.plugins.client import DriverError, PluginConnection

#: Upstream's ``csiTimeout``. A call that took longer is repeated: all of them may be.
_SECONDS = 120.0
_RPC = csi.NodeServiceCapability.RPC
_MODE = csi.VolumeCapability.AccessMode


class NodeInfo(NamedTuple):
    """``limit`` is how many volumes the node can have; 0 is any number."""

    id: str
    limit: int
    topology: dict[str, str]


class Driver:
    """The Node service of a driver. ``capabilities`` are the names of what it can beyond the least."""

    def __init__(self, name: str, socket: Path) -> None:
        self.name = name
        self.capabilities: frozenset[str] = frozenset()
        self._wire = PluginConnection(socket)

    async def get_node_info(self) -> NodeInfo:
        """Asked once, before all else."""
        answer = await self._call("GetCapabilities", csi.NodeGetCapabilitiesRequest(), csi.NodeGetCapabilitiesResponse)
        known = _RPC.Type.values()
        self.capabilities = frozenset(_RPC.Type.Name(c.rpc.type) for c in answer.capabilities if c.rpc.type in known)
        found = await self._call("GetInfo", csi.NodeGetInfoRequest(), csi.NodeGetInfoResponse)
        if not found.node_id:
            raise DriverError(f"driver {self.name} gave no id for this node")
        return NodeInfo(found.node_id, max(0, found.max_volumes_per_node), dict(found.accessible_topology.segments))

    def has_capability(self, what: str) -> bool:
        return what in self.capabilities

    def access(self, mode: str) -> str:
        """CSI's name for an access mode. Old drivers know no difference between one pod and one node."""
        if self.has_capability("SINGLE_NODE_MULTI_WRITER") and mode in _SINGLE:
            return _SINGLE[mode]
        return _MODES.get(mode, "UNKNOWN")

    async def stage(self, id: str, path: str, capability: Mapping[str, Any], **more: Any) -> None:
        request = csi.NodeStageVolumeRequest(
            volume_id=id, staging_target_path=path, volume_capability=csi.VolumeCapability(**capability), **more
        )
        await self._call("StageVolume", request, csi.NodeStageVolumeResponse)

    async def publish(self, id: str, path: str, capability: Mapping[str, Any], **more: Any) -> None:
        request = csi.NodePublishVolumeRequest(
            volume_id=id, target_path=path, volume_capability=csi.VolumeCapability(**capability), **more
        )
        await self._call("PublishVolume", request, csi.NodePublishVolumeResponse)

    async def unpublish(self, id: str, path: str) -> None:
        request = csi.NodeUnpublishVolumeRequest(volume_id=id, target_path=path)
        await self._call("UnpublishVolume", request, csi.NodeUnpublishVolumeResponse)

    async def unstage(self, id: str, path: str) -> None:
        request = csi.NodeUnstageVolumeRequest(volume_id=id, staging_target_path=path)
        await self._call("UnstageVolume", request, csi.NodeUnstageVolumeResponse)

    async def expand(self, id: str, path: str, capability: Mapping[str, Any], size: int, **more: Any) -> None:
        """Have what is mounted there use all of its volume, which has ``size`` bytes."""
        request = csi.NodeExpandVolumeRequest(
            volume_id=id,
            volume_path=path,
            volume_capability=csi.VolumeCapability(**capability),
            capacity_range=csi.CapacityRange(required_bytes=size),
            **more,
        )
        await self._call("ExpandVolume", request, csi.NodeExpandVolumeResponse)

    async def _call(self, method: str, request: Any, answer: Any) -> Any:
        return await self._wire.call(f"/csi.v1.Node/Node{method}", request, answer, seconds=_SECONDS)

    async def close(self) -> None:
        await self._wire.close()


_MODES = {
    "ReadWriteOnce": "SINGLE_NODE_WRITER",
    "ReadWriteOncePod": "SINGLE_NODE_WRITER",
    "ReadOnlyMany": "MULTI_NODE_READER_ONLY",
    "ReadWriteMany": "MULTI_NODE_MULTI_WRITER",
}
_SINGLE = {"ReadWriteOnce": "SINGLE_NODE_MULTI_WRITER", "ReadWriteOncePod": "SINGLE_NODE_SINGLE_WRITER"}
