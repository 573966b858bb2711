"""A cluster of three control planes and two workers on a rack, built and repaired with the manual's commands."""

import itertools
import json
import re
import shlex
import sys
from collections import defaultdict
from functools import partial
from pathlib import Path

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from tests.e2e.running import LAUNCHER, eventually
from tests.outages import application
from tests.outages.rack import Machine, Rack
from tests.waiting import holds

#: A store member on each control plane; or three machines more, with etcd or with our store.
TOPOLOGIES = ("stacked", "external", "external-ours")
_JOINING = ("cp", "cp", "worker", "worker")


class Site:
    """The machines that belong to the cluster now, by role."""

    def __init__(self, rack: Rack, period: float = 1) -> None:
        #: Seconds between a client's requests while it is answered.
        self.period = period
        self.rack = rack
        self.control_planes: list[Machine] = []
        self.workers: list[Machine] = []
        self.stores: list[Machine] = []
        self._store_commands: dict[Machine, list[str]] = {}
        #: The value of a harmless flag of the API servers, once it has been set.
        self._max_requests = 0
        self._numbers = defaultdict(lambda: itertools.count(1))

    @property
    def machines(self) -> list[Machine]:
        return [*self.control_planes, *self.workers]

    def new_machine(self, role: str) -> Machine:
        return self.rack.add(f"{role}{next(self._numbers[role])}")

    def build(self, topology: str) -> None:
        flags = [] if topology == "stacked" else self._start_store(topology)
        first = self.new_machine("cp")
        first.mk8s("up", "--listen", first.address, "--publish-services", *flags)
        self.control_planes.append(first)
        for role in _JOINING:
            self.join(self.new_machine(role), through=self.control_planes[-1])
        first.apply(*application.objects())

    def build_with(self, launcher: Path) -> None:
        """Build the stacked topology with the previous release's ``mk8s``."""
        machines = [self.new_machine(role) for role in ("cp", *_JOINING)]
        for machine in machines:
            machine.launcher = launcher
        first, *others = machines
        first.mk8s("up", "--listen", first.address)
        self.control_planes.append(first)
        for machine in others:
            self.join(machine, through=first)
        first.apply(*application.objects())

    def upgrade(self) -> None:
        for machine in self.machines:
            machine.launcher = LAUNCHER
            machine.mk8s("upgrade")

    def join(self, machine: Machine, *, through: Machine) -> None:
        is_control_plane = machine.hostname.startswith("cp")
        flags = ["--control-plane"] if is_control_plane else []
        command = through.mk8s("token", "create", "--print-join-command", *flags).stdout
        machine.mk8s(*shlex.split(command)[1:])
        (self.control_planes if is_control_plane else self.workers).append(machine)

    def change_settings(self, through: Machine) -> None:
        self._max_requests = max(self._max_requests, 400) + 1
        config = through.folder / "cluster.yaml"
        config.write_text(json.dumps({"flags": {"apiserver": {"max-requests-inflight": self._max_requests}}}))
        through.mk8s("up", "--config", str(config))

    def boot(self, machine: Machine) -> None:
        """Power a machine on, and return once it has started or says what it waits for. Its ``up`` is not repeated."""
        machine.power_on()
        if machine in self.stores:
            self.resume(machine)
            return
        log = machine.folder / "boot.log"
        log.write_text("")
        machine.start("sh", "-c", 'mk8s up >>boot.log 2>&1; echo "exit $?" >>boot.log')
        eventually(lambda: re.search("waiting for|exit ", log.read_text()), f"{machine} boots", 360, interval=0.2)

    def booted(self, machine: Machine) -> str:
        """Wait for the ``up`` of :meth:`boot`, and return its output. The last line has its exit code."""
        log = machine.folder / "boot.log"
        eventually(lambda: re.search(r"(?m)^exit \d+$", log.read_text()), f"{machine} has booted", 360, interval=0.5)
        return log.read_text()

    def resume(self, machine: Machine) -> None:
        """Run on a machine that has just booted what its boot unit would."""
        if machine in self.stores:
            machine.start(*self._store_commands[machine])
        else:
            machine.mk8s("up")

    def replace(self, lost: Machine, *, through: Machine) -> Machine:
        """Remove a machine that is off for good, and join a new one with another name and address."""
        role = self.control_planes if lost in self.control_planes else self.workers
        [node] = lost.spec.node_names
        eventually(lambda: not is_ready(through.get("node", node)), f"{node} is NotReady", 150, interval=1)
        removal = f"node remove {node}"
        if role is self.control_planes:  # as status advises it
            removal = re.search(rf"mk8s ({removal} .*)", "\n".join(through.status()["problems"]))[1]
        through.mk8s(*shlex.split(removal))
        role.remove(lost)
        new = self.new_machine(lost.hostname.rstrip("0123456789"))
        self.join(new, through=through)
        return new

    def _start_store(self, topology: str) -> list[str]:
        """Start three members that require client certificates. Return the flags of ``up`` that name them."""
        self.stores = [self.new_machine("etcd") for _ in range(3)]
        pki = Pki(self.rack.folder / "etcd-pki")
        pki.authority("ca", "etcd")
        addresses = tuple(machine.address for machine in self.stores)
        pki.ensure(Request("member", "member", sans=addresses, server=True, client=True))
        pki.ensure(Request("client", "client", client=True))
        tls = {"cert-file": pki.certificate("member"), "key-file": pki.key("member")}
        tls |= {"trusted-ca-file": pki.certificate("ca"), "client-cert-auth": "true"}
        program = ["etcd"] if topology == "external" else [sys.executable, "-m", "minik8s.etcd_raft"]
        for machine in self.stores:
            flags = {
                "name": machine.hostname,
                "data-dir": machine.folder / "data",
                "listen-client-urls": f"https://{machine.address}:2379",
                "advertise-client-urls": f"https://{machine.address}:2379",
                "listen-peer-urls": f"https://{machine.address}:2380",
                "initial-advertise-peer-urls": f"https://{machine.address}:2380",
                "initial-cluster": ",".join(f"{m.hostname}=https://{m.address}:2380" for m in self.stores),
                **tls,
                **{f"peer-{name}": value for name, value in tls.items()},
            }
            self._store_commands[machine] = [*program, *(f"--{name}={value}" for name, value in flags.items())]
            self.resume(machine)
        return [
            f"--etcd={','.join(f'https://{address}:2379' for address in addresses)}",
            f"--etcd-cafile={pki.certificate('ca')}",
            f"--etcd-certfile={pki.certificate('client')}",
            f"--etcd-keyfile={pki.key('client')}",
        ]

    def settle(self) -> None:
        """Wait until every machine is healthy, every node is Ready, and the application has all its replicas."""
        self.await_application()
        for machine in self.machines:
            holds(partial(_assert_healthy, machine), 180, interval=2)

    def await_application(self) -> None:
        holds(self._assert_converged, 180, interval=2)

    def _assert_converged(self) -> None:
        objects = self.control_planes[0].get("nodes,pods")["items"]
        nodes = {node["metadata"]["name"]: is_ready(node) for node in objects if node["kind"] == "Node"}
        assert nodes == {machine.spec.node_names[0]: True for machine in self.machines}, nodes
        pods = [is_ready(pod) and "deletionTimestamp" not in pod["metadata"] for pod in objects if pod["kind"] == "Pod"]
        assert pods == [True] * application.REPLICAS, f"ready pods: {pods}"
        for machine in self.control_planes if self._max_requests else ():
            flag = f"--max-requests-inflight={self._max_requests}"
            assert flag in machine.record("apiserver-0").command, f"{machine} lacks {flag}"


def _assert_healthy(machine: Machine) -> None:
    status = machine.status()
    assert status["healthy"], f"{machine}: {status['problems'] or status}"


def ready_condition(resource: dict) -> dict:
    return next((c for c in resource["status"].get("conditions", ()) if c["type"] == "Ready"), {})


def is_ready(resource: dict) -> bool:
    return ready_condition(resource).get("status") == "True"
