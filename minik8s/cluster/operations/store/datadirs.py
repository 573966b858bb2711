"""Reads and rebuilds the data directories of a cluster's store members, through ``minik8s.etcd_raft offline``."""

import os
import shutil
import signal
import sys
import tempfile
import time
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.processes import control
from minik8s.cluster.providers.registry import provider_for, store_members
from minik8s.cluster.state import disk, inventory
from minik8s.cluster.state.failure import NoSpaceError
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory, Kind
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import programs, statefile, trees

#: The program's exit code for data that it cannot use, and the signals with which a damaged database kills it.
_DAMAGED = 3
_CRASHES = (-signal.SIGBUS, -signal.SIGSEGV, -signal.SIGABRT)
#: What etcd's database file has at this offset.
_BBOLT_OFFSET = 16
_BBOLT_MAGIC = b"\xed\xda\x0c\xed"
#: The complete directory that is about to replace ``etcd``.
_SUCCESSOR = "etcd.new"
#: The same where ``etcd`` must stay in place, since it has a link, a mount or a file of the user's.
_REFILL = ".etcd.refill"
_PARTIAL = ".etcd.partial"
_REPLACED = "replaced"


class DamagedStore(ClusterError):
    """A member's data or a snapshot of the store cannot be read."""


@dataclass
class Contents:
    """What a member's data directory, or a snapshot file, holds.

    - ``position`` is the term and index of its last write, which orders the members.
    - ``peers`` are the peer URLs of the members that it knows.
    - ``log_damage`` says why its log is unusable. ``values`` then lack the writes after the database's last commit.
    """

    source: Path
    values: dict[str, bytes]
    position: tuple[int, ...] = ()
    peers: list[str] = field(default_factory=list)
    log_damage: str = ""


def are_in_place(home: Home, spec: Spec) -> bool:
    """Return whether every member has data of ours, without reading it."""
    directories = map(home.etcd, spec.members)
    if (home.path / _REFILL).exists():
        return False
    return all(inventory.has_store_data(directory) and not is_in_etcd_format(directory) for directory in directories)


def is_in_etcd_format(directory: Path) -> bool:
    """Return whether etcd's own tools made this data directory, as ``etcdctl snapshot restore`` does."""
    try:
        with (directory / "member" / "snap" / "db").open("rb") as file:
            file.seek(_BBOLT_OFFSET)
            return file.read(len(_BBOLT_MAGIC)) == _BBOLT_MAGIC
    except OSError:
        return False


def directory_of(home: Home, member: str) -> Path:
    return store_members(home)[member].directory


def peer_urls(home: Home, spec: Spec) -> dict[str, str]:
    """Return the members' peer URLs, by the names that they have in the store."""
    return {member.name: member.peer_url for member in provider_for(home, spec).data.members().values()}


def _directories(home: Home) -> dict[str, Path]:
    return {member.name: member.directory for member in store_members(home).values()}


def read(home: Home, source: Path) -> Contents:
    """Read a data directory that is not in use, or a snapshot file. Raises DamagedStore."""
    output = orjson.loads(_run(home, "read", source))
    values = {_decode_key(key): b64decode(value) for key, value in output["keys"].items()}
    return Contents(source, values, tuple(output["position"]), output["peers"], output["log_damage"])


def export(home: Home, source: Path, target: Path) -> None:
    """Write a data directory that is not in use as a snapshot in etcd's format."""
    _run(home, "export", source, str(target))


def rebuild(
    home: Home, spec: Spec, source: Path | None, changes: Mapping[str, bytes | None], *, rewinds: bool
) -> Path | None:
    """Give all members, which must be stopped, the data of ``source`` with ``changes``, where None deletes a key.

    ``rewinds`` says that clients may have seen later writes. The store then skips ahead to a revision that it has never
    had, so that they list again. Return where the previous data is kept, if there was any.
    """
    request = {
        "members": peer_urls(home, spec),
        "token": os.urandom(8).hex(),  # a new cluster ID: members of the old store are refused
        "changes": {_encode_key(key): _encode_value(value) for key, value in changes.items()},
        "revision": time.time_ns() // 1_000_000 if rewinds else 0,
    }
    partial = home.path / _PARTIAL
    for leftover in (partial, home.path / _SUCCESSOR):
        trees.remove(leftover, ignore_errors=True)
    try:
        _run(home, "build", source, str(partial), request=request)
        is_on_a_node = not spec.members
        if is_on_a_node or _must_stay_in_place(home):
            return _refill(home, partial)
        statefile.publish_tree(partial, home.path / _SUCCESSOR)
    finally:
        trees.remove(partial, ignore_errors=True)
    previous = home.path / "etcd"
    aside = put_aside(previous, home.path / _REPLACED) if previous.exists() else None
    finish_rebuild(home)
    return aside


