"""Makes a cluster whose directory was copied or moved independent of its former place. These are steps of ``up``.

:func:`claim` drops what belongs to the original. Then the cluster gets a subnet and ports, and :func:`update_store`
writes them and the new path into the stored objects. Between the two, the file ``relocating`` exists, so the next
``up`` finishes after a crash. From the claim until the cluster has its own port, its kubeconfigs lead nowhere.
"""

import contextlib
import os

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.host.networking import ports
from minik8s.cluster.machines import storepeers
from minik8s.cluster.operations.lifecycle.down import remove_folder, take_down
from minik8s.cluster.operations.rewrites import localize, sharedvolumes, userfiles
from minik8s.cluster.operations.store import datadirs, rejoin, repair
from minik8s.cluster.planning import apibalancer, federation
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import store_members
from minik8s.cluster.state import inventory, origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined, Origin
from minik8s.util.host import programs, statefile, trees

_COPYING = ".copying"
#: The records of running containers: their pids, network attachments and sockets.
_RUNTIME_STATE = ("containerd", "nodes/*/native", "nodes/*/docker", "nodes/*/upstream")


def needs_claim(home: Home, spec: Spec | None) -> bool:
    """Return whether :func:`claim` may change anything. Raises ClusterError if it would not, and a disk is missing."""
    has_lost_spec = spec is None and any(home.path.glob("etcd/*"))
    if has_lost_spec or origin.former(home.path) or (home.path / _COPYING).exists():
        return True
    contents = inventory.Inventory(home)
    contents.require_data()
    return bool(contents.links) and contents.is_duplicate()


def claim(home: Home, spec: Spec | None, progress: Progress) -> None:
    """Detach an existing directory from the place where it last ran, if that is another. Changes and saves ``spec``."""
    if spec and isinstance(spec.role, Joined):
        claim_joined(home, spec, progress)
    else:
        shared = "external etcd" if spec and spec.store.external_urls else ""
        has_machines = spec is not None and spec.role.admits_machines
        _claim(home, spec, progress, shared, rewrites_store=True, has_machines=has_machines)


def claim_joined(home: Home, spec: Spec, progress: Progress) -> None:
    """Do as :func:`claim`, on a machine that joined."""
    _claim(home, spec, progress, "node of a cluster on another machine", rewrites_store=False, has_machines=False)


def _claim(
    home: Home, spec: Spec | None, progress: Progress, shared: str, *, rewrites_store: bool, has_machines: bool
) -> None:
    """Claim the directory. A copy is refused if ``shared`` names something that the original would use too."""
    former = origin.former(home.path)
    if not former:
        _claim_data(home, progress)
        if spec is None and any(home.path.glob("etcd/*")) and not home.processes_recorded():
            inventory.begin_relocation(home)  # cluster.json was lost, so the subnet and the ports may change
        return
    is_copy = bool(origin.original(home.path))
    if is_copy and shared:
        raise ClusterError(
            f"{home.path} is a copy of {former}, and both would be using the same {shared}: "
            "use the original, or move it away while it is stopped"
        )
    progress.done(f"cluster {home.name} {'is a copy of' if is_copy else 'was moved from'} {former}")
    with contextlib.suppress(
        ClusterError, PermissionError
    ):  # it may have been another user's, or have had no valid name
        Home.at(former).remove_lock()
    is_copy = _claim_data(home, progress) or is_copy
    if is_copy and rewrites_store:  # also if it is refused now
        kubeconfig.disconnect(home)
    if spec and origin.original(home.path):
        _refuse_second_writers(home, spec, former)
    if is_copy:
        _forget_processes(home)
    elif home.processes_recorded():
        take_down(home, progress, purge=False)  # whatever still runs uses the former paths
    if spec:
        _detach(home, spec, former, progress, is_copy=is_copy, has_machines=has_machines)
        if rewrites_store:
            inventory.begin_relocation(home, former)
    if rewrites_store and not is_copy:  # another restore of the same backup may have taken its port
        kubeconfig.disconnect(home)
    inventory.record_location(home, durable=True)


def _refuse_second_writers(home: Home, spec: Spec, former: str) -> None:
    for member in store_members(home).values():
        if inventory.has_store_data(member.directory):
            with contextlib.suppress(datadirs.DamagedStore):  # the start of the store reports it, with the repair
                values = datadirs.read(home, member.directory).values
                sharedvolumes.refuse_second_writers(values, spec, home, former, former)


