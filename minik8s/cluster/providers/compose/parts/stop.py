"""Stops a Compose cluster, and removes it."""

import signal

from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import toolbox
from minik8s.cluster.providers.compose.parts.faults import ComposeFaults
from minik8s.cluster.providers.compose.parts.handle import KILL_TIMEOUT
from minik8s.cluster.providers.interface import DOWN
from minik8s.util import wait


class ComposeStop(ComposeFaults):
    def require_restartable(self, command: str) -> None:
        if not self.project.is_inside:
            return
        if not self.project.is_one_off:
            raise ClusterError(f"this container would have to stop; run instead: {self.outliving(command)}")
        if not self.project.containers().keys() >= {"pki", "admin"}:
            raise ClusterError("the cluster lacks containers: run docker compose create first")

    def outliving(self, command: str) -> str:
        is_for_admin = self.project.is_inside or toolbox.serves_admin()
        return f"docker compose run --rm admin {command}" if is_for_admin else super().outliving(command)

    def shut_down(self, progress: Progress, grace_period: float | None, *, purge: bool) -> bool:
        was_running = self.is_running()
        if not self.project.name:  # Compose would go by the directory's name, which another clone may have too
            raise ClusterError("this clone's cluster has no containers; docker compose down --volumes removes its data")
        if (self.project.directory / "docker-compose.yml").exists():
            needs_compose = purge or not self.project.is_one_off
            if needs_compose:
                self.project.require_compose(f"run: docker compose {'down --volumes' if purge else 'stop'}")
            self._reconnect_nodes()
            try:
                self._recover_from_kill(progress)
            except ClusterError as error:
                progress.note(f"pods or load balancers may be left: {error}")
            if was_running:
                progress.update("stopping the containers")
            if needs_compose:  # with all profiles, the volumes of the services that were left out go too
                self.project.compose("--profile=*", *(("down", "--volumes") if purge else ("stop",)))
            else:
                self.stop(list(self.states()))
        if purge and self.is_clone:  # another cluster's go with its directory
            for file in (*self.home.journals().values(), self.home.unverified_workloads):
                file.unlink(missing_ok=True)
        if was_running:
            progress.done("stopped the containers")
        return was_running

    def _recover_from_kill(self, progress: Progress) -> None:
        """Start ``admin`` and ``cloud`` if either was killed: only they can remove the pods and load balancers."""
        cleaners = {name: each for name, each in self._components().items() if name in ("admin", "cloud")}
        if all(container["State"]["ExitCode"] != 128 + signal.SIGKILL for container in cleaners.values()):
            return
        progress.update("cleaning up after the containers that were killed")
        with self.project.engine() as api:
            for container in cleaners.values():
                api.start(container["Id"])
        for node in self.spec.node_names:
            if self.states().get(f"kubelet-{node}") == DOWN:
                self._remove_pods(node)
        # Once it listens, it handles SIGTERM.
        if "cloud" in cleaners and not wait.until(lambda: self._health_of("cloud") != "refused", KILL_TIMEOUT, 0.2):
            raise ClusterError("cloud does not start")
