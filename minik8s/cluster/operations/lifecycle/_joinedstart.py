"""The start of a machine that has joined a cluster."""

from minik8s.cluster.deadline import STALL_TIMEOUT
from minik8s.cluster.operations._phases.start import Start, phase_of
from minik8s.cluster.operations._workflow import journal
from minik8s.cluster.operations.lifecycle import joining
from minik8s.cluster.operations.store import rejoin
from minik8s.cluster.providers.interface import Action, Diagnosis, Startup


class JoinedStart(Start):
    """It has no checks: ``join`` has checked this machine."""

    def __init__(self, diagnosis: Diagnosis, startup: Startup, *, was_running: bool) -> None:
        launch = Action("processes", "start the node's missing components", self._launch)
        super().__init__(diagnosis, startup, [phase_of(launch)], was_running=was_running)

    def _launch(self) -> None:
        startup = self.startup
        spec = startup.spec
        if spec != startup.stored:
            spec.save(startup.home)
        prepare = rejoin.preparation_of(spec)
        joining.launch(startup.home, spec, startup.progress, prepare, adopt_running=startup.options.adopt_running)
        startup.launched = True

    def _wait(self) -> None:
        startup = self.startup
        timeout = startup.options.timeout or STALL_TIMEOUT
        catches_up = startup.spec.role.runs_control_plane
        joining.await_launched(startup.home, startup.spec, startup.progress, timeout, catches_up=catches_up)
        journal.supersede(startup.home, journal.JOIN)  # an interrupted join lacked only this start
