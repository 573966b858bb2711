"""The phases that start a cluster's missing components, and wait for them.

The first process should start as early as possible, so what is needed only later is imported then.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.health.readiness import await_usable
from minik8s.cluster.operations.health.startwatch import StartWatch
from minik8s.cluster.operations.phases import serviceranges
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import journal_of_up_part
from minik8s.cluster.operations.workflow.runner import Phase, Step, Undo
from minik8s.cluster.providers.interface import Action, Diagnosis, Lifecycle, Startup
from minik8s.cluster.state import disk, failure


@dataclass
class Extras:
    """What one concern adds to a start, by its place among the other phases."""

    checks: Sequence[Step] = ()
    before_launch: Sequence[Phase] = ()
    after_launch: Sequence[Phase] = ()
    once_usable: Sequence[Phase] = ()


def phase_of(action: Action) -> Phase:
    """Return the phase that runs a provider's action. What a start has made may stay."""
    return Phase(action.name, action.description, action.run, undo=Undo.KEEP, clean_up=action.abort)


def complete_spec(provider: Lifecycle, startup: Startup) -> None:
    """Give the desired spec what depends on this machine, so that the checks see all of it."""
    if not startup.stored:
        serviceranges.choose(startup.spec, startup.home, startup.options, startup.progress)
    provider.complete_spec()


def preflight(provider: Lifecycle, startup: Startup) -> None:
    port = startup.options.api_port
    if port is not None and not 0 <= port < 1 << 16:
        raise ClusterError(f"--api-port {port}: use 1 to 65535, or 0 to have one chosen")
    if startup.options.config.open_registry and not startup.spec.config.registry:
        raise ClusterError("--open-registry needs --registry")
    if (port := startup.options.registry_port) is not None:
        if not startup.spec.config.registry:
            raise ClusterError("--registry-port needs --registry")
        if not 1024 <= port < 1 << 16:
            raise ClusterError(f"--registry-port {port}: use 1024 to 65535")
    if startup.stored:
        serviceranges.require_unchanged(startup.spec, startup.options)
    provider.preflight(startup)


class Start:
    """One start of a cluster, whether that is new, stopped or running. ``launch`` starts the missing components."""

    def __init__(
        self,
        diagnosis: Diagnosis,
        startup: Startup,
        launch: Sequence[Phase],
        checks: Sequence[Step] = (),
        *,
        was_running: bool,
    ) -> None:
        self.diagnosis = diagnosis
        self.checks = checks
        self.startup = startup
        self.was_running = was_running
        self.had_directory = startup.home.path.exists()
        self.is_usable = False
        first, *others = launch
        self.launch = [replace(first, run=partial(self._begin, first.run)), *others]
        self.wait = Phase("wait", "wait until the cluster is usable", self._wait, undo=Undo.KEEP)
        self._began = 0.0
        self._starts_before: dict[str, int] = {}
        self._started_watch: StartWatch | None = None
        startup.check_progress = lambda: self._watch().poll()

    def repeat(self, after_launch: Sequence[Phase] = ()) -> None:
        """Launch and wait again, for an undo. The options that may have made the first attempt fail do not apply."""
        startup = self.startup
        startup.options = replace(startup.options, timeout=None, api_port=None, registry_port=None, subnet=None)
        phases = [*self.launch, *after_launch, self.wait]
        runner.run(phases, journal_of_up_part(startup.home), startup.progress, is_part=True)

    def explained(self, error: ClusterError) -> ClusterError:
        """Return the error of a failed phase, with its likely causes."""
        hint = "" if isinstance(error, failure.NoSpaceError) else disk.hint(self.startup.home)
        if self.startup.launched and not self.is_usable:
            error = self._watch().explained(error)
        return ClusterError(f"{error}{hint}") if hint else error

    def _begin(self, first_step: Step) -> None:
        """Note what the wait will compare with, and run the first step."""
        self._starts_before = self.diagnosis.components.start_counts() if self.startup.stored else {}
        self._started_watch = None
        self._began = time.time()
        first_step()

    def _wait(self) -> None:
        startup = self.startup
        if startup.plan.processes:
            started = (startup.plan, self._began, startup.running_components)
            timeout = startup.options.timeout
            await_usable(startup.spec, startup.home, *started, timeout, startup.progress, watch=self._watch())
        has_renewed_leases = not self.was_running and startup.spec.node_names
        if startup.stored and not has_renewed_leases:
            self._watch().require_writable()
        self.is_usable = True

    def _watch(self) -> StartWatch:
        if self._started_watch is None:
            self._started_watch = StartWatch(self.diagnosis, self.startup.progress, self._starts_before)
        return self._started_watch
