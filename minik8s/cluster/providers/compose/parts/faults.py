"""Injects faults into a Compose cluster's containers."""

import signal

from minik8s.cluster import ClusterError
from minik8s.cluster.providers.compose.parts.handle import KILL_TIMEOUT, state_of
from minik8s.cluster.providers.compose.parts.nodes import ComposeNodes
from minik8s.cluster.providers.compose.project import environment_of
from minik8s.cluster.providers.interface import PAUSED
from minik8s.util import wait


class ComposeFaults(ComposeNodes):
    def signal(self, component: str, number: int) -> int:
        container = self._alive(component)
        pid = int(container["State"]["Pid"])
        is_paused = state_of(container) == PAUSED
        if component == "admin" and number != signal.SIGCONT:
            raise ClusterError("admin is no part of Kubernetes, and these commands need it: choose another component")
        with self.project.engine() as api:
            if is_paused and number in (signal.SIGCONT, signal.SIGKILL):
                api.unpause(container["Id"])
            if not is_paused and number == signal.SIGSTOP:
                api.pause(container["Id"])
            if number not in (signal.SIGSTOP, signal.SIGCONT):
                # The engine does not restart a container that it was asked to kill. A Mac numbers signals differently.
                self._on_host("sh", "-c", f"kill -s {signal.Signals(number).name.removeprefix('SIG')} {pid}")
            for _ in wait.attempts(KILL_TIMEOUT):
                if number != signal.SIGKILL or api.inspect_container(container["Id"])["State"]["Pid"] != pid:
                    return pid
        raise ClusterError(f"{component} (pid {pid}) has not reacted to SIGKILL in {KILL_TIMEOUT:g} s")

    def restarter(self, component: str) -> str:
        return "the Docker engine"

    def reboot(self, node: str) -> None:
        with self.project.engine() as api:
            kubelet = self._alive(f"kubelet-{node}")["Id"]
            api.kill(kubelet)
            try:
                self._remove_pods(node)
            finally:
                api.start(kubelet)

    def set_connected(self, node: str, *, connected: bool) -> bool:
        if connected != (node in self.partitioned()):
            return False
        container = self.project.containers()[node]
        network = container["HostConfig"]["NetworkMode"]
        with self.project.engine() as api:
            if connected:
                address = environment_of(container)["ADDRESS"]
                api.connect_container_to_network(container["Id"], network, ipv4_address=address, aliases=[node])
            else:
                api.disconnect_container_from_network(container["Id"], network)
        return True

    def partitioned(self) -> list[str]:
        detached = [name for name, each in self.project.containers().items() if not each["NetworkSettings"]["Networks"]]
        return [node for node in self.spec.node_names if node in detached]

    def _reconnect_nodes(self) -> None:
        for node in self.partitioned():
            self.set_connected(node, connected=True)
