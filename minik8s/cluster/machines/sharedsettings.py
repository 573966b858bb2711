"""The settings that a cluster holds for all its machines. k3s calls them bootstrap data.

They are one key in the store, outside the API: a flag such as the encryption configuration decides whether an API
server can read objects at all. The value is encrypted with the CA's key, which only control planes have. Workers read
their part from a Secret.

Each machine is planned from the copy in its spec, so it starts while the store is down. The spec's ``synced`` has two
digests for each setting, of the cluster's value and of this machine's, from when they last agreed. ``mk8s up``
publishes the settings that changed here, once they work. The host agents adopt those that changed in the store.
"""

import asyncio
import base64
import contextlib
import hashlib
from collections.abc import AsyncIterator, Collection
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import proxymode
from minik8s.cluster.machines import joinedhost, uploadcerts
from minik8s.cluster.planning import flagfiles, machine
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.processes import flagcheck
from minik8s.cluster.state.config import stored_key
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined
from minik8s.kubeclient import ApiError, Client, Config, TransportError

KEY = "/minik8s/settings"
EXTERNAL_ETCD = stored_key("external_etcd")
_ENCODED_KEY = base64.b64encode(KEY.encode()).decode()
_FLAGS = "flags."
_PLAIN = [stored_key(name) for name in machine.CLUSTER_SETTINGS if name not in ("flags", "external_etcd")]
_FOR_WORKERS = ("flags.kubelet", "flags.proxy", *(name for name in _PLAIN if name not in ("hosts", "snapshots")))
_TIMEOUT = 3.0
_LOCK_KEY = base64.b64encode(b"/minik8s/settings-turn").decode()
#: Seconds after which the restart lock of a control plane that has died is free.
TURN_SECONDS = 100

#: Setting -> its value, None if it is not set. Each component's flags are a setting, ``flags.COMPONENT``.
type Shared = dict[str, Any]


class StoreUnavailable(ClusterError):
    """No endpoint of the store served the request."""


class Held(NamedTuple):
    """The settings in the store, or None, with the key's revision and the endpoint that answered."""

    settings: Shared | None
    revision: str
    url: str


# -- a spec's copy --


def export(spec: Spec) -> Shared:
    """Return this machine's copy of the cluster's settings, in a form that names no file or address of its own."""
    shared: Shared = spec.config.select(_PLAIN)
    shared["hosts"] = [host for host in spec.config.hosts if host != machine.address(spec)]
    shared["snapshots"] = spec.config.snapshots or None
    shared[EXTERNAL_ETCD] = flagfiles.pack(flags_of(**spec.store.flags))
    for component in MODULES:
        shared[_FLAGS + component] = flagfiles.pack(spec.config.flags.get(component, ()))
    return shared


def for_workers(shared: Shared) -> Shared:
    return {name: value for name, value in shared.items() if name in _FOR_WORKERS}


def edits(spec: Spec) -> Shared:
    """Return the settings that changed on this machine, or in its files, since it last agreed with the cluster."""
    synced = spec.config.synced
    if synced:  # stored by <= 0.3.0 without this setting
        synced = {"snapshots": [digest(None)] * 2, **synced}
    return {name: value for name, value in export(spec).items() if name in synced and digest(value) != synced[name][1]}


def changed_settings(spec: Spec, shared: Shared) -> Shared:
    """Return those of the cluster's settings that changed since this machine last agreed with them."""
    synced = spec.config.synced
    return {name: value for name, value in shared.items() if name not in synced or digest(value) != synced[name][0]}


