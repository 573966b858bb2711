"""Runs and inspects machines that are joined on a LAN."""

import signal
import subprocess
from pathlib import Path
from typing import Any

from tests.cluster.machines.lan import Lan
from tests.e2e.running import Running, deployment, eventually
from tests.security import sockets


class OnLan(Running):
    """One simulated host's part of a cluster. Its commands, kubectl included, run on that host."""

    def __init__(self, lan: Lan, machine: str, parent: Path) -> None:
        super().__init__(parent, machine, lan.on(machine))
        self.address = lan.addresses[machine]

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.prefix, *command], capture_output=True, text=True, check=False, timeout=60)

    def kubectl_run(self, *arguments: str, **options: Any) -> subprocess.CompletedProcess[str]:
        command = [*self.prefix, self.kubectl_binary, "--kubeconfig", str(self.home.kubeconfig), *arguments]
        given = {"check": True, "timeout": 60, **options}
        return subprocess.run(command, capture_output=True, text=True, input=given.pop("stdin", None), **given)

    def reaches(self, address: str, port: int, seconds: int = 60) -> bool:
        """Return whether an HTTP request from this host to the address succeeds."""
        return self.run("curl", "--silent", "--max-time", str(seconds), f"http://{address}:{port}/").returncode == 0

    def traces(self) -> str:
        """Return this host's iptables rules, addresses and routes."""
        return self.run("sh", "-c", "iptables-save | grep -E 'MK8S|KUBE'; ip -br -4 addr; ip route").stdout


#: What a joined machine's node opens to the other machines: the kubelet, and the proxy's health.
NODE = [("kubelet", "tcp", 10250), ("proxy", "tcp", 10256)]


def api_and_store(machine, member=""):
    store = [("etcd", "tcp", machine.spec.port(f"{member}/{kind}")) for kind in ("client", "peer") if member]
    return [("apiserver", "tcp", machine.spec.port("apiserver-0")), *store]


def assert_opens_only(machine, ports):
    sockets.check(sockets.of_cluster(machine.home, machine.record("supervisor").pid), ports)


def kill(machine: OnLan) -> None:
    """Kill all of a host's cluster processes at once."""
    machine.kill_supervision()
    for name in machine.home.processes_recorded():
        machine.record(name).kill(signal.SIGKILL)
    recorded = machine.home.processes_recorded()
    eventually(lambda: not any(machine.record(name).alive for name in recorded), "all are dead", 10)


def join_command(first: OnLan, *flags: str) -> list[str]:
    said = first.mk8s("token", "create", "--print-join-command", "--name", first.name, *flags).stdout.split()
    assert said[:2] == ["mk8s", "join"]
    return said[1:]


def pod_on(node: str, name: str) -> dict[str, Any]:
    made = deployment(name, replicas=1)
    made["spec"]["template"]["spec"]["nodeName"] = node
    return made
