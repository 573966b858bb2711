"""The launch protocol from a process that enters a container to its monitor, over a close-on-exec socket.

Once inside, the process could be hijacked by a pod with ptrace, so its messages are untrusted. The sender's pid
comes from the kernel (``SCM_CREDENTIALS``), texts are truncated and only displayed, the only descriptor accepted is
a PTY master, and nothing is unmarshalled.
"""

import _socket
import fcntl
import posix
import struct

_BORN = b"b"
_NOTE = b"n"
_ERROR = b"e"
_EXEC_ERROR = b"x"
_TERMINAL = b"t"
_USER = b"u"
MAX_TEXT = 4096
_TIOCGPTN = 0x80045430
_CREDENTIALS = struct.Struct("3i")  # struct ucred: pid, uid, gid


class Message:
    """One handshake message: the container process's pid or user, a note, an error or a PTY master."""

    pid = 0
    user = ""
    note = ""
    error = ""
    exec_error = ""
    master = -1


def pair() -> tuple[_socket.socket, _socket.socket]:
    """Create a handshake socket pair: ``(the monitor's end, the launched process's end)``."""
    monitor_end, child_end = _socket.socketpair(_socket.AF_UNIX, _socket.SOCK_SEQPACKET | _socket.SOCK_CLOEXEC)
    monitor_end.setsockopt(_socket.SOL_SOCKET, _socket.SO_PASSCRED, 1)
    return monitor_end, child_end


def born(sock: _socket.socket) -> None:
    """Announce the calling process as the container's (or exec's) main process. Call before anything else."""
    sock.send(_BORN)


def user(sock: _socket.socket, uid: int, gid: int, groups: list[int]) -> None:
    """Report the container's identity as numbers separated by spaces, unless its groups do not fit in a message."""
    text = " ".join(map(str, (uid, gid, *groups)))
    if len(text) <= MAX_TEXT:
        sock.send(_USER + text.encode())


def note(sock: _socket.socket, text: str) -> None:
    sock.send(_NOTE + text.encode(errors="replace")[:MAX_TEXT])


def error(sock: _socket.socket, text: str) -> None:
    sock.send(_ERROR + text.encode(errors="replace")[:MAX_TEXT])


def exec_error(sock: _socket.socket, text: str) -> None:
    """Report that the container is set up, but the kernel has refused its program."""
    sock.send(_EXEC_ERROR + text.encode(errors="replace")[:MAX_TEXT])


def terminal(sock: _socket.socket, master: int) -> None:
    sock.sendmsg([_TERMINAL], [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, struct.pack("i", master))])


def receive(sock: _socket.socket) -> Message | None:
    """Receive the next message, or None at EOF. Raises ``BlockingIOError`` if the socket would block."""
    space = _socket.CMSG_SPACE(_CREDENTIALS.size) + _socket.CMSG_SPACE(4)
    data, ancillary, _flags, _address = sock.recvmsg(1 + MAX_TEXT, space, _socket.MSG_CMSG_CLOEXEC)
    sender_pid = 0
    fds = []
    for _level, control_type, packed in ancillary:
        if control_type == _socket.SCM_CREDENTIALS:
            sender_pid = _CREDENTIALS.unpack(packed)[0]
        elif control_type == _socket.SCM_RIGHTS:
            fds += [fd for (fd,) in struct.iter_unpack("i", packed[: len(packed) // 4 * 4])]
    message = Message()
    kind = data[:1]
    text = data[1:].decode(errors="replace")
    if kind == _TERMINAL and fds and _is_master(fds[0]):
        message.master = fds.pop(0)
    for fd in fds:
        posix.close(fd)
    if not data:
        return None
    if kind == _BORN and _is_our_child(sender_pid):
        message.pid = sender_pid
    elif kind == _USER:
        message.user = text
    elif kind == _NOTE:
        message.note = text
    elif kind == _EXEC_ERROR:
        message.exec_error = text
    elif kind == _ERROR:
        message.error = text or "failed"
    return message


def _is_master(fd: int) -> bool:
    try:
        fcntl.ioctl(fd, _TIOCGPTN, b"\0\0\0\0")
    except OSError:
        return False
    return True


def _is_our_child(pid: int) -> bool:
    """Return whether ``pid`` is our child, without reaping it. Only a child's pid is safe from reuse."""
    try:
        posix.waitid(posix.P_PID, pid, posix.WEXITED | posix.WNOHANG | posix.WNOWAIT)
    except ChildProcessError:
        return False
    return True
