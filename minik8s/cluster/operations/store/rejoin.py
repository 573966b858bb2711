"""The steps of ``up`` by which a machine returns to a cluster of several: its address may have changed, its
certificate expired, the store gone on without it, or it may have been restored from a backup.
"""

import asyncio
import datetime
import socket
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from minik8s.apimachinery.addresses import ipv4
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import iproute, store, storepeers
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.planning import machine
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import store_members
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined, JoinedControlPlane, Worker
from minik8s.util.host import statefile, trees

type Preparation = Callable[[Home, Spec, Progress], object]


def preparation_of(spec: Spec) -> Preparation:
    """Choose how this machine checks its credentials and its address."""
    match spec.role:
        case Worker():
            return prepare_worker
        case JoinedControlPlane():
            return prepare_joined
    return lambda home, spec, progress: _adopt(spec, progress, _move_origin)


def prepare_joined(home: Home, spec: Spec, progress: Progress) -> None:
    if _adopt(spec, progress, _move_joined):
        spec.save(home)


def prepare_worker(home: Home, spec: Spec, progress: Progress) -> None:
    _require_valid_certificate(home, spec)
    prepare_joined(home, spec, progress)


def check_in(home: Home, spec: Spec, progress: Progress, prepare: Preparation | None = None) -> list[tuple[str, str]]:
    """Do what precedes the start of this machine's processes. Return the learners that :func:`promote` takes."""
    datadirs.finish_rebuild(home)
    (prepare or preparation_of(spec))(home, spec, progress)
    learners = asyncio.run(_announce(home, spec, progress))
    if (marker := saved_address_file(home)).exists():
        if not is_local(address := marker.read_text()):
            _replace_authorities(home, spec, address, progress)
        marker.unlink()
        statefile.sync(home.pki)
    return learners


def promote(home: Home, learners: list[tuple[str, str]], progress: Progress) -> None:
    """Make voters of this machine's learners, once they run."""
    for store_url, peer_url in learners:
        progress.done(f"the store has {asyncio.run(store.promote(home, store_url, peer_url))} members")


def saved_address_file(home: Home) -> Path:
    """Return the file with the address of the control plane that was saved, from a restore elsewhere until ``up``."""
    return home.pki / "saved-address"


def _replace_authorities(home: Home, spec: Spec, saved_address: str, progress: Progress) -> None:
    """Make a restored cluster one that no machine or client of the saved cluster can take for its own. Repeatable.

    The saved cluster's control planes may return, or be alive beyond a partition, and they never ask at this address.
    """
    home.own_kubeconfig.unlink(missing_ok=True)  # or the user's entries for the saved cluster would get the new CA
    replace_keys(home, ("ca", "etcd/ca"))
    derive_from_keys(home, spec)
    progress.done(f"this machine lacks the saved one's address, {saved_address}, so the cluster has new CAs")
    progress.note("old kubeconfigs do not work here; to move a worker here with its volumes, repeat its join")


def derive_from_keys(home: Home, spec: Spec) -> None:
    """Match the objects of a store that was just restored, and has not run since, to the cluster's keys."""
    from minik8s.cluster.operations.rewrites.keyobjects import DerivedObjects  # noqa: PLC0415

    contents = datadirs.read(home, next(iter(store_members(home).values())).directory)
    changes = DerivedObjects(contents.values, spec, home).changes()
    if changes and (copy := datadirs.rebuild(home, spec, contents.source, changes, rewinds=True)):
        trees.remove(copy.parent)  # the backup has the same


def replace_keys(home: Home, names: tuple[str, ...]) -> None:
    """Replace CAs, or the signing key ``sa``. The cluster's CA keeps its lineage, so that machines may join again."""
    # cryptography takes 0.1 s to load, which ``up`` spends only once its supervisor is starting.
    from minik8s.cluster.certs import keyfiles  # noqa: PLC0415
    from minik8s.cluster.certs.certificates import Pki  # noqa: PLC0415
    from minik8s.cluster.machines import discovery  # noqa: PLC0415

    previous = keyfiles.read_certificate(home.pki / "ca.crt")
    if previous is None:
        raise ClusterError(f"{home.pki / 'ca.crt'} is missing or damaged: restore a backup, with --replace")
    with tempfile.TemporaryDirectory(dir=home.pki) as folder:
        pki = Pki(Path(folder))
        pki.authority("ca", discovery.lineage(previous))
        for name in keyfiles.AUTHORITIES:
            pki.authority(name, f"mk8s-{home.name}-{name.replace('/', '-')}")
        pki.ensure_signing_key("sa")
        for name in names:
            for file in pki.folder.glob(f"{name}.*"):
                statefile.write(home.pki / file.relative_to(folder), file.read_bytes())


