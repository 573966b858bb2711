"""``mk8s upgrade``: replaces a running cluster's processes with this version's, whether that is newer or older.

The supervisor is replaced first, as if it had crashed, so the other version need not cooperate. The other processes
follow in start order, each once the previous one is healthy. Containers outlive their kubelet, and connections queue
at the API server's port. If interrupted, the cluster keeps running with mixed versions.
"""

import copy
import signal
from collections.abc import Iterator
from contextlib import contextmanager

from minik8s.apimachinery.release import BUILD
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network, ports, rootless
from minik8s.cluster.operations._phases import reconfiguration
from minik8s.cluster.operations.lifecycle.up import UpOptions, start
from minik8s.cluster.operations.nodes import settingssync
from minik8s.cluster.planning import machine
from minik8s.cluster.processes import boot
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import disk, failure, pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def upgrade(home: Home, progress: Progress, timeout: float) -> None:
    """Replace every process of a running cluster with this version's. ``timeout`` is the longest wait for each, in
    seconds.
    """
    with failure.exclusively(home, progress.note):
        provider = provider_of(home)
        if not provider.is_running():
            raise ClusterError(f"cluster {home.name} is not running: {provider.start_command} starts this version")
        if full_disk := disk.problem(home):  # new processes could not start
            raise ClusterError(f"nothing was upgraded: {full_disk}")
        spec = provider.spec
        reconfiguration.check(copy.deepcopy(spec), spec, home, progress, is_requested=False)
        if spec.rootless:
            rootless.inside(home, lambda: _upgrade(home, spec, progress, timeout))
        else:
            _upgrade(home, spec, progress, timeout)
        if boot.BOOTED.is_dir() and boot.unit(home).exists():  # the unit still runs the old version's command
            progress.done(boot.enable(home))
        if spec.admits_machines and machine.is_control_plane(spec):  # an earlier release shared too many files
            settingssync.publish(Spec.load(home), home, progress)


def _upgrade(home: Home, spec: Spec, progress: Progress, timeout: float) -> None:
    if home.processes_recorded():
        with _uninterrupted():
            kill_supervisor(home)
            _take_over(home, spec, progress, timeout)
    provider_of(home).upgrade(progress, timeout)


@contextmanager
def _uninterrupted() -> Iterator[None]:
    """Defer SIGINT and SIGTERM until the block ends, so that the cluster is never left without a supervisor."""
    received: list[int] = []

    def defer(number: int, _frame: object) -> None:
        received.append(number)

    previous_handlers = {number: signal.signal(number, defer) for number in (signal.SIGINT, signal.SIGTERM)}
    try:
        yield
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)
    if received:
        raise KeyboardInterrupt


def kill_supervisor(home: Home) -> None:
    """Kill the supervisor and the guard process that would restart it, and wait until both have exited.

    The supervisor gets SIGSTOP first, so that it cannot restart the guard. Raises ClusterError if one does not exit.
    """
    supervisor = pidfile.load(home.run / "supervisor.pid")
    guard = pidfile.load(home.run / "guard.pid")
    if supervisor:
        supervisor.kill(signal.SIGSTOP)
    records = {name: record for name, record in (("guard", guard), ("supervisor", supervisor)) if record}
    for record in records.values():
        record.kill()
    pidfile.await_killed(records)


def _take_over(home: Home, spec: Spec, progress: Progress, timeout: float) -> None:
    if spec.host_is_node:
        from minik8s.cluster.operations.nodes import joining

        joining.start(home, spec, progress, timeout, adopt_running=True)
        return
    netns_error = "" if spec.rootless else network.netns_error()
    try:
        # Quietly: `up` would report a supervisor that is gone.
        start(UpOptions(home.name, adopt_running=True), home, spec, Progress(quiet=True), netns_error)
    finally:
        ports.release()
    progress.done(f"the supervisor of cluster {home.name} runs {BUILD}")
