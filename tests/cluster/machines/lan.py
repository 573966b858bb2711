"""Simulated hosts on an isolated LAN: one network namespace and one address each.

    first 198.18.7.1 ──┬── a bridge in its own namespace, which is also the router to
    second 198.18.7.2 ─┘   far 198.18.8.2, a host on another network

They share this machine's kernel, files and processes, so each needs its own ``MK8S_HOME``; ``/run`` is private.
Prefix a command with :meth:`Lan.on` to run it on one.
"""

import contextlib
import os
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.security.wires import inside, run, sysctl


class Lan:
    """A context manager that creates the simulated hosts and removes them on exit."""

    def __init__(self, *machines: str, beyond: str = "") -> None:
        self._prefix = f"lan{os.getpid()}"
        self.addresses = {machine: f"198.18.7.{number}" for number, machine in enumerate(machines, 1)}
        self._beyond = beyond
        if beyond:
            self.addresses[beyond] = "198.18.8.2"
        self._stack = contextlib.ExitStack()

    def namespace(self, machine: str) -> str:
        return f"{self._prefix}-{machine}"

    def on(self, machine: str) -> tuple[str, ...]:
        """Return the command prefix that runs a program on a simulated host."""
        return "nsenter", f"--net=/run/netns/{self.namespace(machine)}", f"--mount={self._mounts}/{machine}"

    def _own_run(self, machine: str) -> None:
        """Create a persistent mount namespace with an empty ``/run`` for a host."""
        file = self._mounts / machine
        file.touch()
        run("unshare", f"--mount={file}", "--propagation=private", "mount", "-t", "tmpfs", "run", "/run")
        self._stack.callback(run, "umount", str(file))

    def hide(self) -> None:
        """Put the far network behind NAT, and drop new inbound connections to it."""
        lines = "*nat\n-A POSTROUTING -o lan -s 198.18.8.0/24 -j MASQUERADE\nCOMMIT\n"
        lines += "*filter\n-A FORWARD -d 198.18.8.0/24 -m conntrack --ctstate NEW -j DROP\nCOMMIT\n"
        with inside(self.namespace("switch")):
            subprocess.run(["iptables-restore"], input=lines, check=True, text=True, timeout=90)

    @contextlib.contextmanager
    def overheard(self, machine: str) -> Iterator[list[bytes]]:
        """Capture all packets on a host's switch port while the block runs."""
        found: list[bytes] = []
        with inside(self.namespace("switch")):
            wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3))  # ETH_P_ALL
        with wire:
            wire.bind((f"port{list(self.addresses).index(machine)}", 3))
            wire.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 24)
            yield found
            wire.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                while True:
                    found.append(wire.recv(1 << 16))

    def __enter__(self) -> Lan:
        switch = self.namespace("switch")
        try:
            self._mounts = Path(self._stack.enter_context(tempfile.TemporaryDirectory(prefix="lan-")))
            # The kernel keeps a mount namespace only below a mount that nobody else shares.
            run("mount", "--bind", str(self._mounts), str(self._mounts))
            self._stack.callback(run, "umount", str(self._mounts))
            run("mount", "--make-private", str(self._mounts))
            for name in (switch, *map(self.namespace, self.addresses)):
                run("ip", "netns", "add", name)
                self._stack.callback(run, "ip", "netns", "del", name)
                run("ip", "-n", name, "link", "set", "lo", "up")
            run("ip", "-n", switch, "link", "add", "lan", "type", "bridge")
            run("ip", "-n", switch, "link", "set", "lan", "up")
            run("ip", "-n", switch, "addr", "add", "198.18.7.254/24", "dev", "lan")
            with inside(switch):
                sysctl("net/ipv4/ip_forward", "1")
            for number, (machine, address) in enumerate(self.addresses.items()):
                self._own_run(machine)
                name, port = self.namespace(machine), f"port{number}"
                run("ip", "-n", switch, "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", name)
                if machine == self._beyond:
                    run("ip", "-n", switch, "addr", "add", "198.18.8.254/24", "dev", port)
                    run("ip", "-n", switch, "link", "set", port, "up")
                else:
                    run("ip", "-n", switch, "link", "set", port, "master", "lan", "up")
                run("ip", "-n", name, "addr", "add", f"{address}/24", "dev", "eth0")
                run("ip", "-n", name, "link", "set", "eth0", "up")
                router = f"{address.rpartition('.')[0]}.254"
                run("ip", "-n", name, "route", "add", "default", "via", router)
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, *exc: object) -> None:
        self._stack.close()
