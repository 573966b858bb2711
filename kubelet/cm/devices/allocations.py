"""Which container has which devices, what that adds to its configuration, and the checkpoint of it."""

import logging
from dataclasses import dataclass, field
from pathlib import Path

import orjson

from minik8s.apimachinery import v1
from minik8s.kubelet.cm.devices.proto import devices_pb2 as pb
from minik8s.kubelet.container import spec
from minik8s.kubelet.containerized import on_host
from minik8s.kubelet.criapi import ContainerConfig, Device, Mount
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.util.host import statefile

log = logging.getLogger(__name__)


@dataclass(slots=True)
class Allocation:
    """A container's devices of one resource. ``response`` is the plugin's ContainerAllocateResponse, in hex."""

    ids: list[str]
    sandbox_id: str
    response: str
    needs_pre_start: bool

    def apply(self, config: ContainerConfig, host: HostPaths) -> None:
        """Add the response to ``config``. What that already has takes precedence."""
        response = pb.ContainerAllocateResponse.FromString(bytes.fromhex(self.response))
        config.envs = list({**response.envs, **dict(config.envs)}.items())
        config.annotations = {**response.annotations, **config.annotations}
        config.cdi_devices += [device.name for device in response.cdi_devices]
        for key, names in response.annotations.items():
            if key.startswith("cdi.k8s.io/"):  # the older way to name them
                config.cdi_devices += names.split(",")
        with on_host():
            for mount in response.mounts:
                if all(other.container_path != mount.container_path for other in config.mounts):
                    readonly = mount.read_only or host.readonly(mount.host_path)
                    config.mounts.append(Mount(mount.container_path, str(host.find(mount.host_path)), readonly))
            for device in response.devices:
                path = device.container_path or device.host_path
                if all(other.container_path != path for other in config.devices):
                    config.devices.append(Device(path, str(host.find(device.host_path)), device.permissions or "rwm"))


@dataclass(slots=True)
class Resource:
    """What outlives both the plugin of a resource and the kubelet."""

    #: The devices that the plugin listed last: ID -> NUMA nodes.
    devices: dict[str, list[int]] = field(default_factory=dict)
    #: Pod UID -> container name -> allocation.
    pods: dict[str, dict[str, Allocation]] = field(default_factory=dict)

    def in_use(self) -> set[str]:
        return {device for pod in self.pods.values() for allocation in pod.values() for device in allocation.ids}

    def reusable(self, pod: v1.Pod, container: str) -> list[str]:
        """Return the devices that a container had before, and then those that its pod's init containers have left."""
        held = {name: allocation.ids for name, allocation in self.pods.get(pod["metadata"]["uid"], {}).items()}
        finite = {each["name"] for each in spec.init_containers(pod) if not spec.is_sidecar(each)}
        left = {device for name in held.keys() & finite for device in held[name]}
        taken = {device for name in held.keys() - finite for device in held[name]}
        return list(dict.fromkeys([*held.get(container, ()), *sorted(left - taken)]))


def save(path: Path, resources: dict[str, Resource]) -> None:
    """Write the checkpoint, or remove it if there are no resources. Raises OSError."""
    if resources:
        statefile.write(path, orjson.dumps(resources))
    else:
        path.unlink(missing_ok=True)


def load(path: Path) -> dict[str, Resource]:
    """Read the checkpoint. As upstream, a corrupt one is logged and counts as empty."""
    resources = {}
    try:
        for name, saved in orjson.loads(path.read_bytes()).items():
            resources[name] = Resource(dict(saved["devices"]))
            for uid, containers in saved["pods"].items():
                resources[name].pods[uid] = {key: Allocation(**fields) for key, fields in containers.items()}
    except FileNotFoundError:
        pass
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        log.error("%s is corrupt (%s): delete this node's pods that have devices, or they may share them", path, error)
    return resources
