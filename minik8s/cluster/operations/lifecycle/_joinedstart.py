"""The start of a machine that has joined a cluster."""

from minik8s.cluster.deadline import STALL_TIMEOUT
from minik8s.cluster.operations._phases.start import Start
from minik8s.cluster.operations._workflow.journal import Journal
from minik8s.cluster.operations.lifecycle import joining
from minik8s.cluster.operations.store import rejoin
from minik8s.cluster.providers.interface import Provider, Startup


class JoinedStart(Start):
    def __init__(self, provider: Provider, startup: Startup, *, catches_up: bool) -> None:
        super().__init__(provider, startup)
        self._catches_up = catches_up
        self._prepare = rejoin.preparation_of(startup.spec)

    def preflight(self) -> None:
        """``join`` has checked this machine."""

    def _launch(self) -> None:
        startup = self.startup
        if startup.spec != startup.stored:
            startup.spec.save(startup.home)
        adopt_running = startup.options.adopt_running
        joining.launch(startup.home, startup.spec, startup.progress, self._prepare, adopt_running=adopt_running)
        startup.launched = True

    def _wait(self) -> None:
        startup = self.startup
        timeout = startup.options.timeout or STALL_TIMEOUT
        joining.await_launched(startup.home, startup.spec, startup.progress, timeout, catches_up=self._catches_up)
        Journal(startup.home, "join", "").finish()  # an interrupted join lacked only this start

    def _recover(self, error: BaseException) -> str:
        """Its processes keep trying, since the fault may be another machine's."""
        return ""
