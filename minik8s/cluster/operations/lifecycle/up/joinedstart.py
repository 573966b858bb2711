"""The start of a machine that has joined a cluster."""

from typing import override

from minik8s.cluster.deadline import STALL_TIMEOUT
from minik8s.cluster.operations.lifecycle import joining
from minik8s.cluster.operations.lifecycle.joinedlaunch import Actions
from minik8s.cluster.operations.phases.start import Start, phase_of
from minik8s.cluster.operations.store import rejoin
from minik8s.cluster.operations.workflow import journal
from minik8s.cluster.operations.workflow.runner import Step
from minik8s.cluster.providers.interface import Diagnosis, Startup


class JoinedStart(Start):
    """It has no checks: ``join`` has checked this machine."""

    def __init__(self, diagnosis: Diagnosis, startup: Startup, *, was_running: bool) -> None:
        spec = startup.spec
        prepare = rejoin.preparation_of(spec)
        actions = Actions(startup.home, spec, startup.progress, prepare, adopt_running=startup.options.adopt_running)
        super().__init__(diagnosis, startup, list(map(phase_of, actions.listed())), was_running=was_running)

    @override
    def _begin(self, first_step: Step) -> None:
        startup = self.startup
        if startup.spec != startup.stored:
            startup.spec.save(startup.home)
        super()._begin(first_step)

    @override
    def _wait(self) -> None:
        startup = self.startup
        startup.launched = True
        timeout = startup.options.timeout or STALL_TIMEOUT
        catches_up = startup.spec.role.runs_control_plane
        joining.await_launched(startup.home, startup.spec, startup.progress, timeout, catches_up=catches_up)
        journal.supersede(startup.home, journal.JOIN)  # an interrupted join lacked only this start
