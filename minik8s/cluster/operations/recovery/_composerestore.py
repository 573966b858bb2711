"""Restores a backup into the volumes of a Compose project."""

import os
from functools import partial
from pathlib import Path
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import ports
from minik8s.cluster.operations._phases import serviceranges
from minik8s.cluster.operations._rewrites import localize
from minik8s.cluster.operations._workflow.runner import Phase
from minik8s.cluster.operations.lifecycle.down import take_down
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.planning.compose import MAX_NODES
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import registry
from minik8s.cluster.providers.compose import pki, provision, toolbox
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.state import inventory, selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory, Kind
from minik8s.cluster.state.spec import SERVICE_CIDR, Spec
from minik8s.componentbase.host import programs

#: Set when the command was given in the container of the service admin, which must outlive it.
_KEEP_ADMIN = "MK8S_KEEP_ADMIN"
_SECOND_CLONE = "a second clone ('Two clusters' in docs/user/compose.md)"


def phases(
    file: Path, shape: dict[str, Any], home: Home, progress: Progress, *, replace: bool, dry_run: bool = False
) -> list[Phase]:
    """Return the phases that give the project containers and volumes of this ``shape``, and restore into them."""
    nodes = shape["nodes"]
    if not set(nodes) <= {f"node-{number + 1}" for number in range(MAX_NODES)}:
        raise ClusterError(f"{file} is damaged: no Compose cluster has the nodes {nodes}")
    service_cidr = shape.get("service-cidr", SERVICE_CIDR)
    options = UpOptions(home.name, etcd=shape["etcd"], apiservers=shape["apiservers"], service_cidr=service_cidr)
    if selection.CLONE_VARIABLE in os.environ and not registry.clone_of(home):
        raise ClusterError(f"this container can restore only its own cluster: leave out --name, or use {_SECOND_CLONE}")
    existing = home.path.exists() or registry.clone_of(home)
    if existing:
        provider = registry.provider_of_remains(home)
    else:
        provider = registry.provider_for(home, provision.desired_spec(options, home, None))
    if not isinstance(provider, ComposeProvider):
        raise ClusterError(f"cluster {home.name} does not run under Compose, as the saved one did: use another --name")
    project = provider.project
    command = ["mk8s", "backup", "restore", f"--name={home.name}", *(["--replace"] if replace else [])]

    def create() -> None:
        try:
            provider.provision(options, progress)
        finally:
            ports.release()

    def run_in_toolbox(spec: Spec, words: list[str]) -> bool:
        _require_fit(nodes, service_cidr, spec, is_in_admin=project.is_inside)
        # The cluster may still run an earlier release, whose restore may not know this file.
        return toolbox.run(project, spec, words, source=file, image=provider.current_image(progress)) == 0

    def check() -> None:
        if project.is_inside:
            toolbox.require_containers(project)
        if not dry_run:
            return
        if not project.containers():
            progress.note("the backup's contents are not tried, since the cluster has no containers yet")
        elif not run_in_toolbox(provider.spec, [*command, "--dry-run"]):
            raise ClusterError(f"cluster {home.name} would not be restored")

    def restore() -> None:
        spec = provider.spec
        if not project.containers():
            if not existing or nodes != ["node-1", "node-2"]:
                provider.set_nodes(nodes)
            project.compose("create")
            spec = registry.provider_of(home).spec
        keeps_admin = project.is_inside and not project.is_one_off
        if not run_in_toolbox(spec, ["env", f"{_KEEP_ADMIN}=1", *command] if keeps_admin else command):
            raise ClusterError(f"cluster {home.name} was not restored")
        if keeps_admin:
            progress.note("this container still has the previous keys: first run docker compose stop")

    description = "restore into the volumes of a Compose project"
    in_toolbox = Phase("toolbox", description, restore, check=check, changes_cluster=False)
    if existing:
        return [in_toolbox]
    serviceranges.choose(provider.spec, home, options, progress)
    purge = partial(take_down, home, Progress(quiet=True), purge=True)
    return [Phase("project", "create the Compose project", create, undo=purge, changes_cluster=False), in_toolbox]


def _require_fit(nodes: list[str], service_cidr: str, spec: Spec, *, is_in_admin: bool) -> None:
    """Raise ClusterError unless the cluster of ``spec`` has the saved nodes and Service range."""
    if missing := " and ".join(sorted(set(nodes) - set(spec.node_names))):
        alternative = "and then docker compose up -d" if is_in_admin else "or use another --name"
        raise ClusterError(f"the backup has {missing}: run mk8s node add first, {alternative}")
    if service_cidr != spec.service_cidr:
        other_cluster = "a new clone" if is_in_admin else "another --name, or a new clone"
        raise ClusterError(
            f"the backup has the Service range {service_cidr}, and cluster {spec.name} has "
            f"{spec.service_cidr}: use {other_cluster} with MK8S_SERVICE_CIDR={service_cidr} in its .env"
        )


def take_record(home: Home, target: Path) -> bool:
    """Move the record of the restored workloads from the volume to ``target``. Return whether there was one."""
    provider = registry.provider_of(home)
    assert isinstance(provider, ComposeProvider)
    record = f'"$MK8S_HOME"/{home.unverified_restore.relative_to(home.path.parent)}'
    command = ["sh", "-c", f'test -e {record} && mv {record} "$0"']
    target.parent.mkdir(mode=0o700, exist_ok=True)
    return toolbox.run(provider.project, provider.spec, command, output=target) == 0


# -- beside the data --


def has_data(home: Home) -> bool:
    """Return whether the cluster has ever run. Keys do not show that: ``docker compose run`` has ``pki`` make them."""
    spec = Spec.load(home)
    has_store = any(inventory.has_store_data(home.etcd(member)) for member in spec.members)
    return has_store or any(os.listdir(home.node(node)) for node in spec.node_names)


def other_place() -> str:
    """Say how to restore a backup beside the cluster."""
    return f"restore it in {_SECOND_CLONE}" if toolbox.serves_admin() else "choose another --name"


def move_in(staged: Home, home: Home, progress: Progress) -> None:
    """Stop the project, and give its volumes the keys, files and objects of ``staged``. Keep the previous ones."""
    provider = ComposeProvider(home, Spec.load(home))
    had_data = has_data(home)
    provider.stop([name for name in provider.states() if name != "admin" or _KEEP_ADMIN not in os.environ])
    contents = datadirs.read(staged, staged.etcd("etcd-0"))
    changes = localize.changes(contents.values, provider.spec, home)
    previous_store = datadirs.rebuild(home, provider.spec, contents.source, changes, rewinds=True)
    assert previous_store
    aside = previous_store.parent
    toolbox.copy_authorities(toolbox.PKI, aside / "pki")
    toolbox.copy_authorities(staged.pki, toolbox.PKI)
    pki.record_service_range(toolbox.PKI, provider.spec.service_cidr)
    _move_files(home, aside)
    _move_files(staged, home.path)
    staged.unverified_restore.replace(home.unverified_restore)
    os.sync()
    if had_data:
        progress.done(f"the previous data is kept in the volume pki, in {aside.relative_to(toolbox.PKI)}")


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
