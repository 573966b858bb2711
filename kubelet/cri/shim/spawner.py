"""The spawner process, which forks container monitors and pause processes on the kubelet's request.

Their code is preloaded here, so each starts in a millisecond and shares the spawner's memory.

The kubelet starts it (:mod:`kubelet.cri.native.spawning`) with one end of a ``SEQPACKET`` socket pair, and it exits
when the other end closes. Its children keep running, reparented to init, so the kubelet can replace the spawner at
any time.
"""

import _signal  # type: ignore[import-not-found]
import _socket
import posix

from . import monitor, pause, programs, syscalls, wire

_OPEN_FILES = 1 << 20  # the kernel's default fs.nr_open, and what Docker's containers get


def main(fd: int) -> None:
    """Serve fork requests from the socket ``fd`` until it closes."""
    # Containers must not depend on how the cluster was started: its session, umask, limits or stray descriptors.
    if posix.getsid(0) != posix.getpid():  # not by posix_spawn(setsid=), which conda's and uv's Pythons lack
        posix.setsid()
    posix.umask(0o022)
    syscalls.raise_open_file_limit(_OPEN_FILES)
    syscalls.close_range(fd + 1, _OPEN_FILES)
    control = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET, 0, fd)
    posix.set_inheritable(fd, False)
    syscalls.prctl(syscalls.PR_SET_NAME, syscalls.name_argument("mk8s-spawner"))
    _signal.signal(_signal.SIGCHLD, _signal.SIG_IGN)  # children are reaped by the kernel
    _signal.signal(_signal.SIGINT, _signal.SIG_IGN)  # a terminal's ^C is for the kubelet, which then closes us
    while True:
        packet = wire.receive(control)
        if packet is None:
            return
        message, fds = packet
        if message["op"] == "monitor":
            programs.add_ownerless_namespace(message["spec"])
        pid = posix.fork()
        if pid == 0:
            control.close()
            peer = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET, 0, fds[0])
            wire.send(peer, {"born": True})  # on EOF instead, the kubelet retries with a new spawner
            if message["op"] == "pause":
                pause.main(message["spec"], peer)
            monitor.main(message["spec"], peer)
        for passed in fds:
            posix.close(passed)