def _claim_data(home: Home, progress: Progress) -> bool:
    """Check that the cluster's disks are there. In a copy, replace links with copies of the data, and say if any were.

    A link that the user has pointed elsewhere than the original's stays.
    """
    _finish_copy(home)
    contents = inventory.Inventory(home)
    contents.require_data()
    original = origin.original(home.path)
    if not contents.is_duplicate(default=bool(original)):
        return False
    has_copied = False
    for name, target in contents.links.items():
        originals = os.path.join(original, name)
        if original and os.path.islink(originals) and os.path.realpath(originals) != str(target):
            continue
        if original and Home.at(original).processes_recorded():
            raise ClusterError(
                f"{home.path / name} leads to {target}, which the running cluster in {original} uses: "
                "take that one down while this copy gets its own data"
            )
        progress.note(f"{name} links to {target}, which stays the original's: copying it into {home.path}")
        staging = home.path / _COPYING
        staging.mkdir()
        copied = programs.run(["cp", "-a", target, staging / "data"], timeout=None)
        if copied.code:
            trees.remove(staging)
            raise ClusterError(f"{copied.errors}\nto keep it on another disk, point {name} at a copy there")
        statefile.sync_tree(staging)
        statefile.write(staging / "name", os.fsencode(name))
        _finish_copy(home)
        has_copied = True
    return has_copied


def _finish_copy(home: Home) -> None:
    """Put a complete copy in the place of its link, also after a crash, and discard a partial one."""
    staging = home.path / _COPYING
    if (staging / "name").exists() and (staging / "data").exists():
        link = home.path / os.fsdecode((staging / "name").read_bytes())
        link.unlink(missing_ok=True)
        (staging / "data").rename(link)
        statefile.sync(link.parent)
    if staging.exists():
        trees.remove(staging)


def update_store(home: Home, spec: Spec, progress: Progress) -> None:
    """Bring the stopped store in line with the cluster's directory, subnet and peer ports."""
    has_only_local_members = store_members(home) and not spec.role.store_address
    if has_only_local_members:
        _rewrite_store(home, spec, progress)
    home.relocating.unlink()
    statefile.sync(home.path)


def _rewrite_store(home: Home, spec: Spec, progress: Progress) -> None:
    if not any(inventory.has_store_data(member.directory) for member in store_members(home).values()):
        return
    contents = repair.newest_of_quorum(home)
    changes = localize.changes(contents.values, spec, home, inventory.relocated_from(home))
    has_peers = len(contents.peers) > 1 or len(spec.members) > 1
    peers_changed = has_peers and contents.peers != sorted(datadirs.peer_urls(home, spec).values())
    if changes or peers_changed:
        aside = datadirs.rebuild(home, spec, contents.source, changes, rewinds=False)
        progress.done(f"updated the store for this folder, subnet and ports; the previous one is kept in {aside}")


def _forget_processes(home: Home) -> None:
    """Delete the records of the original's processes and containers, without acting on them."""
    if home.processes_recorded():
        for pattern in _RUNTIME_STATE:
            for directory in home.path.glob(pattern):
                remove_folder(directory)
    for file in (*home.run.glob("*.pid"), home.run / "session"):
        file.unlink(missing_ok=True)


def _detach(home: Home, spec: Spec, former: str, progress: Progress, *, is_copy: bool, has_machines: bool) -> None:
    userfiles.relocate(spec, home, former, progress, is_copy=is_copy)
    spec.name = home.name
    address = spec.role.store_address
    is_on_another_machine = address and not rejoin.is_local(address)
    if has_machines and (is_copy or is_on_another_machine):
        del spec.config.machines
        del spec.config.wireguard
        del spec.config.store_address
        storepeers.save(home, storepeers.Record())
        progress.note("the machines that joined stay with the original; here their nodes become NotReady")
    if is_copy:
        # A copy runs alone. The original's balancer and its API servers would accept the copy's keys.
        for endpoint in Origin.extra_ports:
            spec.ports.pop(endpoint, None)
        apibalancer.servers_file(home).unlink(missing_ok=True)
        _republish(spec, progress)
        _suspend_federation(home, progress)
    spec.save(home)


def _republish(spec: Spec, progress: Progress) -> None:
    """Move the published ports, which the original needs."""
    published = list(spec.config.published)
    taken = {mapping.port for mapping in published}
    moved: dict[tuple[str, str, int], int] = {}
    for index, mapping in enumerate(published):
        if mapping.listener not in moved:
            new_port = ports.choose(mapping.port, taken)
            moved[mapping.listener] = new_port
            taken.add(new_port)
            target = f"port {mapping.node_port} of {mapping.node}"
            progress.note(f"host port {mapping.port} is the original's: {target} is published on {new_port}")
        published[index] = mapping._replace(port=moved[mapping.listener])
    if published:
        spec.config.published = published


def _suspend_federation(home: Home, progress: Progress) -> None:
    marker = home.path / federation.MARKER
    if marker.exists():
        suspended = marker.rename(marker.with_suffix(".suspended"))
        progress.note(f"the original manages the federation's members; for this hub to do so: mv {suspended} {marker}")
