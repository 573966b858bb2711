"""Saves all objects of a cluster and restores them in place, for tests and experiments.

A restore writes the difference as new revisions, in store transactions. So resourceVersions never go back, watches
see every change, and components react as usual. The exceptions to an exact restore:

- A pod that is still running keeps running, with its labels and spec restored. One that ended or was deleted starts
  again: its controller recreates it or, without a controller, it returns with a new uid. A controller that briefly
  has too many pods may keep different ones.
- Nodes keep their status, and nodes that joined since stay.
- Events and Leases created since are deleted, except those of the cluster's components; deleted ones are not
  restored.
- Tracing stays on or off.
- Data in volumes is left as it is.
"""

import contextlib
import os
import re
import uuid
from base64 import b64decode, b64encode
from collections.abc import Iterator
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from minik8s.api import storekeys
from minik8s.api.pod import is_terminal
from minik8s.cluster import ClusterError
from minik8s.cluster.providers.registry import store_members
from minik8s.cluster.state.home import Home
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.util.host import statefile

#: Key in the store -> the object's JSON.
type Snapshot = dict[str, bytes]

_ROOT = "/registry/"
#: The first key after all that start with ``_ROOT``.
_ROOT_END = "/registry0"
_NAME = re.compile(r"[A-Za-z0-9][-._A-Za-z0-9]{0,62}")
#: Beside the snapshots: their names, oldest first.
_ORDER = "order"
#: Leases of the API servers and of the cluster's components, the state of tracing, and the workers' copy of the
#: settings.
_NEVER_RESTORED = (
    storekeys.MASTER_LEASES,
    storekeys.TRACING,
    "leases/kube-system/",
    "leases/kube-node-lease/",
    "secrets/kube-system/minik8s-settings",
)
#: The order of writes: namespaces and CRDs first, pods last.
_CONTAINER_RANK = 0
_DEFAULT_RANK = 1
_POD_RANK = 2
#: Limits of one transaction, below the store's defaults of 128 operations and 1.5 MB.
_MAX_OPERATIONS = 100
_MAX_BYTES = 1 << 20
#: Retries when another writer changes an object between our read and our write.
_ATTEMPTS = 20


class Change(NamedTuple):
    """One write to etcd during a restore.

    A ``value`` of None deletes the key. The write succeeds only if the key's mod revision is still ``revision``,
    which is 0 for a key that must not exist.
    """

    key: str
    value: bytes | None
    revision: int


# -- the desired state of each object --


def restored_value(key: str, then: bytes | None, now: bytes | None) -> bytes | None:
    """Return the value that the etcd ``key`` should have after a restore, or None to delete it.

    ``then`` is its value in the snapshot and ``now`` its current value, each None if absent.
    """
    kind = key.removeprefix(_ROOT)
    if then == now or kind.startswith(_NEVER_RESTORED):
        return now
    if kind.startswith(("events/", "leases/")):
        return None if then is None else now
    if kind.startswith("minions/"):
        return _with_status_of(then, now) if then and now else then or now
    if kind.startswith("pods/") and then is not None:
        return _restored_pod(then, now)
    return then


def _restored_pod(saved_value: bytes, current_value: bytes | None) -> bytes | None:
    """Return the value of a pod after a restore; None if it is to be deleted, or left to its controller."""
    saved = _parsed(saved_value)
    if not saved:
        return saved_value
    if "deletionTimestamp" in saved["metadata"]:
        return None
    if is_terminal(saved):
        return saved_value
    if current_value and _is_still_running(saved, _parsed(current_value)):
        return _with_status_of(saved_value, current_value)
    if any(owner.get("controller") for owner in saved["metadata"].get("ownerReferences") or []):
        return None

    # A kubelet never runs one pod UID twice, so assign a new one. Keep the node, which may hold the pod's volumes.
    conditions = saved.get("status", {}).get("conditions") or []
    scheduled = [condition for condition in conditions if condition["type"] == "PodScheduled"]
    saved["metadata"]["uid"] = str(uuid.uuid4())
    saved["status"] = {"phase": "Pending", "conditions": scheduled}
    return orjson.dumps(saved)


