"""The phases that start a cluster's missing components, and wait for them.

The first process should start as early as possible, so what is needed only later is imported then.
"""

import contextlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from minik8s.cluster import ClusterError
from minik8s.cluster.operations._phases import serviceranges
from minik8s.cluster.operations._workflow.runner import Phase, Step, nothing
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.providers.interface import Provider, Startup
from minik8s.cluster.state import failure

if TYPE_CHECKING:
    from minik8s.cluster.operations.health.startwatch import StartWatch


@dataclass
class Extras:
    """What one concern adds to a start, by its place among the other phases."""

    checks: Sequence[Step] = ()
    before_launch: Sequence[Phase] = ()
    after_launch: Sequence[Phase] = ()
    once_usable: Sequence[Phase] = ()


class Start:
    """One start of a cluster, whether that is new, stopped or running."""

    def __init__(
        self,
        provider: Provider,
        startup: Startup,
        around_launch: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
    ) -> None:
        self.provider = provider
        self.startup = startup
        self.was_running = provider.is_running()
        self._around_launch = around_launch
        self.launch = Phase("launch", "start the missing components", self._launch, undo=nothing, recover=self._recover)
        self.wait = Phase("wait", "wait until the cluster is usable", self._wait, undo=nothing)
        self._had_directory = startup.home.path.exists()
        self._is_usable = False
        self._lacks_space = False
        self._began = 0.0
        self._starts_before: dict[str, int] = {}
        self._started_watch: StartWatch | None = None
        startup.check_progress = lambda: self._watch().poll()

    def preflight(self) -> None:
        startup = self.startup
        port = startup.options.api_port
        if port is not None and not 0 <= port < 1 << 16:
            raise ClusterError(f"--api-port {port}: use 1 to 65535, or 0 to have one chosen")
        if startup.stored:
            serviceranges.require_unchanged(startup.spec, startup.options)
        else:
            serviceranges.choose(startup.spec, startup.home, startup.options, startup.progress)
        self.provider.preflight(startup)

    def repeat(self, after_launch: Sequence[Phase] = ()) -> None:
        """Launch and wait again, for an undo. The options that may have made the first attempt fail do not apply."""
        self.startup.options = replace(self.startup.options, timeout=None, api_port=None, subnet=None)
        for phase in (self.launch, *after_launch, self.wait):
            phase.run()

    def explained(self, error: ClusterError) -> ClusterError:
        """Return the error of a failed phase, with its likely causes."""
        hint = "" if isinstance(error, failure.NoSpaceError) else failure.disk_hint(self.startup.home)
        self._lacks_space = bool(hint)
        if self.startup.launched and not self._is_usable:
            error = self._watch().explained(error)
        return ClusterError(f"{error}{hint}") if hint else error

    def _launch(self) -> None:
        startup = self.startup
        self._starts_before = self.provider.start_counts() if startup.stored else {}
        self._started_watch = None
        self._began = time.time()
        with self._around_launch(), self.provider.starting(startup):
            if startup.home.relocating.exists() and not startup.running_components:
                relocation.update_store(startup.home, startup.spec, startup.progress)

    def _wait(self) -> None:
        startup = self.startup
        if startup.plan.processes:
            from minik8s.cluster.operations.health.readiness import await_usable

            started = (startup.plan, self._began, startup.running_components)
            timeout = startup.options.timeout
            await_usable(startup.spec, startup.home, *started, timeout, startup.progress, watch=self._watch())
        has_renewed_leases = not self.was_running and startup.spec.node_names
        if startup.stored and not has_renewed_leases:
            self._watch().require_writable()
        self._is_usable = True

    def _watch(self) -> "StartWatch":
        from minik8s.cluster.operations.health.startwatch import StartWatch

        if self._started_watch is None:
            self._started_watch = StartWatch(self.provider, self.startup.progress, self._starts_before)
        return self._started_watch

    def _recover(self, error: BaseException) -> str:
        """Take the cluster down, unless it ran before or can be repaired while it runs. Keep logs that say why."""
        from minik8s.cluster.operations.health import startwatch
        from minik8s.cluster.operations.lifecycle import down

        startup = self.startup
        provider = self.provider
        if self._is_usable:
            return ""
        is_failed_resume = startup.launched and startup.stored and isinstance(error, Exception)
        advice = provider.repair_advice().strip() if is_failed_resume else ""
        if advice or self.was_running:
            return advice
        if is_failed_resume and startwatch.is_repairable(provider):
            return f"the cluster keeps running, so that you can repair it; then run: {provider.start_command}"
        if isinstance(error, KeyboardInterrupt):
            startup.progress.note("interrupted: taking down what was started")
        never_ready = startup.launched and isinstance(error, ClusterError)
        logs_explain_failure = never_ready and not self._lacks_space
        discard = startup.stored is None and not logs_explain_failure
        down.abort_start(startup.home, startup.progress, discard=discard, purge=discard and not self._had_directory)
        if discard or not never_ready:
            return ""
        place = startup.home.path if provider.is_beside_data else "Docker: see mk8s logs COMPONENT"
        return f"the started processes were stopped; data and logs are kept in {place}"
