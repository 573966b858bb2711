"""Starts and stops a program under test: for the pytest plugin, ``mk8s operator check`` and ``explore_crashes``.

A helper process holds the program's namespaces, starts it, and creates sockets in them for its parent. When the parent
goes, in whatever way, the helper kills the program.

    python -m minik8s.cluster.host.sandbox DESCRIPTOR [ROOT [network]]

The helper either enters a node, as ``mk8s node shell`` does, or has a network and a root directory of its own, so that
copies of a program can use the same ports and paths. That root is a plain directory of symbolic links into the
machine's, which is mounted below it in the new namespace only. So files can be added at any path and at any time,
without touching the machine.
"""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.host import mountns
from minik8s.cluster.host.incluster import InCluster
from minik8s.util.host import system
from minik8s.util.linux import syscalls
from minik8s.util.linux.rtnetlink import Rtnetlink

_MACHINE = ".machine"
_LOOPBACK_INDEX = 1
_MAX_MESSAGE = 1 << 20


class IsolationUnavailable(ClusterError):
    """This machine does not let the user create namespaces."""


class Root:
    """The program's root directory. Paths are absolute, as the program sees them."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        self._link_entries(Path("/"))
        (folder / _MACHINE).mkdir()

    def directory(self, path: Path) -> Path:
        """Make a directory private to the program, keeping the machine's entries in it. Return where it is stored."""
        for parent in reversed(path.parents):  # a link on the way, such as /var/run, must resolve in the new root
            self._make_private(parent.resolve())
        return self._make_private(path.resolve())

    def write(self, path: Path, content: bytes | None) -> None:
        """Replace a file that only the program sees. None removes it."""
        target = self.directory(path.parent) / path.name
        if content is None:
            target.unlink(missing_ok=True)
        elif target.is_symlink() or not target.exists() or target.read_bytes() != content:
            partial = self.folder / ".partial"
            partial.write_bytes(content)
            partial.replace(target)

    def _make_private(self, real: Path) -> Path:
        for path in [*reversed(real.parents), real]:
            stored = self._stored(path)
            if stored.is_symlink():
                stored.unlink()
            if not stored.exists():
                stored.mkdir()
                self._link_entries(path)
        return self._stored(real)

    def _stored(self, path: Path) -> Path:
        return self.folder / path.relative_to("/")

    def _link_entries(self, directory: Path) -> None:
        with (
            contextlib.suppress(FileNotFoundError, PermissionError, NotADirectoryError),
            os.scandir(directory) as entries,
        ):
            for entry in entries:
                with contextlib.suppress(FileNotFoundError):  # removed meanwhile
                    target = os.readlink(entry.path) if entry.is_symlink() else f"/{_MACHINE}{entry.path}"
                    self._stored(Path(entry.path)).symlink_to(target)


class Sandbox:
    """The parent's side of the helper. Without a ``root`` the program shares the machine's files and network.

    It starts in ``directory``, by default in ours.

    Raises IsolationUnavailable. The methods block, but only the constructor for longer than a moment.
    """

    def __init__(
        self,
        environment: Mapping[str, str],
        root: Root | None = None,
        *,
        own_network: bool = False,
        directory: str | None = None,
    ) -> None:
        self._lock = threading.Lock()
        self._channel, helper_end = socket.socketpair()
        command = [sys.executable, "-P", "-m", __name__, str(helper_end.fileno())]
        command += [str(root.folder)] if root else []
        command += ["network"] if own_network else []
        with helper_end:
            self._helper = subprocess.Popen(
                command,
                env=environment,
                cwd=directory,
                stdin=subprocess.DEVNULL,
                pass_fds=[helper_end.fileno()],
                start_new_session=True,
            )
        if problem := self._request("problem")[0]:
            self.close()
            raise IsolationUnavailable(problem)

    def enter(
        self, namespaces: Mapping[str, str], node: str, config: InCluster, inherited: dict[str, str]
    ) -> dict[str, str]:
        """Give the program a node's network and the cluster's configuration, and return its environment."""
        reply = self._request("enter", namespaces, node, asdict(config), inherited)[0]
        if isinstance(reply, str):
            raise ClusterError(reply)
        return dict(reply)

    def socket(self) -> socket.socket:
        """Return a new TCP socket in the program's network."""
        return socket.socket(fileno=self._request("socket")[1][0])

    def start(self, command: Sequence[str], environment: Mapping[str, str], output: Path) -> int:
        """Start the program in a process group of its own, appending its output to a file. Return its pid."""
        reply = self._request("start", list(command), dict(environment), str(output))[0]
        if isinstance(reply, str):
            raise ClusterError(f"cannot start {command[0]}: {reply}")
        return int(reply)

    def poll(self) -> int | None:
        """Return the program's exit code; None while it runs."""
        return self._request("poll")[0]

    def kill(self, grace_period: float = 0.0) -> int | None:
        """Kill the program's process group, and return the program's exit code; None if there is no program.

        With a ``grace_period``, the group gets SIGTERM first, and the program has that many seconds to end.
        """
        return self._request("kill", grace_period)[0]

    def close(self) -> None:
        self._channel.close()
        self._helper.wait()

    def _request(self, *request: object) -> tuple[Any, list[int]]:
        with self._lock, contextlib.suppress(ConnectionError):
            self._channel.sendall(_encode(request))
            reply, descriptors, _, _ = socket.recv_fds(self._channel, _MAX_MESSAGE, 1)
            for descriptor in descriptors:
                os.set_inheritable(descriptor, False)
            while reply and not reply.endswith(b"\n") and (rest := self._channel.recv(_MAX_MESSAGE)):
                reply += rest
            if reply:
                return json.loads(reply), descriptors
        raise ClusterError("the helper process that runs the program has ended")