def _is_still_running(saved: dict[str, Any], current: dict[str, Any]) -> bool:
    if not current or _uid(current) != _uid(saved):
        return False
    return not is_terminal(current) and "deletionTimestamp" not in current["metadata"]


def _with_status_of(saved_value: bytes, current_value: bytes) -> bytes:
    """Return the saved object with the current status, or ``current_value`` itself if nothing else differs."""
    saved = _parsed(saved_value)
    current = _parsed(current_value)
    if not saved or not current:
        return saved_value
    merged = {**saved, "status": current.get("status", {})}
    is_unchanged = _unmanaged(merged) == _unmanaged({"status": {}, **current})
    return current_value if is_unchanged else orjson.dumps(merged)


def _unmanaged(obj: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of an object without ``managedFields``, which change with every status update."""
    return {**obj, "metadata": {key: value for key, value in obj["metadata"].items() if key != "managedFields"}}


def _parsed(value: bytes | None) -> dict[str, Any]:
    """Parse a stored object; return an empty dict if it is absent or encrypted."""
    try:
        obj = orjson.loads(value or b"{}")
    except orjson.JSONDecodeError:
        return {}
    return obj if isinstance(obj, dict) and "metadata" in obj else {}


def _uid(obj: dict[str, Any]) -> str:
    return str(obj.get("metadata", {}).get("uid", ""))


def changes(saved: Snapshot, present: dict[str, tuple[bytes, int]]) -> list[list[Change]]:
    """Return the etcd writes that restore the snapshot ``saved``, as three steps to run in order.

    ``present`` maps each current key to its value and mod revision. The steps are:

    1. updates and creates
    2. deletes
    3. pods, and objects that replace a deleted one of the same name

    Controllers thus usually know their restored replica counts before pods are deleted; otherwise they briefly
    create extra ones. Within a step, namespaces and CRDs precede their contents and owners precede dependents, which
    the garbage collector would otherwise delete as orphans. A PersistentVolume is deleted before its claim, and written
    after it, because a volume without its claim is reclaimed.
    """
    puts = []
    deletes = []
    late_keys = set()
    for key in sorted({*saved, *present}, key=lambda key: (_rank(key), key)):
        current, revision = present.get(key, (None, 0))
        value = restored_value(key, saved.get(key), current)
        if value == current:
            continue
        is_replaced = current is not None and _uid(_parsed(current)) != _uid(_parsed(value))
        if value is None or is_replaced:
            deletes.append(Change(key, None, revision))
        if value is not None:
            puts.append(Change(key, value, 0 if is_replaced else revision))
            if is_replaced or _rank(key) == _POD_RANK:
                late_keys.add(key)
    early_puts, late_puts = _split_puts(puts, late_keys)
    deletes.sort(key=lambda change: not change.key.startswith(f"{_ROOT}persistentvolumes/"))
    return [early_puts, deletes, late_puts]


def _split_puts(puts: list[Change], late_keys: set[str]) -> tuple[list[Change], list[Change]]:
    """Sort owners before their dependents, and split off ``late_keys`` with everything that they own."""
    early = []
    late = []
    late_uids = set[str]()
    generations = _generations(puts)
    for change in sorted(puts, key=lambda change: generations[change.key]):
        obj = _parsed(change.value)
        if change.key in late_keys or not late_uids.isdisjoint(_owners(obj)):
            late_uids.add(_uid(obj))
            late.append(change)
        else:
            early.append(change)
    return early, late


def _generations(puts: list[Change]) -> dict[str, int]:
    """Return each key's depth in the ownership graph of the objects to write. Those in a cycle come last."""
    objects = {change.key: _parsed(change.value) for change in puts}
    sorter = TopologicalSorter({_uid(obj): _owners(obj) for obj in objects.values()})
    with contextlib.suppress(CycleError):
        sorter.prepare()
    generation = 0
    by_uid = dict[str, int]()
    while ready := sorter.get_ready():
        by_uid.update(dict.fromkeys(ready, generation))
        sorter.done(*ready)
        generation += 1
    return {key: by_uid.get(_uid(obj), generation) for key, obj in objects.items()}


def _owners(obj: dict[str, Any]) -> list[str]:
    """Return the uids of an object's owners. A volume's claim counts as one."""
    references = list(obj.get("metadata", {}).get("ownerReferences") or [])
    if obj.get("kind") == "PersistentVolume":
        references.append(obj["spec"].get("claimRef") or {})
    return [reference["uid"] for reference in references if "uid" in reference]


def _rank(key: str) -> int:
    resource, _, _ = key.removeprefix(_ROOT).partition("/")
    if resource in ("namespaces", "apiextensions.k8s.io"):
        return _CONTAINER_RANK
    return _POD_RANK if resource == "pods" else _DEFAULT_RANK


# -- the store, by its JSON API ---------------------------------------------------------------------------------------


def store(home: Home, member: str = "") -> Client:
    """Return a client of a store member, by default the first, using the API server's client certificate."""
    members = store_members(home)
    pki = home.pki
    if not members:
        raise ClusterError(f"cluster {home.name} uses an external etcd: use etcdctl snapshot save")
    address = members[member or next(iter(members))].client_url
    certificate, key = (pki / f"apiserver-etcd-client.{suffix}" for suffix in ("crt", "key"))
    config = Config(address, (pki / "etcd/ca.crt").read_bytes(), certificate.read_bytes(), key.read_bytes())
    try:
        config.ssl_context()
    except ConfigError as error:
        raise ClusterError(
            f"{key}, {certificate} or {pki / 'etcd/ca.crt'} is damaged ({error}); "
            f"to issue it again: mk8s up --name {home.name}"
        ) from None
    return Client(config, user_agent="mk8s-snapshot")


async def take(client: Client, *, serializable: bool = False) -> Snapshot:
    """Read all objects at a single revision. With ``serializable``, read the member's own, without a quorum."""
    objects = await _read(client, _ROOT, _ROOT_END, serializable=serializable)
    return {key: value for key, (value, _) in objects.items()}


async def restore(client: Client, saved: Snapshot) -> int:
    """Restore the store to a snapshot and return the number of objects changed."""
    steps = changes(saved, await _read(client, _ROOT, _ROOT_END))
    for step in steps:
        for batch in _batches(step):
            await _write(client, batch, saved)
    return len({change.key for step in steps for change in step})


def _batches(step: list[Change]) -> Iterator[list[Change]]:
    batch: list[Change] = []
    size = 0
    for change in step:
        weight = len(change.key) + len(change.value or b"")
        if batch and (len(batch) == _MAX_OPERATIONS or size + weight > _MAX_BYTES):
            yield batch
            batch = []
            size = 0
        batch.append(change)
        size += weight
    if batch:
        yield batch


async def _write(client: Client, batch: list[Change], saved: Snapshot) -> None:
    """Write a batch in one transaction. On a conflict, bisect it down to the contended object and retry that."""
    if await _commit(client, batch):
        return
    if len(batch) > 1:
        middle = len(batch) // 2
        await _write(client, batch[:middle], saved)
        await _write(client, batch[middle:], saved)
        return
    [change] = batch
    for _ in range(_ATTEMPTS):
        current, revision = (await _read(client, change.key)).get(change.key, (None, 0))
        value = None if change.value is None else restored_value(change.key, saved.get(change.key), current)
        if value == current or await _commit(client, [Change(change.key, value, revision)]):
            return
    raise ClusterError(f"{change.key} keeps being modified by another client: stop that client first")


async def _commit(client: Client, batch: list[Change]) -> bool:
    """Apply the changes in one transaction. Return False, with none applied, if a key has another revision by now."""
    compare = []
    success = []
    for change in batch:
        key = _encoded(change.key.encode())
        compare.append({"key": key, "target": "MOD", "result": "EQUAL", "modRevision": str(change.revision)})
        if change.value is None:
            success.append({"requestDeleteRange": {"key": key}})
        else:
            success.append({"requestPut": {"key": key, "value": _encoded(change.value)}})
    response = await client.json("POST", "/v3/kv/txn", body={"compare": compare, "success": success})
    return bool(response.get("succeeded"))


async def _read(client: Client, key: str, end: str = "", *, serializable: bool = False) -> dict[str, tuple[bytes, int]]:
    """Read ``key``, or the range up to ``end``, and return ``(value, mod revision)`` by key."""
    body = {"key": _encoded(key.encode()), **({"rangeEnd": _encoded(end.encode())} if end else {})}
    response = await client.json("POST", "/v3/kv/range", body={**body, "serializable": serializable})
    return {
        b64decode(kv["key"]).decode(): (b64decode(kv.get("value", "")), int(kv["mod_revision"]))
        for kv in response.get("kvs") or []
    }


def _encoded(data: bytes) -> str:
    return b64encode(data).decode()


# -- named snapshots --


def file(home: Home, name: str) -> Path:
    """Return the path of a named snapshot. It contains Secrets, and is deleted with the cluster's data."""
    if not _NAME.fullmatch(name):
        raise ClusterError(f"{name!r} cannot name a snapshot: use up to 63 letters, digits, '-', '.' and '_'")
    return home.path / "snapshots" / f"{name}.json"


def names(home: Home) -> list[str]:
    return sorted(path.stem for path in (home.path / "snapshots").glob("*.json"))


def oldest_first(home: Home) -> list[str]:
    """Return the snapshots' names in the order of saving."""
    order = home.path / "snapshots" / _ORDER
    recorded = order.read_text(errors="replace").split() if order.exists() else []
    rank = {name: index for index, name in enumerate(recorded)}
    # stored by <= 0.3.0: those that are not listed come first, by date
    return sorted(names(home), key=lambda name: (rank.get(name, -1), order.with_name(f"{name}.json").stat().st_mtime))


def save(home: Home, name: str, snapshot: Snapshot) -> None:
    """Save a new snapshot. Raises ClusterError if there is one of this name."""
    path = file(home, name)
    if os.path.lexists(path):
        raise ClusterError(
            f"cluster {home.name} has a snapshot {name} already: choose another name, "
            f"or first run mk8s snapshot rm {name} --name {home.name}"
        )
    path.parent.mkdir(mode=0o700, exist_ok=True)
    content = orjson.dumps({key: _encoded(value) for key, value in snapshot.items()})
    statefile.write(path, content, durable=not home.temporary)
    order = [*(other for other in oldest_first(home) if other != name), name]
    statefile.write(path.with_name(_ORDER), "\n".join(order).encode(), durable=not home.temporary)
    if not home.temporary:
        statefile.sync(home.path)


def load(home: Home, name: str) -> Snapshot:
    """Read a named snapshot. Raises ClusterError if it is missing or damaged: restoring a part deletes the rest."""
    path = _existing_file(home, name)
    try:
        snapshot = {key: b64decode(value, validate=True) for key, value in orjson.loads(path.read_bytes()).items()}
        if not snapshot or not all(key.startswith(_ROOT) for key in snapshot):
            raise ValueError("it does not hold a cluster's objects")
    except (ValueError, TypeError, AttributeError) as error:
        raise ClusterError(
            f"snapshot {name} is damaged ({path}: {error}); nothing was restored. "
            f"To remove it: mk8s snapshot rm {name} --name {home.name}"
        ) from None
    return snapshot


def remove(home: Home, name: str) -> None:
    path = _existing_file(home, name)
    path.unlink()
    statefile.sync(path.parent)


def _existing_file(home: Home, name: str) -> Path:
    path = file(home, name)
    if not path.exists():
        raise ClusterError(f"cluster {home.name} has no snapshot {name} (it has: {', '.join(names(home)) or 'none'})")
    return path
