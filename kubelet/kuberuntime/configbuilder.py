"""Builds a container's CRI configuration, resolving its ConfigMaps, Secrets, Services and volumes."""

from collections.abc import Callable
from typing import Protocol

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.kubelet.container.environment import environment
from minik8s.kubelet.criapi import ContainerConfig, Device, Image, Mount
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.kuberuntime import containerconfig, limitations
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.references import ReferenceManager

_PULL_SECRET_TYPES = ("kubernetes.io/dockerconfigjson", "kubernetes.io/dockercfg")


class _Volumes(Protocol):
    """The part of ``VolumeManager`` that gives a container its share of the pod's volumes."""

    def mounts(
        self, pod: v1.Pod, container: v1.Container, environment: dict[str, str], *, recursive_supported: bool = False
    ) -> list[Mount]: ...
    def devices(self, pod: v1.Pod, container: v1.Container) -> list[Device]: ...
    def variable(self, pod: v1.Pod, reference: ReadOnlyObject) -> str | None: ...


class ConfigBuilder:
    """Resolves the references in container specs. ``services()`` lists all Services, for service link variables."""

    def __init__(
        self,
        node: NodeSettings,
        cache: PLEG,
        references: ReferenceManager,
        volumes: _Volumes,
        services: Callable[[], list[v1.Service]],
        record_event: RecordEvent,
    ) -> None:
        self._node = node
        self._cache = cache
        self._references = references
        self._volumes = volumes
        self._services = services
        self._record_event = record_event

    def container(
        self, pod: v1.Pod, container: v1.Container, image: Image, attempt: int, plugins: ContainerConfig | None = None
    ) -> ContainerConfig:
        """Build a container's CRI configuration. Raises ContainerFailure if a reference is missing or not allowed.

        ``plugins`` has what device plugins give the container. As upstream, its own settings take precedence, and the
        plugins' variables are expanded in its command, arguments and ``subPathExpr``, but not in its ``env``.
        """
        limitations.require(pod, container, self._node, plugins)
        namespace = pod["metadata"]["namespace"]

        def skipped(source: str, keys: list[str]) -> None:
            message = (
                f"Keys [{', '.join(keys)}] from the EnvFrom {source} were skipped since they are considered "
                "invalid environment variable names."
            )
            self._record_event(pod, "Warning", "InvalidEnvironmentVariableNames", message)

        uid = pod["metadata"]["uid"]
        values = environment(
            pod,
            container,
            services=self._services(),
            lookup=lambda kind, name: self._references.get(kind, namespace, name),
            pod_ips=self._cache.ips(uid),
            host_ips=self._node.ips,
            allocatable=self._node.allocatable,
            skipped=skipped,
            from_file=lambda reference: self._volumes.variable(pod, reference),
        )
        if plugins is not None:
            values = dict(plugins.envs) | values
        recursive = self._node.features.recursive_read_only_mounts
        mounts = self._volumes.mounts(pod, container, values, recursive_supported=recursive)
        config = containerconfig.container_config(
            pod,
            container,
            self._node,
            image=image,
            attempt=attempt,
            environment=values,
            volume_mounts=[self._node.require_propagation(mount) for mount in mounts],
            devices=self._volumes.devices(pod, container),
            target=containerconfig.target(pod, container, self._cache.pod(uid)),
        )
        if plugins is not None:
            _add_devices(config, plugins)
        return config

    def pull_secrets(self, pod: v1.Pod) -> list[Object]:
        """Return the pod's image pull secrets that exist, and have one of the types for that.

        Missing ones cause only a warning, since the pull may work without them.
        """
        namespace = pod["metadata"]["namespace"]
        names = [s["name"] for s in pod["spec"].get("imagePullSecrets") or [] if s.get("name")]
        secrets = {name: self._references.get("Secret", namespace, name) for name in names}
        missing = [name for name in names if secrets[name] is None]
        if missing:
            message = (
                f"Unable to retrieve some image pull secrets ({', '.join(missing)}); "
                "attempting to pull the image may not succeed."
            )
            self._record_event(pod, "Warning", "FailedToRetrieveImagePullSecret", message)
        return [
            secret for secret in secrets.values() if secret is not None and secret.get("type") in _PULL_SECRET_TYPES
        ]


def _add_devices(config: ContainerConfig, plugins: ContainerConfig) -> None:
    """Add the device plugins' mounts, devices and annotations, except where ``config`` has its own."""
    mount_paths = {mount.container_path for mount in config.mounts}
    device_paths = {device.container_path for device in config.devices}
    config.mounts += [mount for mount in plugins.mounts if mount.container_path not in mount_paths]
    config.devices += [device for device in plugins.devices if device.container_path not in device_paths]
    config.cdi_devices += plugins.cdi_devices
    config.annotations = plugins.annotations | config.annotations