def _encode(message: object) -> bytes:
    """Return a message as a line of JSON. The channel is a stream, because macOS has no Unix sockets with packets."""
    return json.dumps(message).encode() + b"\n"


# -- the helper --


def _isolate(root: str, own_network: bool) -> None:
    """Move this process into new namespaces and into ``root``."""
    folder = os.getcwd()
    mountns.isolate(own_network=own_network)
    syscalls.mount("/", f"{root}/{_MACHINE}", flags=syscalls.MS_BIND | syscalls.MS_REC)
    if own_network:
        with Rtnetlink() as netlink:
            netlink.set_up(_LOOPBACK_INDEX)
        with contextlib.suppress(OSError):  # only a webhook server on port 443 needs it
            Path("/proc/sys/net/ipv4/ip_unprivileged_port_start").write_text("0")
    os.chroot(root)
    os.chdir(folder)


class _Helper:
    """The helper's side: starts and kills the program, and creates sockets, as the parent requests."""

    def __init__(self) -> None:
        self._process: subprocess.Popen[bytes] | None = None

    def enter(
        self, namespaces: dict[str, str], node: str, config: dict[str, Any], inherited: dict[str, str]
    ) -> dict[str, str] | str:
        from minik8s.cluster.host import nsenter  # noqa: PLC0415

        try:
            return nsenter.enter(namespaces, node, InCluster(**config), inherited)
        except ClusterError as error:
            return str(error)

    def start(self, command: list[str], environment: dict[str, str], output: str) -> int | str:
        try:
            with open(output, "ab") as file:
                self._process = subprocess.Popen(
                    command, env=environment, stdout=file, stderr=file, start_new_session=True
                )
        except OSError as error:
            return str(error.strerror).lower()
        return self._process.pid

    def poll(self) -> int | None:
        return self._process.poll() if self._process else None

    def kill(self, grace_period: float = 0.0) -> int | None:
        if self._process is None:
            return None
        if grace_period:
            _signal_group(self._process, signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(grace_period)
        _signal_group(self._process, signal.SIGKILL)
        code = self._process.wait()
        self._process = None
        return code

    def serve(self, channel: socket.socket, problem: str) -> None:
        for message in channel.makefile("rb"):
            verb, *arguments = json.loads(message)
            if verb == "socket":
                with socket.socket() as new_socket:
                    socket.send_fds(channel, [_encode(None)], [new_socket.fileno()])
            else:
                reply = problem if verb == "problem" else getattr(self, verb)(*arguments)
                channel.sendall(_encode(reply))


def _signal_group(process: subprocess.Popen[bytes], number: int) -> None:
    try:
        os.killpg(process.pid, number)
    except ProcessLookupError, PermissionError:  # macOS refuses to signal a group of zombies
        if process.poll() is None:
            raise


def main(descriptor: str, root: str = "", network: str = "") -> None:
    """Run the helper: enter the namespaces, serve the parent until it goes, and then kill the program."""
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(1))
    problem = ""
    try:
        if root and not system.LINUX:
            problem = "only Linux has namespaces"
        elif root:
            _isolate(root, bool(network))
    except OSError as error:
        problem = f"cannot create namespaces ({str(error.strerror).lower()}; mk8s doctor suggests a fix)"
    helper = _Helper()
    try:
        with contextlib.suppress(ConnectionError), socket.socket(fileno=int(descriptor)) as channel:
            helper.serve(channel, problem)
    finally:
        helper.kill()


if __name__ == "__main__":
    main(*sys.argv[1:])