def is_local(address: str) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


def adopt_address(spec: Spec, progress: Progress) -> bool:
    """Put this machine's address into ``spec`` if it no longer has the one there. Return whether that changed it."""
    return _adopt(spec, progress, _move_joined if isinstance(spec.role, Joined) else _move_origin)


def _adopt(spec: Spec, progress: Progress, move: Callable[[Spec, str, Progress], None]) -> bool:
    old = machine.address(spec)
    if not old or is_local(old):
        return False
    move(spec, old, progress)
    if (new := machine.address(spec)) != old:
        progress.done(f"this machine's address changed from {old} to {new}")
    return new != old


def _move_joined(spec: Spec, old: str, progress: Progress) -> None:
    spec.joined.address = _source_address(spec.joined.seed_address)


def _move_origin(spec: Spec, old: str, progress: Progress) -> None:
    """An address from --listen may be a router's or a load balancer's, so it is not dropped unasked."""
    config = spec.config
    new = next((host for host in config.hosts if ipv4(host) and is_local(host)), "")
    if not new and config.store_address and "gateway" not in iproute.route_to(old):
        new = _source_address(old)
        config.hosts = [new, *(host for host in config.hosts if host != old)]
    if not new:
        progress.note(f"{old} is not this machine's address; if that changed: mk8s up --listen ADDRESS")
    elif config.store_address:
        config.store_address = new


def _source_address(destination: str) -> str:
    return str(iproute.route_to(destination)["prefsrc"])


def _require_valid_certificate(home: Home, spec: Spec) -> None:
    from minik8s.cluster.certs import keyfiles  # noqa: PLC0415 - as in replace_keys

    certificate = keyfiles.read_certificate(home.pki / f"kubelet-{machine.name(spec)}.crt")
    if certificate and certificate.not_valid_after_utc < datetime.datetime.now(datetime.UTC):
        raise ClusterError(
            f"this node's certificate expired on {certificate.not_valid_after_utc:%Y-%m-%d}. If the clock is right, "
            "run mk8s token create --print-join-command on a control plane, and the command that it prints here: "
            "the node keeps its volumes"
        )


async def _announce(home: Home, spec: Spec, progress: Progress) -> list[tuple[str, str]]:
    """Check that this machine's members still belong to the store, and tell it their new address.

    Return the peer URL of each that is still a learner, after the client URL of a member that can promote it.
    """
    record = storepeers.load(home)
    if not any(inventory.has_store_data(home.etcd(member)) for member in machine.members(spec)):
        record.cluster = ""  # they would start an empty store
    answers = await storepeers.views(home, record.others)
    if reason := await storepeers.exclusion(home, record, answers):
        raise ClusterError(
            f"{reason}, so starting this machine would make a second cluster\n{storepeers.rejoin_advice(home)}"
        )
    if not answers:
        return []
    peer_urls = {record.own.get(name): url for name, url in datadirs.peer_urls(home, spec).items()}
    own = [member for member in answers[0].members if member["ID"] in peer_urls]
    moved = [member for member in own if member["peerURLs"] != [peer_urls[member["ID"]]]]
    learners = [peer_urls[member["ID"]] for member in own if member.get("isLearner")]
    if not moved and not learners:
        return []
    live = await storepeers.with_quorum(home, record.others)
    if live is None:
        raise ClusterError(f"the store has no quorum to take this machine back: {storepeers.reset_advice(home)}")
    for member in moved:
        await require_silent(home, member)
        await store.move(home, live.url, member["ID"], peer_urls[member["ID"]])
        progress.done(f"the other members know the new address of {member['name']}")
    return [(live.url, peer_url) for peer_url in learners]


async def require_silent(home: Home, member: dict[str, Any]) -> None:
    """Raise ClusterError if a member whose place this machine is about to take still runs on another."""
    elsewhere = [url for url in member.get("clientURLs", ()) if not is_local(urlsplit(url).hostname or "")]
    for view in await storepeers.views(home, elsewhere):
        if view.member == member["ID"]:
            raise ClusterError(f"this folder is a copy of the control plane that runs at {view.url}: stop that first")