def reset_member(home: Home, member: str, identity: dict[str, Any]) -> Path | None:
    """Give a stopped member no data and a new ``identity`` in its cluster. Return where its previous data is kept."""
    partial = home.path / _PARTIAL
    trees.remove(partial, ignore_errors=True)
    try:
        partial.mkdir(mode=0o700)
        _run(home, "join", None, str(partial / member), request=identity)
        if _must_stay_in_place(home):
            return _refill(home, partial) / member
        directory = home.etcd(member)
        directory.parent.mkdir(mode=0o700, exist_ok=True)
        aside = put_aside(directory, home.path / _REPLACED) if directory.exists() else None
        statefile.publish_tree(partial / member, directory)
    finally:
        trees.remove(partial, ignore_errors=True)
    return aside


def _must_stay_in_place(home: Home) -> bool:
    contents = Inventory(home)
    foreign = [name for name, kind in contents.entries.items() if kind is Kind.FOREIGN]
    return any(Path(name).is_relative_to("etcd") for name in (*foreign, *contents.links, *contents.users_mounts()))


def _refill(home: Home, members: Path) -> Path:
    """Replace members' data in place with that in the directory ``members``. Return where the previous data is kept."""
    aside = _dated(home.path / _REPLACED) / "etcd"
    for member in os.listdir(members):
        if (previous := _directories(home)[member] / "member").exists():
            shutil.copytree(previous, aside / member / "member")
    statefile.sync_tree(home.path / _REPLACED)
    statefile.publish_tree(members, home.path / _REFILL)
    finish_rebuild(home)
    return aside


def finish_rebuild(home: Home) -> None:
    """Put rebuilt data in place, also if a crash interrupted that."""
    if (refill := home.path / _REFILL).exists():
        for member in os.listdir(refill):
            if (previous := _directories(home)[member] / "member").exists():
                trees.remove(previous)
            shutil.copytree(refill / member, _directories(home)[member], dirs_exist_ok=True)
            statefile.sync_tree(_directories(home)[member])
        trees.remove(refill.rename(home.path / _PARTIAL))
        statefile.sync(home.path)
    if (home.path / _SUCCESSOR).exists() and not (home.path / "etcd").exists():
        (home.path / _SUCCESSOR).rename(home.path / "etcd")
        statefile.sync(home.path)


def put_aside(directory: Path, parent: Path) -> Path:
    """Move a directory to ``parent/TIME/``, and return its new path."""
    dated = _dated(parent)
    aside = directory.rename(dated / directory.name)
    statefile.sync_all([dated, parent])
    return aside


def _dated(parent: Path) -> Path:
    parent.mkdir(mode=0o700, exist_ok=True)
    return Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=parent))


def _run(home: Home, verb: str, source: Path | None, *arguments: str, request: Any = None) -> bytes:
    """Run ``minik8s.etcd_raft offline VERB``, and return its output. Raises DamagedStore, or else ClusterError."""
    command = [sys.executable, "-P", "-m", "minik8s.etcd_raft", "offline", verb, str(source or ""), *arguments]
    with tempfile.TemporaryDirectory(prefix=".store.", dir=home.path) as scratch:
        environment = control.environment() | {"TMPDIR": scratch}
        process = programs.run(command, stdin=orjson.dumps(request), env=environment, timeout=None)
        full_disk = disk.problem(home)
    if not process.code:
        return process.stdout
    reason = process.last_error
    if full_disk or "No space left" in reason:
        raise NoSpaceError(full_disk or f"no space left in {home.path} for a copy of the store: free some")
    if process.code in _CRASHES:
        raise DamagedStore(f"{source}: the database is damaged ({signal.Signals(-process.code).name} on reading it)")
    if process.code == _DAMAGED:
        raise DamagedStore(reason if str(source) in reason else f"{source}: the data is damaged ({reason})")
    raise ClusterError(f"cannot {verb} the store's data: {reason}")


def _decode_key(encoded: str) -> str:
    return b64decode(encoded).decode(errors="surrogateescape")


def _encode_key(key: str) -> str:
    return b64encode(key.encode(errors="surrogateescape")).decode()


def _encode_value(value: bytes | None) -> str | None:
    return None if value is None else b64encode(value).decode()
