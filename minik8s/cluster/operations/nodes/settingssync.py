"""Keeps a control plane's settings equal to those in the cluster's store (:mod:`machines.sharedsettings`).

``mk8s up`` calls :func:`prepare` before the start, :func:`catch_up` once the store runs, and :func:`publish` once this
machine works. In an external etcd, the stored settings also say which cluster owns the data.
"""

import asyncio
import contextlib
import socket
from collections.abc import Callable
from urllib.parse import urlsplit

from minik8s.cluster import ClusterError
from minik8s.cluster.deadline import Deadline
from minik8s.cluster.machines import adoption, sharedsettings, tokens
from minik8s.cluster.machines.sharedsettings import Shared, StoreUnavailable
from minik8s.cluster.operations import machines
from minik8s.cluster.planning import machine
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged, Standalone
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.util import wait

_CONNECT_TIMEOUT = 2.0
_REQUEST_TIMEOUT = 10.0
_RETRY_INTERVAL = 0.5
#: Seconds to wait for a store that has just started. After that the host agent catches up.
_CATCH_UP_TIMEOUT = 10.0
_CATCH_UP_INTERVAL = 0.1
_PUBLISH_TIMEOUT = 30.0
_REPORT_INTERVAL = 1.0


def prepare(spec: Spec, home: Home, progress: Progress, timeout: float | None) -> None:
    """Raise ClusterError if an external etcd is silent or another cluster's, or a file that flags name is missing."""
    await_external_etcd(spec, progress, timeout)
    if _external_urls(spec):
        try:
            asyncio.run(sharedsettings.read(spec, home))
        except StoreUnavailable as error:  # it may lack the JSON gateway, which the API server does not need
            progress.note(f"not checked whether another cluster uses this etcd: {error}")
    sharedsettings.export(spec)  # reads the files


def catch_up(spec: Spec, home: Home) -> None:
    """Adopt what changed while this machine was off: without that, its API server may be unable to read the store."""
    if not spec.config.was_synced:
        return
    for _ in wait.attempts(_CATCH_UP_TIMEOUT, _CATCH_UP_INTERVAL):
        try:
            held = asyncio.run(sharedsettings.read(spec, home))
        except StoreUnavailable:
            continue
        stored = held.settings or {}
        changed_there = sharedsettings.changed_settings(spec, stored)
        edited_here = sharedsettings.edits(spec)
        if to_adopt := {name: value for name, value in changed_there.items() if name not in edited_here}:
            sharedsettings.apply(spec, home, to_adopt)
        return


def publish(spec: Spec, home: Home, progress: Progress, *, confirm: bool = False) -> None:
    """Store the settings that were edited here, and wait until the other machines have adopted them.

    With ``confirm``, wait even if nothing changed. Raises ClusterError if a running machine does not adopt them.
    """
    publisher(spec, home, progress, confirm=confirm)()


def publisher(spec: Spec, home: Home, progress: Progress, *, confirm: bool = False) -> Callable[[], None]:
    """Choose what :func:`publish` does for this machine's role."""
    if isinstance(spec.role, Standalone):
        return lambda: _claim_external_etcd(spec, home)
    return lambda: share(spec, home, progress, confirm=confirm)


def share(spec: Spec, home: Home, progress: Progress, *, confirm: bool = False) -> None:
    """Publish the settings of a cluster that admits other machines."""
    edited = sharedsettings.edits(spec)
    is_first_sync = not spec.config.was_synced
    if not (edited or confirm or is_first_sync):
        return
    may_lack_gateway = is_first_sync and bool(spec.store.external_urls)
    stored = _store_edits(spec, home, edited, may_fail=may_lack_gateway)
    if not stored:
        return
    local = sharedsettings.export(spec)
    agreed = {name: value for name, value in stored.items() if local.get(name) == value}
    sharedsettings.adopt(spec, home, agreed)  # so that they no longer count as edited
    spec.save(home)
    if confirm or edited.keys() - {"wireguard"}:  # `token create` reports on that switch
        asyncio.run(_Rollout(spec, home, progress).wait(stored))


def _store_edits(spec: Spec, home: Home, edited: Shared, *, may_fail: bool) -> Shared:
    """Merge edits into the stored settings, and return all of those; none if that failed and ``may_fail``."""
    problem = ""
    for _ in wait.attempts(_PUBLISH_TIMEOUT, _RETRY_INTERVAL):
        try:
            return asyncio.run(sharedsettings.publish(spec, home, edited))
        except StoreUnavailable as error:
            if may_fail:
                return {}
            problem = str(error)
    raise ClusterError(f"the settings apply to this machine only, so run this again: {problem}")