def adopt(spec: Spec, home: Home, shared: Shared) -> None:
    """Copy settings into ``spec``, without saving it. Raises ClusterError if this machine cannot run with them."""
    config = spec.config
    try:
        current = export(spec)
    except ClusterError:  # a file is gone, so the cluster's copy takes its place
        current = {}
    for name, value in shared.items():
        if name in current and value == current[name]:
            continue
        if name.startswith(_FLAGS):
            component = name.removeprefix(_FLAGS)
            arguments = flagfiles.unpack(value, home)
            if not config.upstream.get(component):
                flagcheck.check([(component, _by_name(arguments))], set(), [])
            config.flags = {**config.flags, component: arguments}
        elif name == EXTERNAL_ETCD and value["flags"]:
            flags = _by_name(flagfiles.unpack(value, home))
            config.external_etcd = {flag.replace("-", "_"): text for flag, text in flags.items()}
        elif name == "hosts":
            own = [host for host in config.hosts if host == machine.address(spec)]
            config.hosts = list(dict.fromkeys([*own, *value]))
        elif value is None or name in _PLAIN:
            config.assign({name: value})
    if problem := proxymode.why_unusable(config.chosen_proxy_mode):
        raise ClusterError(f"the cluster's proxies use {config.proxy_mode}, which {problem}")
    local = export(spec)
    digests = {name: [digest(value), digest(local.get(name))] for name, value in shared.items()}
    config.synced = {**config.synced, **digests}


def _by_name(arguments: list[str]) -> dict[str, str]:
    return {flag: value for flag, _, value in (argument.removeprefix("--").partition("=") for argument in arguments)}


def apply(spec: Spec, home: Home, shared: Shared) -> None:
    """Adopt settings on a running machine, and delete the copies of files that the nodes' flags no longer name."""
    try:
        before = _copies(for_workers(export(spec)))
    except ClusterError:
        before = set()
    adopt(spec, home, shared)
    joinedhost.reload(spec, home)
    if isinstance(spec.role, Joined):  # the origin's nodes may name them too
        for name in before - _copies(export(spec)):
            (home.path / flagfiles.FOLDER / name).unlink(missing_ok=True)


def _copies(shared: Shared) -> set[str]:
    return {file for name, bundle in shared.items() if name.startswith(_FLAGS) for file in bundle["files"]}


def digest(value: object) -> str:
    return hashlib.sha256(orjson.dumps(value, option=orjson.OPT_SORT_KEYS)).hexdigest()[:16]


# -- the store's key --


async def read(spec: Spec, home: Home, urls: Collection[str] = ()) -> Held:
    """Read the settings from the first of ``urls`` that answers, by default from this machine's store.

    Raises StoreUnavailable, or ClusterError if an external etcd belongs to a cluster with another CA.
    """
    failures = []
    for url in urls or machine.store_urls(spec):
        try:
            response = await _call(spec, home, url, "kv/range", {"key": _ENCODED_KEY})
        except StoreUnavailable as error:
            failures.append(str(error))
            continue
        if not response.get("kvs"):
            return Held(None, "0", url)
        [entry] = response["kvs"]
        has_key = (home.pki / "ca.key").exists()
        plain = uploadcerts.decrypt(_cipher_key(home), entry["value"]) if has_key else None
        if plain is None and url in spec.store.external_urls:
            raise ClusterError(
                f"the etcd at {url} belongs to a cluster with another CA. To add this machine to it, run "
                "'mk8s token create --control-plane --print-join-command' on one of its control planes. "
                f"If that cluster is gone for good, release its data with: etcdctl del {KEY}"
            )
        return Held(orjson.loads(plain) if plain else None, entry["mod_revision"], url)
    raise StoreUnavailable(f"cannot read the cluster's settings from its store: {'; '.join(failures)}")


