"""Restores a backup into a project's volumes: from outside, and then in the :mod:`.toolbox` that has them."""

import os
from importlib.metadata import version
from pathlib import Path
from typing import Any, override

from minik8s.cluster import ClusterError, pki
from minik8s.cluster.host.networking import ports
from minik8s.cluster.planning.compose import MAX_NODES
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registry
from minik8s.cluster.providers.compose import provision, toolbox
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.providers.orchestration import Restore, Volumes
from minik8s.cluster.state import inventory
from minik8s.cluster.state.clone import CLONE_VARIABLE
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory, Kind
from minik8s.cluster.state.spec import REGISTRY, SERVICE_CIDR, Spec
from minik8s.util.host import programs

#: Set when the command was given in the container of the service admin, which must outlive it.
_KEEP_ADMIN = "MK8S_KEEP_ADMIN"
_OTHER_VERSION = 3
#: Exits with that code unless its argument is the image's version.
_COMPARE_VERSION = f"""
import sys
from importlib.metadata import version
sys.exit(0 if version("minik8s") == sys.argv[1] else {_OTHER_VERSION})
"""
_SECOND_CLONE = "a second clone ('Two clusters' in docs/user/compose.md)"


class ProjectRestore(Restore):
    """Gives the project containers and volumes of the saved ``shape``, and restores ``file`` into them."""

    def __init__(self, file: Path, shape: dict[str, Any], home: Home, progress: Progress, *, replace: bool) -> None:
        self._file = file
        self._home = home
        self._progress = progress
        self._nodes = shape["nodes"]
        self._service_cidr = shape.get("service-cidr", SERVICE_CIDR)
        self._command = ["mk8s", "backup", "restore", f"--name={home.name}", *(["--replace"] if replace else [])]
        if not set(self._nodes) <= {f"node-{number + 1}" for number in range(MAX_NODES)}:
            raise ClusterError(f"{file} is damaged: no Compose cluster has the nodes {self._nodes}")
        if CLONE_VARIABLE in os.environ and not home.clone:
            raise ClusterError(
                f"this container can restore only its own cluster: leave out --name, or use {_SECOND_CLONE}"
            )
        options = UpOptions(
            home.name, etcd=shape["etcd"], apiservers=shape["apiservers"], service_cidr=self._service_cidr
        )
        if home.path.exists() or home.clone:
            provider = registry.provider_of_remains(home)
            self.new_cluster = None
        else:
            provider = registry.provider_for(home, provision.desired_spec(options, home, None))
            self.new_cluster = (provider.spec, options)
        if not isinstance(provider, ComposeProvider):
            raise ClusterError(
                f"cluster {home.name} does not run under Compose, as the saved one did: use another --name"
            )
        self._provider = provider
        self._project = provider.project

    @override
    def create(self) -> None:
        assert self.new_cluster
        _, options = self.new_cluster
        try:
            self._provider.provision(options, self._progress)
        finally:
            ports.release()

    @override
    def check(self, *, dry_run: bool) -> None:
        if self._project.is_inside:
            toolbox.require_containers(self._project)
        if not dry_run:
            return
        if not self._project.containers():
            self._progress.note("the backup's contents are not tried, since the cluster has no containers yet")
        elif not self._run_in_toolbox(self._provider.spec, [*self._command, "--dry-run"]):
            raise ClusterError(f"cluster {self._home.name} would not be restored")

    @override
    def run(self) -> None:
        spec = self._provider.spec
        if not self._project.containers():
            if self.new_cluster or self._nodes != ["node-1", "node-2"]:
                self._provider.nodes.set_nodes(self._nodes)
            self._project.compose("create")
            spec = registry.provider_of(self._home).spec
        keeps_admin = self._project.is_inside and not self._project.is_one_off
        command = ["env", f"{_KEEP_ADMIN}=1", *self._command] if keeps_admin else self._command
        if not self._run_in_toolbox(spec, command):
            raise ClusterError(f"cluster {self._home.name} was not restored")
        if keeps_admin:
            self._progress.note("this container still has the previous keys: first run docker compose stop")

    def _run_in_toolbox(self, spec: Spec, command: list[str]) -> bool:
        self._require_fit(spec)
        # The cluster may still run an earlier release, whose restore may not know this file.
        image = self._provider.current_image(self._progress)
        if toolbox.run(self._project, spec, command, source=self._file, image=image) == 0:
            return True
        may_be_stale = not image and not self._project.is_inside  # a clone's image is built by its user
        comparison = ["python", "-c", _COMPARE_VERSION, version("minik8s")]
        if may_be_stale and toolbox.run(self._project, spec, comparison) == _OTHER_VERSION:
            self._progress.note("the cluster runs another version: run docker compose up --build --wait, and try again")
        return False

    def _require_fit(self, spec: Spec) -> None:
        """Raise ClusterError unless the cluster of ``spec`` has the saved nodes and Service range."""
        is_in_admin = self._project.is_inside
        if missing := " and ".join(sorted(set(self._nodes) - set(spec.node_names))):
            alternative = "and then docker compose up -d" if is_in_admin else "or use another --name"
            raise ClusterError(f"the backup has {missing}: run mk8s node add first, {alternative}")
        if self._service_cidr != spec.service_cidr:
            other_cluster = "a new clone" if is_in_admin else "another --name, or a new clone"
            raise ClusterError(
                f"the backup has the Service range {self._service_cidr}, and cluster {spec.name} has "
                f"{spec.service_cidr}: use {other_cluster} with MK8S_SERVICE_CIDR={self._service_cidr} in its .env"
            )


