"""The monitor (shim): one small process per container, which outlives the kubelet.

It starts the container as its child, holds its stdio, writes its log, serves attach and exec, and reaps it. It then
writes the exit status to the file ``exit`` in the container's directory, fsyncs it before notifying anyone, and
exits. The kubelet that started it is already connected; a restarted kubelet connects to ``shim.sock`` in that
directory.

A request is ``{"id", "op", ...}``, and its response is ``{"id", ...}`` or ``{"id", "error"}``. The operations:

    state   returns "pid" and "started_at"
    signal  sends signal "number" to the main process; with "all", also SIGKILLs the container's other processes
    exec    starts "spec", with three stdio descriptors unless it has a TTY; returns "exec" (its number), "pid"
            and, with a TTY, the master descriptor
    kill    SIGKILLs the exec process numbered "exec"
    reopen_log  opens the log's path again, after a rotation
    attach  takes pipe write ends for stdout and stderr (one with a TTY); returns the TTY's master or, with
            "stdin", the write end of the container's stdin. A slow reader holds the container up

Every connection receives the events ``{"event": "started", "pid", "started_at"}``, ``{"event": "failed", "error"}``
and ``{"event": "exit", "code", "oom", "finished_at"}``. Only the connection that started an exec receives its
``{"event": "exec-exit", "exec", "code"}``. A ``{"event": "note", "text"}`` tells every connection of a fault that the
container outlives, such as lost output. "started" also has an "error", which is empty unless the kernel has refused the
container's program.
"""

# There is one monitor for each container, so it saves memory with the C modules behind os, signal and socket.
import _signal  # type: ignore[import-not-found]
import _socket
import posix
import select
import time

from . import handshake, landlock, launch, processes, subids, syscalls, wire
from .execs import Execs
from .log import LogFile

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

    from .specs import ContainerSpec, ExecSpec

_ESRCH = 3
_ENOSPC = 28
_ENOSYS = 38
_CHUNK = 65536
_RESERVED = 4096  # bytes reserved for each state file: one page or block
_MAX_BACKLOG_AFTER_EXIT = 4 << 20  # more than a pipe holds; a child that outlives the container may write without end
_LAUNCH_SECONDS = 120.0  # upstream's --runtime-request-timeout: a neighbour in the pod might keep the start from ending
_DRAIN_SECONDS = 2.0  # for output that outlives the main process: a child that left the container's control


class _AttachedClient:
    """An attached client's output pipe, with the bytes not yet written to it."""

    def __init__(self, stream: str, fd: int) -> None:
        self.stream = stream
        self.fd = fd
        self.backlog = b""