async def publish(spec: Spec, home: Home, changes: Shared) -> Shared:
    """Merge ``changes`` into the cluster's settings, and return all of them. Raises ClusterError.

    A store without settings gets this machine's, unless it joined and has never seen the cluster's.
    """
    while True:
        held = await read(spec, home)
        if held.settings is None and isinstance(spec.role, Joined) and not spec.config.was_synced:
            return {}
        wanted = (held.settings or export(spec)) | changes
        if wanted == held.settings:
            return wanted
        unchanged = {"key": _ENCODED_KEY, "target": "MOD", "result": "EQUAL", "mod_revision": held.revision}
        put = {"key": _ENCODED_KEY, "value": uploadcerts.encrypt(_cipher_key(home), orjson.dumps(wanted))}
        response = await _call(
            spec, home, held.url, "kv/txn", {"compare": [unchanged], "success": [{"request_put": put}]}
        )
        if response.get("succeeded"):
            return wanted


async def release(spec: Spec, home: Home) -> None:
    """Delete the settings, so that a new cluster may use the data in an external etcd. Raises ClusterError."""
    held = await read(spec, home)
    await _call(spec, home, held.url, "kv/deleterange", {"key": _ENCODED_KEY})


async def take_over(spec: Spec, home: Home, deleted: Collection[str]) -> None:
    """After the CA was replaced, encrypt the settings in an external etcd anew, and delete the keys ``deleted``."""
    url = await answering_url(spec, home)
    for key in deleted:
        await _call(spec, home, url, "kv/deleterange", {"key": base64.b64encode(key.encode()).decode()})
    value = uploadcerts.encrypt(_cipher_key(home), orjson.dumps(export(spec)))
    await _call(spec, home, url, "kv/put", {"key": _ENCODED_KEY, "value": value})


async def answering_url(spec: Spec, home: Home) -> str:
    """Return the first endpoint of this machine's store that has a quorum. Raises StoreUnavailable."""
    for url in machine.store_urls(spec):
        with contextlib.suppress(StoreUnavailable):
            await _call(spec, home, url, "kv/range", {"key": _LOCK_KEY})
            return url
    raise StoreUnavailable(f"the store's JSON gateway does not answer at {', '.join(machine.store_urls(spec))}")


@contextlib.asynccontextmanager
async def restart_lock(spec: Spec, home: Home) -> AsyncIterator[bool]:
    """Try to be the only control plane that restarts its components during the block, and yield whether it is."""
    url = await answering_url(spec, home)
    lease = (await _call(spec, home, url, "lease/grant", {"TTL": TURN_SECONDS}))["ID"]
    is_free = {"key": _LOCK_KEY, "target": "MOD", "result": "EQUAL", "mod_revision": "0"}
    request = {"compare": [is_free], "success": [{"request_put": {"key": _LOCK_KEY, "lease": lease}}]}
    try:
        yield bool((await _call(spec, home, url, "kv/txn", request)).get("succeeded"))
    finally:
        await _call(spec, home, url, "lease/revoke", {"ID": lease})


def _cipher_key(home: Home) -> str:
    return hashlib.sha256(KEY.encode() + (home.pki / "ca.key").read_bytes()).hexdigest()


def store_client(spec: Spec, home: Home, url: str) -> Client:
    """Return a client of the store's JSON gateway, with the API server's credentials."""
    files = spec.store.flags or {
        "etcd_cafile": home.pki / "etcd/ca.crt",
        "etcd_certfile": home.pki / "apiserver-etcd-client.crt",
        "etcd_keyfile": home.pki / "apiserver-etcd-client.key",
    }
    paths = [files.get(f"etcd_{kind}file") for kind in ("ca", "cert", "key")]
    authority, certificate, key = (Path(path).read_bytes() if path else b"" for path in paths)
    return Client(Config(url, authority, certificate, key), user_agent="mk8s-store")


async def _call(spec: Spec, home: Home, url: str, method: str, request: dict[str, Any]) -> dict[str, Any]:
    try:
        async with store_client(spec, home, url) as client, asyncio.timeout(_TIMEOUT):
            return dict(await client.json("POST", f"/v3/{method}", body=request))
    except (ApiError, TransportError, OSError, ValueError) as error:
        raise StoreUnavailable(f"{url}: {str(error) or 'no answer'}") from None
