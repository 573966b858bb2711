"""What ``mk8s up`` does before it resumes a cluster, so that machines can boot in any order and with any clock.

The waits have no end unless the user sets one. They do not hold the cluster's lock, so that ``mk8s down`` and
``mk8s store reset`` work while a boot unit waits.
"""

import asyncio
import math
import time
from collections.abc import Callable

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import validity
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.migrations import Stage
from minik8s.cluster.operations import machines, migrating
from minik8s.cluster.operations.lifecycle import up
from minik8s.cluster.operations.lifecycle.up import site
from minik8s.cluster.processes import boot, control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_for
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Creator, ExternalStore
from minik8s.util import wait

_POLL_SECONDS = 1.0


def prepare(
    home: Home, progress: Progress, timeout: float | None, *, is_unchanged: bool, dry_run: bool = False
) -> None:
    """Wait for a plausible clock and, if ``up`` leaves the cluster unchanged, for the machines that this one needs.

    Before that, have the boot unit of an earlier release retry. A ``dry_run`` lists that, and waits for nothing.
    """
    spec = Spec.load(home)
    provider = provider_for(home, spec)
    if not provider.data.is_beside_data:  # its containers have their engine's clock and network
        return
    migrating.refuse_old_release(provider)
    try:
        site.run(migrating.phases(Stage.BOOT, home, spec, progress), home, progress, dry_run=dry_run)
    except (ClusterError, OSError) as error:
        progress.note(f"{boot.unit(home)} is not up to date: {error}")
    if dry_run:
        return
    _await_clock(home, spec, progress, timeout)
    if is_unchanged and isinstance(spec.store, ExternalStore):
        # A cluster on one machine does not need this import.
        from minik8s.cluster.operations.nodes import settingssync  # noqa: PLC0415

        settingssync.await_external_etcd(spec, progress, timeout or math.inf)
    elif is_unchanged and spec.role.admits_machines:
        _await_machines(home, spec, progress, timeout)


def _await_clock(home: Home, spec: Spec, progress: Progress, timeout: float | None) -> None:
    authority = home.pki / "ca.crt"
    if authority.exists() and time.time() < authority.stat().st_mtime:  # spares other starts a slow import

        def awaited() -> str:
            problem = validity.implausible_clock(home.pki, may_redate=isinstance(spec.role, Creator))
            return problem and f"the clock: {problem}"

        _wait(awaited, progress, timeout)


def _await_machines(home: Home, spec: Spec, progress: Progress, timeout: float | None) -> None:
    """If other machines are missing, start this one's processes, which the others may need, and wait."""

    def awaited() -> str:
        with failure.exclusively(home, progress.note):
            if not control.supervisor_alive(home) and not control.guard_alive(home):
                raise ClusterError(f"cluster {home.name} was stopped while it waited for other machines")
        return asyncio.run(machines.awaited(home, Spec.load(home)))

    if not asyncio.run(machines.awaited(home, spec)):
        return
    with failure.exclusively(home, progress.note):
        spec = Spec.load(home)
        site.run(site.claim(home, spec, progress), home, progress)
        site.run(migrating.phases(Stage.FILES, home, spec, progress), home, progress)
        up.start(up.UpOptions(home.name), home, spec, progress, network.netns_error())
        ports.release()
    try:
        _wait(awaited, progress, timeout)
    except ClusterError, KeyboardInterrupt:
        if control.supervisor_alive(home):
            progress.note(f"this machine keeps trying; to stop it: mk8s down --name {home.name}")
        raise


def _wait(awaited: Callable[[], str], progress: Progress, timeout: float | None) -> None:
    """Say what ``awaited`` returns, and wait until it returns nothing."""
    if what := awaited():
        progress.note(f"waiting for {what}")
        if not wait.until(lambda: not awaited(), timeout, _POLL_SECONDS):
            raise ClusterError(f"timed out waiting for {what}")
