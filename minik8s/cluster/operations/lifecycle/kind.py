"""Creates the clusters of ``mk8s kind``, which knows them by their setting ``kind``."""

import contextlib
import hashlib
import os
import re
from dataclasses import replace
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.down import down
from minik8s.cluster.operations.lifecycle.up import UpOptions, up
from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile
from minik8s.cluster.planning.config import loader, settings
from minik8s.cluster.planning.config.schema import Cluster, Node
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import placement
from minik8s.cluster.state import inventory
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home, root, transient_flock
from minik8s.util.host import statefile

_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
#: ``system:node:NAME-control-plane2`` has to fit the 64 characters of a common name in a certificate.
_MAX_NAME = 37
_IMAGE = re.compile(r"[^@]+:(?P<version>v?1\.\d+(\.\d+[^@/]*)?)(@.*)?")
_SYSTEM_PODS = "MK8S_KIND_PODS"
_REMOVED = "the cluster has since been removed with its logs; --retain keeps them"


class KindCluster(ClusterConfigFile):
    """A cluster with kind's defaults, ready to create. ``name`` and ``image`` override the file's, and may be empty."""

    def __init__(self, file: str, name: str, image: str, kind_version: str = "") -> None:
        config, notes = (
            loader.read(Path(file), _built_release(image) or image, kind_version) if file else (Cluster(), [])
        )
        config.name = name or config.name or "kind"
        if not _NAME.fullmatch(config.name) or len(config.name) > _MAX_NAME:
            raise ClusterError(
                f"{config.name!r} is not a valid cluster name: use up to {_MAX_NAME} lower-case letters, digits, "
                "'-' and '.', as in a host name"
            )
        config.nodes = config.nodes or [Node()]
        self._nodes = config.nodes
        for node in self._nodes:
            node.role = node.role or "control-plane"
        self._version = _version([image or node.image for node in self._nodes if node.role == "control-plane"])
        self._prepare(file, config, notes, {}, self._version)
        self._has_image = bool(self._version)
        self._folder = Path.cwd()  # kind resolves a relative hostPath from there

    def create(
        self, progress: Progress, *, provider: str = "", registry: UpOptions | None = None, retain: bool = False
    ) -> Home:
        """Start the cluster. If that fails remove it, unless ``retain``. ``registry`` has the options for one."""
        home = _home(self.name)
        home.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        # Or the second of two commands could fail, and remove the first one's cluster.
        with transient_flock(home.path.parent / f".{home.name}.kind.lock", lambda: None):
            if home.exists() or inventory.has_data(home):
                raise ClusterError(
                    f'node(s) already exist for a cluster with the name "{self.name}", in {home.path}\n'
                    f"If it is stopped, as after a reboot, resume it with its data: mk8s up --name {home.name}"
                )
            config = ClusterConfig(kind={"name": self.name, "directory": home.name, "host-paths": "node"})
            options = UpOptions(home.name, provider=provider or None, config=config)
            if registry:
                options = replace(options, config=config | registry.config, registry_port=registry.registry_port)
            try:
                if orchestrator := placement.choose(options, None, progress):
                    up(replace(options, provider=orchestrator.provider), progress, self)
                else:
                    self._apply_defaults()
                    up(replace(options, kubernetes_version=self._version, system_pods=_system_pods()), progress, self)
            except BaseException as error:
                if retain or not home.exists():
                    raise
                down(home.name, Progress(quiet=True), purge=True)
                if isinstance(error, ClusterError):  # its text may point to the logs
                    raise ClusterError(f"{error}\n{_REMOVED}") from None
                progress.note(_REMOVED)
                raise
        return home

    def _apply_defaults(self) -> None:
        for node, name in zip(self._nodes, list(settings.node_names(self._nodes, self.name)), strict=True):
            node.name = name
        # kind has neither, so projects install their own.
        for addon in {"ingress", "metrics"} - self._config.addons.model_fields_set:
            setattr(self._config.addons, addon, False)


def _system_pods() -> str:
    choice = os.environ.get(_SYSTEM_PODS) or "all"
    if choice not in ("all", "addons", "none"):
        raise ClusterError(f"{_SYSTEM_PODS}={choice}: use all, addons or none")
    return choice


def _home(name: str) -> Home:
    """Return the directory for a name, which is abbreviated if only kind allows it."""
    with contextlib.suppress(ClusterError):
        return Home(name)
    return Home(f"{name[:13].replace('.', '-')}-{hashlib.sha256(name.encode()).hexdigest()[:6]}")


def name_image(image: str, release: str) -> None:
    """Record that a node image stands for a release of Kubernetes, whatever its tag is."""
    record = _image_record(image)
    root().mkdir(mode=0o700, parents=True, exist_ok=True)
    record.parent.mkdir(exist_ok=True)
    statefile.write(record, release.encode())


def _built_release(image: str) -> str:
    record = _image_record(image)
    return record.read_text() if record.is_file() else ""


def _image_record(image: str) -> Path:
    return root() / ".kind" / f"image-{hashlib.sha256(image.encode()).hexdigest()[:16]}"


def _version(images: list[str]) -> str | None:
    """Return the Kubernetes version that the images of the control-plane nodes name; None if they have none."""
    if not images:
        raise ClusterError("must have at least one control-plane node")
    versions = set()
    for image in filter(None, images):
        match = _IMAGE.fullmatch(image)
        version = _built_release(image) or (match["version"] if match else "")
        if not version:
            raise ClusterError(
                f"the node image {image} names no version: add a tag, as in kindest/node:v1.33.4, before any @sha256"
            )
        versions.add(version)
    if len(versions) > 1:
        raise ClusterError(f"the control plane has one version, but its images name {', '.join(sorted(versions))}")
    return versions.pop() if versions else None