class Monitor:
    """The poll loop of one container's monitor. ``control`` is the connection to the kubelet that started it."""

    def __init__(self, spec: ContainerSpec, control: _socket.socket) -> None:
        self.spec = spec
        self.directory = spec["directory"]
        self.poll = select.poll()
        self.handlers: dict[int, Callable[[int], None]] = {}
        self.clients: dict[int, _socket.socket] = {}
        self.listener: Any = None
        self.log = LogFile(spec["log"], spec["log_max_size"], spec["log_max_files"])
        self.log_failed = False
        self.single_user = launch.is_single_user(spec)
        self.output_tail = b""  # with single_user: the end of the output, for a message that is written in pieces
        self.failed_change = b""  # with single_user: the line that reports a failed chown or setuid
        self.is_root = True
        self.exec_error = ""
        self.pid = 0
        self.mount_namespace = -1  # held where only that tells the container's processes from the pod's others
        self.started_at = 0
        self.stdin = -1
        self.master = -1
        self.outputs: dict[int, str] = {}
        self.attached: list[_AttachedClient] = []
        self.execs = Execs(self._watch, self._unwatch, self._send)
        self.exit: dict[str, Any] | None = None
        self._add_client(control)

    # The loop

    def run(self) -> None:
        self._listen()
        self._watch_children()
        if not self._start():
            return
        deadline = 0.0
        while True:
            timeout = -1 if self.exit is None else max(0, int((deadline - time.monotonic()) * 1000))
            for fd, event in self.poll.poll(timeout):
                handler = self.handlers.get(fd)
                if handler is not None:
                    handler(event)
            self._apply_back_pressure()
            if self.exit is not None:
                deadline = deadline or time.monotonic() + _DRAIN_SECONDS
                if not self.outputs or time.monotonic() >= deadline:
                    break
        self._finish()

    def _watch(self, fd: int, events: int, handler: Callable[[int], None]) -> None:
        self.handlers[fd] = handler
        self.poll.register(fd, events)

    def _unwatch(self, fd: int) -> None:
        if self.handlers.pop(fd, None) is not None:
            self.poll.unregister(fd)

    def _listen(self) -> None:
        self.listener = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET | _socket.SOCK_CLOEXEC)
        # Through the directory's descriptor: the path itself may exceed the 107 bytes of a socket address.
        directory = posix.open(self.directory, posix.O_RDONLY | posix.O_DIRECTORY | posix.O_CLOEXEC)
        self.listener.bind(f"/proc/self/fd/{directory}/shim.sock")
        posix.close(directory)
        self.listener.listen(8)
        self._watch(self.listener.fileno(), select.POLLIN, lambda _event: self._accept())

    def _accept(self) -> None:
        fd, _address = self.listener._accept()  # noqa: SLF001
        posix.set_inheritable(fd, False)
        client = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET, 0, fd)
        self._add_client(client)

    def _add_client(self, client: _socket.socket) -> None:
        client.setblocking(False)
        self.clients[client.fileno()] = client
        self._watch(client.fileno(), select.POLLIN, lambda _event: self._serve(client))

    def _drop_client(self, client: _socket.socket) -> None:
        fd = client.fileno()
        if self.clients.pop(fd, None) is not None:
            self._unwatch(fd)
            client.close()

    def _send(self, client: _socket.socket, message: dict[str, Any], fds: tuple[int, ...] = ()) -> None:
        if client.fileno() not in self.clients:
            return
        try:
            wire.send(client, message, fds)
        except OSError:  # it disconnected or stopped reading; it can reconnect and query the state
            self._drop_client(client)

    def _broadcast(self, message: dict[str, Any]) -> None:
        for client in list(self.clients.values()):
            self._send(client, message)

    # The container's start

    def _start(self) -> bool:
        for name in ("started", "exit"):
            reserve(self.directory, name)
        monitor_end, container_end = handshake.pair()
        stdio = self._stdio()
        pid = posix.fork()
        if pid == 0:
            launch.container(self.spec, container_end, stdio)
        container_end.close()
        if not self.spec["tty"]:
            for fd in stdio:
                posix.close(fd)
        error = self._await_launch(monitor_end)
        monitor_end.close()
        if not error and not self.pid:
            error = "the first process of the container ended before its main process existed"
        if error:
            if self.pid:
                posix.kill(self.pid, _signal.SIGKILL)
            processes.reap_all()
            if self._oom_killed():
                error = "container init was OOM-killed (memory limit too low?)"
            self._record_exit(launch.EXIT_LAUNCH_FAILED, error)
            self._broadcast({"event": "failed", "error": error})
            return False
        self._hold_mount_namespace()  # not earlier: until its exec, the process cannot be examined
        self.started_at = time.time_ns()
        started = f"{self.pid} {processes.start_time(self.pid)} {self.started_at}\n"
        write_durably(self.directory, "started", started.encode())
        if self.master >= 0:
            self._add_output(self.master, "stdout")
        self._broadcast({"event": "started", "pid": self.pid, "started_at": self.started_at, "error": self.exec_error})
        return True

    def _stdio(self) -> tuple[int, int, int]:
        """Create the container's stdio descriptors and watch our ends. With a TTY the container opens its own."""
        if self.spec["tty"]:
            return 0, 0, 0
        if self.spec["stdin"]:
            stdin, self.stdin = posix.pipe2(posix.O_CLOEXEC)
        else:
            stdin = posix.open("/dev/null", posix.O_RDONLY | posix.O_CLOEXEC)
        stdout_read, stdout = posix.pipe2(posix.O_CLOEXEC)
        stderr_read, stderr = posix.pipe2(posix.O_CLOEXEC)
        self._add_output(stdout_read, "stdout")
        self._add_output(stderr_read, "stderr")
        return stdin, stdout, stderr

    def _await_launch(self, handshake_socket: _socket.socket) -> str:
        """Wait until the container has started; return an error message, or "" on success."""
        handshake_socket.settimeout(_LAUNCH_SECONDS)
        while True:
            try:
                report = handshake.receive(handshake_socket)
            except TimeoutError:
                return f"it did not start within {_LAUNCH_SECONDS:g} s"
            if report is None or report.error:
                return "" if report is None else report.error
            self.pid = self.pid or report.pid
            self.exec_error = self.exec_error or report.exec_error
            if report.master >= 0 and self.master < 0:
                self.master = report.master
            if report.user and "ids" not in self.spec:
                uid, gid, *groups = map(int, report.user.split())
                self.spec["ids"] = (uid, gid, groups)
                self.is_root = uid == 0
                self._record_user(report.user)
            if report.note:
                self._note(report.note)

    def _adopters(self) -> list[int]:
        """Return the processes that may get the container's orphans in our place, because it shares their PIDs."""
        spec = self.spec
        return [pid for pid in (spec["sandbox"] if "pid" in spec["join"] else 0, spec["target"]) if pid]

    def _hold_mount_namespace(self) -> None:
        if self.spec["mode"] == "plain" or self.spec["cgroups"] or not self._adopters():
            return
        try:
            self.mount_namespace = posix.open(f"/proc/{self.pid}/ns/mnt", posix.O_RDONLY | posix.O_CLOEXEC)
        except OSError:  # it has exited already
            pass

    def _record_user(self, user: str) -> None:
        """Write the file ``user``, unless it exists. It is only displayed, so it is neither reserved nor synced."""
        try:
            with open(f"{self.directory}/user", "xb") as file:
                file.write(f"{user}\n".encode())
        except OSError as error:
            self._note(f"a container's user is not reported: {error.strerror}")

    def _note(self, text: str) -> None:
        self._broadcast({"event": "note", "text": text})

    # Its output

    def _add_output(self, fd: int, stream: str) -> None:
        posix.set_blocking(fd, False)
        self.outputs[fd] = stream
        self._watch_output(fd)

    def _watch_output(self, fd: int) -> None:
        self._watch(fd, select.POLLIN, lambda _event: self._read(fd))

    def _apply_back_pressure(self) -> None:
        """Read an output only while its attached clients keep up, so that a slow one blocks the container, as with
        containerd. After the exit the rest is read anyway: the log and the exit status must not wait for a client.
        """
        limit = 0 if self.exit is None else _MAX_BACKLOG_AFTER_EXIT
        blocked = {reader.stream for reader in self.attached if len(reader.backlog) > limit}
        for fd, stream in self.outputs.items():
            if stream in blocked:
                self._unwatch(fd)
            elif fd not in self.handlers:
                self._watch_output(fd)

    def _read(self, fd: int) -> None:
        stream = self.outputs[fd]
        try:
            data = posix.read(fd, _CHUNK)
        except BlockingIOError:
            return
        except OSError:  # EIO: the last slave of the terminal was closed
            data = b""
        self._log(stream, data)
        if self.single_user and not self.failed_change:
            self.output_tail = self.output_tail[-256:] + data
            self.failed_change = subids.failure(self.output_tail)
        if not data:
            self._unwatch(fd)
            del self.outputs[fd]
            if fd != self.master:
                posix.close(fd)
        for reader in [r for r in self.attached if r.stream == stream]:
            self._write_to_attached(reader, data)

    def _log(self, stream: str, data: bytes) -> None:
        """Write output to the container's log. On a full disk, lines are dropped and that is reported once."""
        try:
            if data:
                self.log.write(stream, data)
            else:
                self.log.finish(stream)
            self.log_failed = False
        except OSError as error:
            if not self.log_failed:
                self._note(f"{self.spec['log']}: {error.strerror}: output is lost")
            self.log_failed = True

    def _write_to_attached(self, reader: _AttachedClient, data: bytes) -> None:
        """Write as much as the client's pipe takes, and close the pipe after the last of its stream."""
        reader.backlog += data
        try:
            while reader.backlog:
                reader.backlog = reader.backlog[posix.write(reader.fd, reader.backlog) :]
        except BlockingIOError:
            if reader.fd not in self.handlers:
                self._watch(reader.fd, select.POLLOUT, lambda _event: self._write_to_attached(reader, b""))
            return
        except OSError:  # its reader closed the other end
            self._detach(reader)
            return
        self._unwatch(reader.fd)
        if reader.stream not in self.outputs.values():
            self._detach(reader)

    def _detach(self, reader: _AttachedClient) -> None:
        if reader in self.attached:
            self.attached.remove(reader)
            self._unwatch(reader.fd)
            posix.close(reader.fd)

    # Requests

    def _serve(self, client: _socket.socket) -> None:
        try:
            packet = wire.receive(client)
        except BlockingIOError:
            return
        except OSError:
            packet = None
        if packet is None:
            self._drop_client(client)
            return
        message, fds = packet
        operation = getattr(self, "_op_" + message["op"], None)
        try:
            if operation is None:
                raise OSError(_ENOSYS, f"this container's shim does not know {message['op']!r}")
            operation(client, message, fds)
        except OSError as error:
            self._send(client, {"id": message["id"], "error": error.strerror or str(error)})
        finally:
            for fd in fds:
                posix.close(fd)

    def _op_state(self, client: _socket.socket, message: dict[str, Any], fds: list[int]) -> None:
        self._send(client, {"id": message["id"], "pid": self.pid, "started_at": self.started_at})

    def _op_signal(self, client: _socket.socket, message: dict[str, Any], fds: list[int]) -> None:
        if self.exit is None:
            posix.kill(self.pid, message["number"])
            if message.get("all"):
                self._kill_remaining_processes()
        self._send(client, {"id": message["id"]})

    def _op_reopen_log(self, client: _socket.socket, message: dict[str, Any], fds: list[int]) -> None:
        self.log.reopen()
        self._send(client, {"id": message["id"]})

    def _op_attach(self, client: _socket.socket, message: dict[str, Any], fds: list[int]) -> None:
        streams = ("stdout",) if self.master >= 0 else ("stdout", "stderr")
        for stream, fd in zip(streams, list(fds), strict=False):
            fds.remove(fd)
            posix.set_blocking(fd, False)
            self.attached.append(_AttachedClient(stream, fd))
        reply_fds: tuple[int, ...] = ()
        if self.master >= 0:
            reply_fds = (self.master,)
        elif message["stdin"] and self.stdin >= 0:
            reply_fds = (self.stdin,)
        self._send(client, {"id": message["id"]}, reply_fds)
        if reply_fds and self.spec["stdin_once"] and message["stdin"] and self.stdin >= 0:
            # stdinOnce: the first attach brings the only input there will be; its end is the input's end.
            posix.close(self.stdin)
            self.stdin = -1

    def _op_exec(self, client: _socket.socket, message: dict[str, Any], fds: list[int]) -> None:
        if self.exit is not None:
            raise OSError(_ESRCH, "the container has ended")
        overrides: ExecSpec = message["spec"]
        self.execs.start(client, message["id"], {**self.spec, **overrides}, self.pid, fds)

    def _op_kill(self, client: _socket.socket, message: dict[str, Any], fds: list[int]) -> None:
        self.execs.kill(message["exec"])
        self._send(client, {"id": message["id"]})

    # Process exits

    def _watch_children(self) -> None:
        syscalls.prctl(syscalls.PR_SET_CHILD_SUBREAPER, 1)
        wakeup_read, wakeup_write = posix.pipe2(posix.O_CLOEXEC | posix.O_NONBLOCK)
        _signal.signal(_signal.SIGCHLD, lambda _number, _frame: None)
        _signal.set_wakeup_fd(wakeup_write, warn_on_full_buffer=False)
        self._watch(wakeup_read, select.POLLIN, lambda _event: self._reap(wakeup_read))

    def _reap(self, wakeup_read: int) -> None:
        posix.read(wakeup_read, 4096)
        while True:
            try:
                exited = posix.waitid(posix.P_ALL, 0, posix.WEXITED | posix.WNOHANG | posix.WNOWAIT)
            except ChildProcessError:
                return
            if exited is None:
                return
            self.execs.listen()  # its messages have all arrived, and its pid cannot be reused yet
            _pid, status = posix.waitpid(exited.si_pid, 0)
            code = posix.waitstatus_to_exitcode(status)
            self._on_process_exit(exited.si_pid, code if code >= 0 else 128 - code)

    def _on_process_exit(self, pid: int, code: int) -> None:
        if pid == self.pid:
            self.exit = {"event": "exit", "code": code, "oom": False, "finished_at": time.time_ns()}
            self._kill_remaining_processes()
        else:
            self.execs.reaped(pid, code)

    def _kill_remaining_processes(self) -> None:
        """SIGKILL the processes that remain in the container besides its main process.

        If the container has its own PID namespace, the kernel kills the processes in it, and this only catches an
        exec that is still entering.
        """
        if self.spec["cgroups"] or not self.spec["new_pid"]:
            processes.kill_all(self.spec["cgroups"])
        if self.mount_namespace >= 0:
            processes.kill_adopted(self._adopters(), self.mount_namespace)
            posix.close(self.mount_namespace)

    def _finish(self) -> None:
        assert self.exit is not None
        for stream in list(self.outputs.values()):
            self._log(stream, b"")
        self.exit["oom"] = self._oom_killed()
        failed = self.exit["code"] and self.failed_change
        message = subids.message(self.spec, self.failed_change, is_root=self.is_root) if failed else ""
        self._record_exit(self.exit["code"], message, oom=self.exit["oom"], finished_at=self.exit["finished_at"])
        self.execs.finish()
        self._broadcast(self.exit)
        for client in list(self.clients.values()):
            self._drop_client(client)  # the kubelet now reads its attach pipes to their end, however slow its clients
        self.listener.close()
        for reader in list(self.attached):
            posix.set_blocking(reader.fd, True)
            self._write_to_attached(reader, b"")

    def _record_exit(self, code: int, message: str, *, oom: bool = False, finished_at: int = 0) -> None:
        text = f"{code} {int(oom)} {finished_at or time.time_ns()}\n{message}"
        write_durably(self.directory, "exit", text.encode())
        try:
            posix.unlink(self.directory + "/shim.sock")
        except FileNotFoundError:
            pass

    def _oom_killed(self) -> bool:
        for directory in self.spec["cgroups"]:
            for name in ("/memory.oom_control", "/memory.events"):
                for line in processes.lines(directory + name):
                    if line.startswith("oom_kill ") and int(line.split()[1]) > 0:
                        return True
        return False


