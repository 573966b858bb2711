"""The host agent's loops that follow the cluster's settings, announce a control plane, and pass its images on."""

import asyncio
import copy
import datetime
import logging
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NoReturn

from minik8s.apimachinery import podnetworks
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import controlplanes, joinedhost, sharedimages, sharedsettings, tokens, wireguard
from minik8s.cluster.planning import federation, machine
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import ApiError, Client, Informer, TransportError

log = logging.getLogger("keeper")

_PERIOD = 3.0
#: Seconds between reads of the store when nothing hints at a change. Real etcd logs a warning for each.
_STORE_PERIOD = 300.0
#: Seconds until the next try with settings that this machine cannot use.
_REFUSAL_PERIOD = 30.0


class _Locked(Exception):
    """A command such as ``mk8s up`` is changing this machine."""


async def run(home: Home, client: Client, nodes: Informer) -> None:
    """Run the loops until cancelled."""
    source = _StoreSource(home, client)
    announced = None

    async def follow(spec: Spec) -> None:
        is_worker = not machine.is_control_plane(spec)
        shared = tokens.workers_settings(await _network(client)) if is_worker else await source.read(spec)
        if sharedsettings.news(spec, shared):
            await asyncio.to_thread(_adopt, home, spec, shared)

    async def announce(spec: Spec) -> None:
        """Write only at the start and after a change, so that a control plane that was removed stays forgotten."""
        nonlocal announced
        if not machine.is_control_plane(spec):
            return
        if announced != (announcement := (controlplanes.own(spec), spec.settings.get("wireguard"))):
            await tokens.ensure_bootstrap_objects(client, home, spec)
            announced = announcement
        await _label_node(client, nodes, spec)

    loops = [
        _repeat(follow, home, "cannot follow the cluster's settings"),
        _repeat(partial(_follow_wireguard, home, client, nodes), home, "cannot switch to WireGuard"),
        _repeat(announce, home, "cannot announce this control plane"),
    ]
    if machine.is_control_plane(Spec.load(home)):
        loops.append(_follow_federation(home, client))
        loops.append(_repeat(sharedimages.Distributor(home, client, nodes).sync, home, "cannot pass images on"))
    await first_failure(*loops)


async def _follow_wireguard(home: Home, client: Client, nodes: Informer, spec: Spec) -> None:
    """Move this machine's node to its WireGuard address once the cluster asks for that, and learn a late hub's key.

    The pods keep running, and keep their addresses.
    """
    if not (spec.host_is_node and spec.settings.get("wireguard")):
        return
    current = spec.settings["joined"].get("wireguard")
    pod_cidr = podnetworks.claimed(nodes.get(machine.name(spec)) or {})
    if not pod_cidr or (current and current["key"]):
        return
    config = await _network(client)
    wanted = wireguard.spoke_settings(config, pod_cidr)
    if wanted == current or not (current or wireguard.FOR_ALL in config):
        return
    await asyncio.to_thread(wireguard.require)
    switched = copy.deepcopy(spec)
    switched.settings["joined"]["wireguard"] = wanted
    await joinedhost.renew_certificates(switched, home, datetime.datetime.now(datetime.UTC))

    def restart() -> None:
        with home.locked(_give_way):
            if Spec.load(home) == spec:
                wireguard.public_key(home)
                wireguard.start(switched, home)
                joinedhost.reload(switched, home)
                log.info("this machine uses WireGuard, and its node has the address %s", wanted["address"])

    await asyncio.to_thread(restart)


async def _follow_federation(home: Home, client: Client) -> None:
    """Plan the federation add-on here too once the cluster is a hub, which the add-on's ClusterRole shows."""
    cluster_roles = client.resource("rbac.authorization.k8s.io/v1", "clusterroles")
    roles = Informer(cluster_roles, field_selector=f"metadata.name={federation.USER}")
    marker = home.path / federation.MARKER

    def plan_addon() -> None:
        with home.locked(_give_way):
            marker.touch()
            try:
                joinedhost.reload(Spec.load(home), home)
            except BaseException:  # or it would be planned without its credentials
                marker.unlink()
                raise

    async def check(_: Spec) -> None:
        if roles.list() and not marker.exists() and not marker.with_suffix(".suspended").exists():
            await asyncio.to_thread(plan_addon)

    await first_failure(roles.run(), _repeat(check, home, "cannot plan the federation add-on"))


async def _repeat(step: Callable[[Spec], Awaitable[None]], home: Home, complaint: str) -> None:
    logged = ""
    while True:
        period = _PERIOD
        try:
            await step(Spec.load(home))
            logged = ""
        except _Locked:
            pass
        except (ClusterError, ApiError, TransportError, OSError) as error:
            is_transient = isinstance(error, sharedsettings.StoreUnavailable | ApiError | TransportError)
            if str(error) != logged:
                log.log(logging.WARNING if is_transient else logging.ERROR, "%s: %s", complaint, error)
            logged = str(error)
            period = _PERIOD if is_transient else _REFUSAL_PERIOD
        await asyncio.sleep(period)


class _StoreSource:
    """A control plane's view of the settings. It reads the store when the ConfigMap or this machine's spec changed."""

    def __init__(self, home: Home, client: Client) -> None:
        self._home = home
        self._client = client
        self._shared: sharedsettings.Shared = {}
        self._synced: object = None
        self._due = 0.0

    async def read(self, spec: Spec) -> sharedsettings.Shared:
        """Return the cluster's settings, and keep the workers' part up to date."""
        try:
            announced = (await _network(self._client)).get("digest", "")
        except (ApiError, TransportError):  # perhaps for lack of the new settings
            announced = None
        is_unchanged = announced == sharedsettings.digest(self._shared) and self._synced == spec.settings.get("synced")
        if not is_unchanged or time.monotonic() > self._due:
            self._shared = await sharedsettings.publish(spec, self._home, {})
            self._synced = spec.settings.get("synced")
            self._due = time.monotonic() + _STORE_PERIOD
            if self._shared and announced not in (None, sharedsettings.digest(self._shared)):
                await tokens.share_with_workers(self._client, self._shared)
        return self._shared


async def _network(client: Client) -> dict[str, str]:
    config_map = await client.resource("v1", "configmaps").get(tokens.NETWORK, "kube-system")
    return dict(config_map["data"])


def _adopt(home: Home, spec: Spec, shared: sharedsettings.Shared) -> None:
    with home.locked(_give_way):
        if Spec.load(home) != spec:  # then `shared` may be older than the spec
            return
        news = sharedsettings.news(spec, shared)
        sharedsettings.adopt(spec, home, news)
        joinedhost.reload(spec, home)
        log.info("adopted the cluster's settings: %s", ", ".join(news))


def _give_way() -> NoReturn:
    raise _Locked


async def _label_node(client: Client, nodes: Informer, spec: Spec) -> None:
    """Give this machine's first node the control plane's role, unless its configuration gives that to another."""
    registrations = spec.settings.get("nodes", {}).values()
    if any(controlplanes.ROLE_LABEL in registration["labels"] for registration in registrations):
        return
    for name in spec.node_names[:1]:
        node = nodes.get(name)
        if node and controlplanes.ROLE_LABEL not in (node["metadata"].get("labels") or {}):
            await client.resource("v1", "nodes").patch(name, {"metadata": {"labels": {controlplanes.ROLE_LABEL: ""}}})
