"""The host agent's loops that follow the cluster's settings, announce a control plane, and pass its images on."""

import asyncio
import contextlib
import copy
import datetime
import logging
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NoReturn

from minik8s.api import podnetworks
from minik8s.cluster import ClusterError
from minik8s.cluster.machines import (
    adoption,
    controlplanes,
    joinedhost,
    sharedimages,
    sharedsettings,
    tokens,
    wireguard,
)
from minik8s.cluster.planning import federation, machine
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.parts import API, REST
from minik8s.cluster.processes.health import HealthClient
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import ApiError, Client, Informer, TransportError
from minik8s.util import wait

log = logging.getLogger("keeper")

_PERIOD = 3.0
#: Seconds between reads of the store when nothing hints at a change. Real etcd logs a warning for each.
_STORE_PERIOD = 300.0
#: Seconds until the next try with settings that this machine cannot use.
_REFUSAL_PERIOD = 30.0


class _Locked(Exception):
    """A command such as ``mk8s up`` is changing this machine, or another control plane has the turn."""


async def run(home: Home, client: Client, nodes: Informer) -> None:
    """Run the loops until cancelled."""
    announced = None

    async def announce(spec: Spec) -> None:
        """Write only at the start and after a change, so that a control plane that was removed stays forgotten."""
        nonlocal announced
        if not spec.role.runs_control_plane:
            return
        if announced != (announcement := (controlplanes.own(spec), spec.config.wireguard)):
            await tokens.ensure_bootstrap_objects(client, home, spec)
            announced = announcement
        await _label_node(client, nodes, spec)

    loops = [
        _repeat(_SettingsFollower(home, client, nodes).sync, home, "cannot follow the cluster's settings"),
        _repeat(partial(_follow_wireguard, home, client, nodes), home, "cannot switch to WireGuard"),
        _repeat(announce, home, "cannot announce this control plane"),
    ]
    if Spec.load(home).role.runs_control_plane:
        loops.append(_follow_federation(home, client))
        loops.append(_repeat(sharedimages.Distributor(home, client, nodes).sync, home, "cannot pass images on"))
    await first_failure(*loops)


async def _follow_wireguard(home: Home, client: Client, nodes: Informer, spec: Spec) -> None:
    """Move this machine's node to its WireGuard address once the cluster asks for that, and learn a late hub's key.

    The pods keep running, and keep their addresses.
    """
    if not (isinstance(spec.role, Joined) and spec.config.wireguard):
        return
    current = spec.joined.wireguard
    pod_cidr = podnetworks.claimed(nodes.get(machine.name(spec)) or {})
    if not pod_cidr or (current and current["key"]):
        return
    config = await tokens.read_network_config(client)
    wanted = wireguard.spoke_settings(config, pod_cidr)
    if wanted == current or not (current or wireguard.FOR_ALL in config):
        return
    await asyncio.to_thread(wireguard.require)
    switched = copy.deepcopy(spec)
    switched.joined.wireguard = wanted
    from minik8s.cluster.machines import joinedcerts  # noqa: PLC0415 - most control planes never need cryptography here

    await joinedcerts.renew(switched, home, datetime.datetime.now(datetime.UTC))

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
            if marker.exists():  # ``mk8s federation join`` was first
                return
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


class _SettingsFollower:
    """Adopts the cluster's settings, and reports that once this machine's components are healthy."""

    def __init__(self, home: Home, client: Client, nodes: Informer) -> None:
        self._home = home
        self._client = client
        self._nodes = nodes
        self._shared: sharedsettings.Shared = {}
        self._synced: object = None
        self._due = 0.0

    async def sync(self, spec: Spec) -> None:
        config = {}
        node = self._nodes.get(machine.name(spec))
        with contextlib.suppress(ApiError, TransportError):  # perhaps for lack of the new settings
            config = await tokens.read_network_config(self._client)
        if spec.role.runs_control_plane:
            shared = await self._read_store(spec, config)
        else:
            shared = await tokens.read_workers_settings(self._client, config)
        digest = sharedsettings.digest(shared)
        if sharedsettings.changed_settings(spec, shared):
            await self._adopt_in_turn(spec, shared)
        if not shared or not config:
            return
        if spec.role.runs_control_plane:
            await self._share(config)
        is_reported = adoption.own(spec, config, node) == digest
        if not is_reported and await self._is_healthy(spec, REST):
            await adoption.report(self._client, spec, digest)

    async def _read_store(self, spec: Spec, config: dict[str, str]) -> sharedsettings.Shared:
        """Return the cluster's settings. Read them anew if the announced digest or this machine's spec has changed."""
        # Publishing no changes only reads, unless the store has no settings yet.
        is_announced = config.get("digest") == sharedsettings.digest(self._shared)
        if not is_announced or self._synced != spec.config.synced or time.monotonic() > self._due:
            self._shared = await sharedsettings.publish(spec, self._home, {})
            self._synced = spec.config.synced
        return self._shared

    async def _share(self, config: dict[str, str]) -> None:
        """Finish what an interrupted ``up`` has left."""
        if "settings" in config or time.monotonic() > self._due:  # the key is stored by <= 0.3.0
            await tokens.share_with_workers(self._client, self._shared)
            self._due = time.monotonic() + _STORE_PERIOD
        elif config.get("digest") != sharedsettings.digest(self._shared):
            await tokens.announce_settings(self._client, self._shared)

    async def _adopt_in_turn(self, spec: Spec, shared: sharedsettings.Shared) -> None:
        is_worker = not spec.role.runs_control_plane
        async with (
            contextlib.nullcontext(True) if is_worker else sharedsettings.restart_lock(spec, self._home) as has_turn
        ):
            if not has_turn:
                _give_way()
            try:
                await asyncio.to_thread(_adopt, self._home, spec, shared)
            except ClusterError, OSError:
                with contextlib.suppress(ApiError, TransportError):
                    await adoption.report(self._client, spec, adoption.REFUSED + sharedsettings.digest(shared))
                raise
            await wait.until_async(lambda: self._is_healthy(spec, API), sharedsettings.TURN_SECONDS, _PERIOD / 6)

    async def _is_healthy(self, spec: Spec, last_tier: int) -> bool:
        health = HealthClient(self._home)
        processes = [process for process in full_plan(spec, self._home).processes if process.tier <= last_tier]
        return set(await asyncio.gather(*map(health.ask, processes))) <= {"ok"}


def _adopt(home: Home, spec: Spec, shared: sharedsettings.Shared) -> None:
    with home.locked(_give_way):
        if Spec.load(home) != spec:  # then `shared` may be older than the spec
            _give_way()
        news = sharedsettings.changed_settings(spec, shared)
        sharedsettings.apply(spec, home, news)
        log.info("adopted the cluster's settings: %s", ", ".join(news))


def _give_way() -> NoReturn:
    raise _Locked


async def _label_node(client: Client, nodes: Informer, spec: Spec) -> None:
    """Give this machine's first node the control plane's role, unless its configuration gives that to another."""
    registrations = spec.config.registrations.values()
    if any(controlplanes.ROLE_LABEL in registration["labels"] for registration in registrations):
        return
    for name in spec.node_names[:1]:
        node = nodes.get(name)
        if node and controlplanes.ROLE_LABEL not in (node["metadata"].get("labels") or {}):
            await client.resource("v1", "nodes").patch(name, {"metadata": {"labels": {controlplanes.ROLE_LABEL: ""}}})