def reserve(directory: str, name: str) -> None:
    """Preallocate the state file ``name``, so that :func:`write_durably` succeeds even if the disk is full by then."""
    fd = posix.open(f"{directory}/{name}.new", posix.O_WRONLY | posix.O_CREAT | posix.O_CLOEXEC, 0o600)
    try:
        if posix.write(fd, bytes(_RESERVED)) < _RESERVED:
            raise OSError(_ENOSPC, posix.strerror(_ENOSPC))
    finally:
        posix.close(fd)


def write_durably(directory: str, name: str, data: bytes) -> None:
    """Write a file atomically and durably, into the space set aside by :func:`reserve`."""
    path = f"{directory}/{name}"
    data = data[:_RESERVED]
    fd = posix.open(path + ".new", posix.O_WRONLY | posix.O_CREAT | posix.O_CLOEXEC, 0o600)
    try:
        posix.write(fd, data)
        posix.ftruncate(fd, len(data))
        posix.fsync(fd)
    finally:
        posix.close(fd)
    posix.rename(path + ".new", path)


def main(spec: ContainerSpec, control: _socket.socket) -> NoReturn:
    """Run a monitor in a fresh fork of the spawner; never returns."""
    code = 0
    try:
        posix.setsid()
        syscalls.prctl(syscalls.PR_SET_NAME, syscalls.name_argument("mk8s-shim"))
        null = posix.open("/dev/null", posix.O_RDWR | posix.O_CLOEXEC)
        for fd in (0, 1, 2):
            posix.dup2(null, fd)
        if spec["confine_signals"]:  # here, so that an exec or a hook can still signal the container
            landlock.confine_signals()
        Monitor(spec, control).run()
    except BaseException as error:
        code = 1
        _send_crash_report(control, error)
        _write_crash_report(spec["directory"], error)
    finally:
        posix._exit(code)


def _send_crash_report(control: _socket.socket, error: BaseException) -> None:
    """Report a monitor crash to the waiting kubelet over the control socket, which works even on a full disk."""
    text = error.strerror if isinstance(error, OSError) and error.strerror else f"{type(error).__name__}: {error}"
    try:
        wire.send(control, {"event": "failed", "error": text})
    except OSError:
        pass


def _write_crash_report(directory: str, error: BaseException) -> None:
    """Write the traceback to ``shim.crash``, which the kubelet reads when it finds the monitor dead."""
    text = f"{type(error).__name__}: {error}"
    trace = error.__traceback__
    while trace is not None:
        text += f"\n  {trace.tb_frame.f_code.co_filename}:{trace.tb_lineno}"
        trace = trace.tb_next
    with open(directory + "/shim.crash", "w", encoding="utf-8") as file:
        file.write(text + "\n")