class _Rollout:
    """Tells the other machines of new settings, and follows their reports (:mod:`machines.adoption`)."""

    def __init__(self, spec: Spec, home: Home, progress: Progress) -> None:
        self._spec = spec
        self._home = home
        self._progress = progress
        self._client = Client(Config.load(str(home.own_kubeconfig)), user_agent="mk8s-up", timeout=_REQUEST_TIMEOUT)
        self._finished = {machine.name(spec)}
        self._errors: list[str] = []

    async def wait(self, settings: Shared) -> None:
        """Wait for every running machine. Raises ClusterError if one refuses the settings, or does not report."""
        deadline = Deadline()
        async with self._client, self._progress.spinning("waiting for the other machines to adopt the settings"):
            async for _ in wait.AsyncAttempts(None, _REPORT_INTERVAL):
                try:
                    pending = ", ".join(await self._advance(settings))
                except (ApiError, TransportError, StoreUnavailable) as error:  # servers are restarting
                    pending = f"the API ({error})"
                deadline.observe(*self._finished)
                if not pending or deadline.expired:
                    break
        if pending:
            self._errors.append(f"the settings are stored, but not confirmed by {pending}: see mk8s status there")
        if self._errors:
            raise ClusterError("\n".join(self._errors))

    async def _advance(self, settings: Shared) -> list[str]:
        """Return the machines to wait for. Control planes go first: the workers' Secret may need their new key."""
        await tokens.announce_settings(self._client, settings)
        reports = [report for report in await adoption.listed(self._client) if report.machine not in self._finished]
        if control_planes := await self._pending([report for report in reports if report.plane], settings):
            return control_planes
        await tokens.share_with_workers(self._client, settings)
        workers = [report for report in reports if not report.plane]
        return await self._pending(workers, sharedsettings.for_workers(settings))

    async def _pending(self, reports: list[adoption.Report], settings: Shared) -> list[str]:
        """Record the outcome of each machine that has one, and return the others."""
        digest = sharedsettings.digest(settings)
        for report in reports:
            if report.digest == digest:
                self._progress.done(f"{report.machine} has adopted the settings")
            elif report.digest == adoption.REFUSED + digest:
                self._errors.append(report.refusal)
            elif await self._is_off(report):
                self._progress.note(f"{report.machine} is off, and adopts the settings when it starts")
            else:
                continue
            self._finished.add(report.machine)
        return [report.machine for report in reports if report.machine not in self._finished]

    async def _is_off(self, report: adoption.Report) -> bool:
        if report.has_ready_node:
            return False
        if report.plane is None:
            return True
        # A control plane that restarts with the new settings is silent too, but holds this lock.
        async with sharedsettings.restart_lock(self._spec, self._home) as is_acquired:
            return is_acquired and not await machines.is_serving(self._client, report.plane)


# -- an external etcd --


def _external_urls(spec: Spec) -> list[str]:
    """Return an external etcd's URLs; none if it is at the address that this machine has only inside the cluster."""
    urls = spec.store.external_urls
    is_internal = isinstance(spec.network, Bridged) and any(f"//{spec.machine_address}:" in url for url in urls)
    return [] if is_internal else urls


def await_external_etcd(spec: Spec, progress: Progress, timeout: float | None) -> None:
    """Wait until the external etcd, if there is one, accepts connections. Raises ClusterError."""
    deadline = Deadline(timeout)
    for attempt, _ in enumerate(wait.attempts(None, _RETRY_INTERVAL)):
        errors = _connection_errors(_external_urls(spec))
        if not errors:
            return
        if deadline.expired:
            raise ClusterError(f"the external etcd does not answer after {deadline} ({errors})")
        if attempt == 0:
            progress.note(f"waiting for the external etcd ({errors})")


def _connection_errors(urls: list[str]) -> str:
    """Say why none of ``urls`` accepts a connection; empty if one does."""
    errors = []
    for url in urls:
        try:
            parts = urlsplit(url if "://" in url else f"//{url}")
            socket.create_connection((parts.hostname, parts.port or 2379), _CONNECT_TIMEOUT).close()
        except OSError as error:
            errors.append(f"{url}: {error.strerror or error}")
        except ValueError as error:
            raise ClusterError(f"--etcd {url}: {error}") from None
        else:
            return ""
    return "; ".join(errors)


def _claim_external_etcd(spec: Spec, home: Home) -> None:
    if _external_urls(spec):
        _store_edits(spec, home, sharedsettings.export(spec), may_fail=True)  # `prepare` has reported a missing gateway


def release(spec: Spec, home: Home) -> None:
    """Free an external etcd for the next cluster, unless control planes may share it."""
    if _external_urls(spec) and not spec.role.store_address:
        with contextlib.suppress(ClusterError):
            asyncio.run(sharedsettings.release(spec, home))