class ProjectVolumes(Volumes):
    """The volumes, as the toolbox has linked them into ``home``."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._spec = Spec.load(home)
        self.other_place = f"restore it in {_SECOND_CLONE}" if toolbox.serves_admin() else "choose another --name"

    @override
    def backup_header(self) -> tuple[dict[str, Any], str]:
        spec = self._spec
        size = {"nodes": spec.node_names, "etcd": spec.etcd, "apiservers": spec.apiservers}
        note = "flags that you gave the components are not in the backup: keep your cluster or Compose file"
        if REGISTRY in self._project().containers():
            note = f"the registry and its contents are not in the backup: keep what you pushed. Also, {note}"
        return {"compose": size | {"service-cidr": spec.service_cidr, "project": self._project().name}}, note

    @override
    def original(self, header: dict[str, Any]) -> str:
        project = self._project()
        with project.engine() as api:
            volumes = {volume["Name"] for volume in api.volumes()["Volumes"] or ()}
        prefixes = {name.removesuffix("_pods") for name in volumes if name.endswith("_pods")}
        others = {name for name in prefixes if f"{name}_pki" in volumes and name != project.name}
        if saved := header.get("compose", {}).get("project"):  # stored by <= 0.7.0: no project
            others &= {saved}
        return " or ".join(f"the Compose project {name}" for name in sorted(others))

    def _project(self) -> Project:
        return ComposeProvider(self._home, self._spec).project

    @override
    def has_data(self) -> bool:
        """Keys do not show that: ``docker compose run`` has the service ``pki`` make them."""
        has_store = any(inventory.has_store_data(self._home.etcd(member)) for member in self._spec.members)
        return has_store or any(os.listdir(self._home.node(node)) for node in self._spec.node_names)

    @override
    def release(self) -> None:
        stack = ComposeProvider(self._home, self._spec).stack
        stack.stop([name for name in stack.states() if name != "admin" or _KEEP_ADMIN not in os.environ])

    @override
    def move_in(self, staged: Home, aside: Path) -> str:
        toolbox.copy_authorities(toolbox.PKI, aside / "pki")
        toolbox.copy_authorities(staged.pki, toolbox.PKI)
        pki.record_service_range(toolbox.PKI, self._spec.service_cidr)
        _move_files(self._home, aside)
        _move_files(staged, self._home.path)
        return f"the volume pki, in {aside.relative_to(toolbox.PKI)}"


def _move_files(source: Home, target: Path) -> None:
    """Move a cluster's snapshots, and what a backup has of its nodes."""
    for name, kind in Inventory(source).entries.items():
        is_of_node = Path(name).match("nodes/*/*") and kind in (Kind.FOLDER, Kind.CONFIG, Kind.VOLUME)
        if is_of_node or name == "snapshots":
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            # Between volumes, mv keeps owners, links, devices and attributes.
            result = programs.run(["mv", "-T", source.path / name, target / name], timeout=None)
            if result.code:
                raise ClusterError(f"{result.errors}; restore again with --replace")
