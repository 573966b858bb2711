"""The faults that a step can have, and the point of its command at which each strikes."""

import contextlib
import json
import os
import random
import signal
import socket
import threading
import time

from tests.lives.guarantees import Late, soon

CTRL_C = "ctrl-c"
KILL = "kill"
FULL_DISK = "full-disk"
#: The fault of such a name keeps that component down. Of several, it takes the last.
COMPONENTS = ("etcd", "apiserver", "kubelet", "controllers", "scheduler", "proxy", "supervisor")
#: Fault -> how often it is drawn.
WEIGHTS = {CTRL_C: 6, KILL: 8, FULL_DISK: 5, "etcd": 2, "apiserver": 2, "kubelet": 3, "supervisor": 2}
WEIGHTS |= {"controllers": 1, "scheduler": 0.5, "proxy": 0.5}

#: The commands that run a list of phases.
_PHASED = ("up", "upgrade", "join", "rotate-ca", "snapshot restore", "backup restore", "node add", "node remove")
#: About how many effects the other commands have.
_EFFECTS = {"down": 60, "backup save": 25, "store repair": 40, "store reset": 40, "kind": 120, "with": 120}
_EFFECTS |= {"image build": 20, "image load": 20, "snapshot save": 6, "token create": 12}
#: A command that waits for a component, or for room on the disk, gets it after this time.
_LONGEST_SECONDS = 10


def point(fault, command, number):
    """Return the phase and the effect for ``faulty.py``, or None if the fault is there before the command starts."""
    draw = random.Random(number)
    if fault not in (CTRL_C, KILL) and number % 2 == 0:
        return None
    if command in _PHASED and draw.random() < 0.9:
        return draw.randrange(1000), draw.choice([1, 2, 3, 5, 8, 13, 21, 0, 0, 0])
    return -1, draw.randint(1, _EFFECTS.get(command, 12 if command in _PHASED else 3))


class Injection(contextlib.ExitStack):
    """One fault during one command. When the block ends, the disk has room and the component may run again."""

    def __init__(self, fault, cluster, disk, status):
        super().__init__()
        self.fault = fault
        self.has_struck = False
        self._cluster = cluster
        self._disk = disk
        self._status = status
        self._is_over = threading.Event()
        self._socket, commands_end = map(self.enter_context, socket.socketpair())
        self.descriptor = commands_end.fileno()
        self.place = "before it starts"

    def fileno(self):
        return self._socket.fileno()

    def serve(self, pid):
        """Strike where the command has halted, and let it go on."""
        self.place = self._socket.recv(1000).decode(errors="replace").strip()
        self.strike(pid)
        self._socket.send(b"!")

    def strike(self, pid=None):
        self.has_struck = True
        if self.fault == CTRL_C:
            os.killpg(pid, signal.SIGINT)  # as a terminal does
        elif self.fault == KILL:
            os.kill(pid, signal.SIGKILL)
        elif self.fault == FULL_DISK:
            full = self.enter_context(contextlib.ExitStack())
            full.enter_context(self._disk.full())
            self._meanwhile(lambda: (self._is_over.wait(_LONGEST_SECONDS), full.close()))
        elif self.fault == "supervisor":
            self.has_struck = kill_supervision(self._cluster)
        else:
            self.has_struck = self._keep_down()

    def _meanwhile(self, work):
        thread = threading.Thread(target=work)
        thread.start()
        self.callback(thread.join)
        self.callback(self._is_over.set)

    def _keep_down(self):
        running = self._cluster.processes()
        names = [name for name in running if name.startswith(self.fault) and name != "apiserver-lb"]
        if not names:
            return bool(running) and self._kill_pod()

        def kill():
            if record := self._cluster.processes().get(names[-1]):
                record.kill()

        def kill_again():
            end = time.monotonic() + _LONGEST_SECONDS
            while not self._is_over.wait(0.05) and time.monotonic() < end:
                kill()

        kill()
        self._meanwhile(kill_again)
        return True

    def _kill_pod(self):
        """Kill a component that runs in a pod, once."""
        with contextlib.suppress(ValueError, ProcessLookupError):
            for row in json.loads(self._status().output)["processes"]:
                if row["name"].startswith(self.fault) and row["pid"]:
                    os.kill(row["pid"], signal.SIGKILL)
                    return True
        return False


def kill_supervision(cluster):
    """Kill the supervisor and its guard, each of which would restart the other. Return whether they ran."""
    records = [record for name, record in cluster.processes().items() if name in ("supervisor", "guard")]
    for number in (signal.SIGSTOP, signal.SIGKILL):
        for record in records:
            record.kill(number)
    return bool(records)


def await_restarts(cluster):
    """Give a cluster that still has its supervisor the time to recover by itself, as a user would."""

    def has_recovered():
        running = cluster.processes()
        if "supervisor" not in running:
            return True
        if not (running.keys() >= set(cluster.home.processes_recorded()) and cluster.api.get("/readyz")):
            return False
        nodes = cluster.api.get("/api/v1/nodes")["items"]
        conditions = [each for node in nodes for each in node["status"].get("conditions", ())]
        return not any(each["type"] == "DiskPressure" and each["status"] == "True" for each in conditions)

    with contextlib.suppress(Late):  # the checks will say what is missing
        soon(has_recovered, "", "it has recovered", 25)
