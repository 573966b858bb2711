"""The steps of ``mk8s up`` on a control plane that shares its store with others (:mod:`machines.sharedsettings`)."""

import asyncio
import contextlib
import socket
from urllib.parse import urlsplit

from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.machines import adoption, sharedsettings, tokens
from minik8s.cluster.operations import _machines
from minik8s.cluster.planning import machine
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import wait
from minik8s.kubeclient import ApiError, Client, Config, TransportError

_CONNECT_TIMEOUT = 2.0
_RETRY_SECONDS = 0.5
#: Seconds to wait for a store that has just started. After that the host agent catches up.
_CATCH_UP_TIMEOUT = 10.0
_PUBLISH_TIMEOUT = 30.0


def prepare(spec: Spec, home: Home, progress: Progress, timeout: float | None) -> None:
    """Check an external etcd, and that the files which the other machines are to get exist.

    Raises ClusterError if the etcd does not answer, or belongs to another cluster.
    """
    await_external_etcd(spec, progress, timeout)
    if _is_reachable_externally(spec):
        try:
            asyncio.run(sharedsettings.read(spec, home))
        except sharedsettings.StoreUnavailable as error:  # the API server needs only gRPC, and this its JSON gateway
            progress.note(f"not checked whether another cluster uses this etcd: {error}")
    sharedsettings.export(spec)


def _is_reachable_externally(spec: Spec) -> bool:
    """Return whether the store is external, and not at the address that this machine has only inside the cluster."""
    if not spec.has_external_etcd:
        return False
    is_internal = spec.bridged and any(f"//{spec.machine_address}:" in url for url in machine.store_urls(spec))
    return not is_internal


def await_external_etcd(spec: Spec, progress: Progress, timeout: float | None) -> None:
    """Wait until the external etcd, if there is one, accepts connections. Raises ClusterError."""
    if not _is_reachable_externally(spec):
        return
    deadline = Deadline(timeout)
    is_first_round = True
    for _ in wait.attempts(None, _RETRY_SECONDS):
        failures = []
        for url in machine.store_urls(spec):
            try:
                parts = urlsplit(url if "://" in url else f"//{url}")
                socket.create_connection((parts.hostname, parts.port or 2379), _CONNECT_TIMEOUT).close()
            except OSError as error:
                failures.append(f"{url}: {error.strerror or error}")
            except ValueError as error:
                raise ClusterError(f"--etcd {url}: {error}") from None
            else:
                return
        if deadline.expired:
            raise ClusterError(f"the external etcd does not answer after {deadline} ({'; '.join(failures)})")
        if is_first_round:
            progress.note(f"waiting for the external etcd ({'; '.join(failures)})")
        is_first_round = False


def catch_up(spec: Spec, home: Home) -> None:
    """Adopt what changed while this machine was off: without that, its API server may be unable to read the store."""
    if not spec.has_synced_settings:
        return
    for _ in wait.attempts(_CATCH_UP_TIMEOUT, _RETRY_SECONDS / 5):
        try:
            shared = asyncio.run(sharedsettings.read(spec, home)).settings or {}
        except sharedsettings.StoreUnavailable:
            continue
        edited = sharedsettings.edits(spec)
        if news := {name: value for name, value in sharedsettings.news(spec, shared).items() if name not in edited}:
            sharedsettings.apply(spec, home, news)
        return


def release(spec: Spec, home: Home) -> None:
    """Free an external etcd for the next cluster, unless control planes may share it."""
    if _is_reachable_externally(spec) and not spec.admits_control_planes:
        with contextlib.suppress(ClusterError):
            asyncio.run(sharedsettings.release(spec, home))


def publish(spec: Spec, home: Home, progress: Progress, *, confirm: bool = False) -> None:
    """Give the cluster the settings that changed here, once this machine works with them, and wait for the others.

    With ``confirm``, wait even if nothing changed. Raises ClusterError if a running machine does not adopt them.
    """
    is_shared = spec.admits_machines
    edited = sharedsettings.edits(spec)
    if (spec.has_synced_settings and not edited and not confirm) or not (is_shared or _is_reachable_externally(spec)):
        return
    deadline = Deadline(_PUBLISH_TIMEOUT)
    for _ in wait.attempts(None, _RETRY_SECONDS):
        try:
            shared = asyncio.run(
                sharedsettings.publish(spec, home, edited if is_shared else sharedsettings.export(spec))
            )
            break
        except sharedsettings.StoreUnavailable as error:
            if not is_shared or (spec.has_external_etcd and not spec.has_synced_settings):
                return  # an etcd without the JSON gateway, as `prepare` has said
            if deadline.expired:
                raise ClusterError(f"the settings apply to this machine only, so run this again: {error}") from None
    if is_shared and shared:
        local = sharedsettings.export(spec)
        sharedsettings.adopt(spec, home, {name: value for name, value in shared.items() if local.get(name) == value})
        spec.save(home)
        if confirm or edited.keys() - {"wireguard"}:  # `token create` reports on that switch
            asyncio.run(_roll_out(spec, home, shared, progress))


async def _roll_out(spec: Spec, home: Home, shared: sharedsettings.Shared, progress: Progress) -> None:
    """Wait for the control planes, and only then write the workers' Secret, which may need a new encryption key."""
    finished = {machine.name(spec)}
    refusals = []
    waiting: list[str] = []

    async def poll(client: Client, digest: str, *, workers: bool) -> None:
        reports = [report for report in await adoption.listed(client) if (report.plane is None) == workers]
        waiting.clear()
        for report in (report for report in reports if report.machine not in finished):
            if report.digest == digest:
                progress.done(f"{report.machine} has adopted the settings")
            elif report.digest == adoption.REFUSED + digest:
                refusals.append(report.refusal)
            elif await _is_off(client, spec, home, report):
                progress.note(f"{report.machine} is off, and adopts the settings when it starts")
            elif not report.digest:
                progress.note(f"{report.machine} does not report its settings: run mk8s upgrade there")
            else:
                waiting.append(report.machine)
                continue
            finished.add(report.machine)

    deadline = Deadline()
    client = Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-up", timeout=_CATCH_UP_TIMEOUT)
    async with client, progress.spinning("waiting for the other machines to adopt the settings"):
        async for _ in wait.AsyncAttempts(None, 2 * _RETRY_SECONDS):
            try:
                await tokens.announce_settings(client, shared)
                await poll(client, sharedsettings.digest(shared), workers=False)
                if not waiting:
                    await tokens.share_with_workers(client, shared)
                    await poll(client, sharedsettings.digest(sharedsettings.for_workers(shared)), workers=True)
            except (ApiError, TransportError, sharedsettings.StoreUnavailable) as error:  # servers are restarting
                waiting[:] = [f"the API ({error})"]
            deadline.observe(*finished)
            if not waiting or deadline.expired:
                break
    if waiting:
        refusals.append(f"the settings are stored, but not confirmed by {', '.join(waiting)}: see mk8s status there")
    if refusals:
        raise ClusterError("\n".join(refusals))


async def _is_off(client: Client, spec: Spec, home: Home, report: adoption.Report) -> bool:
    if report.has_ready_node or report.plane is None:
        return not report.has_ready_node
    async with sharedsettings.turn(spec, home) as is_nobody_restarting:
        return is_nobody_restarting and not await _machines.is_serving(client, report.plane)
