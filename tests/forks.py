"""Starts ``python -m MODULE`` as a fork of a process that has already imported the module.

Imports take most of the CPU time of a test server or of one ``mk8s`` call. Each worker keeps one fork server for each
module in ``_PRELOADED``. Any other command starts as an ordinary subprocess, and so does every command on a system
where forking without exec is unsafe. Nothing is forked outside pytest, since a benchmark must measure the real start.

A request is one message with the arguments, environment and directory, and four descriptors: the three standard
streams, and a pipe. The server forks a monitor, which forks the program and writes its pid and then its exit code to
that pipe.
"""

import atexit
import contextlib
import functools
import gc
import json
import os
import pkgutil
import runpy
import select
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
from importlib import import_module
from pathlib import Path

from tests import disturbance

_CLI_PACKAGES = ("cmd", "describers", "generators", "kustomize", "printers", "resource", "util")
#: Module -> what its fork server imports besides what ``__main__`` does.
_PRELOADED = {
    "minik8s.apiserver": (),
    "minik8s.cli": ("minik8s.util.formats.reader", "minik8s.apimachinery.patch.strategic_diff"),
    "minik8s.controllers": (),
    "minik8s.etcd_raft": (),
    "minik8s.scheduler": (),
}
#: Variables that act only when an interpreter starts. Each combination of them gets its own fork server.
_STARTUP_PREFIXES = ("PYTHON", "LD_", "LANG", "LC_", "FAKETIME", "COVERAGE", "HOME")
_MAX_REQUEST_BYTES = 1 << 17
_STREAMS = 3
_NUMBER = struct.Struct("i")


class Fork:
    """A forked program, with the part of ``subprocess.Popen``'s interface that tests use."""

    def __init__(self, server, command, streams, env, cwd):
        self.args = command
        self.returncode = None
        self._reports, report_end = os.pipe()
        request = json.dumps([command, env, os.path.abspath(cwd or ".")]).encode()
        try:
            socket.send_fds(server, [request], [*(stream.fileno() for stream in streams), report_end])
        finally:
            os.close(report_end)
        self.pid = self._read_number()

    def _read_number(self):
        data = os.read(self._reports, _NUMBER.size)
        assert data, f"the fork server ended while it ran {self.args}"
        return _NUMBER.unpack(data)[0]

    def _collect(self, timeout):
        if self.returncode is None:
            reports = select.poll()
            reports.register(self._reports, select.POLLIN)
            if reports.poll(None if timeout is None else timeout * 1000):
                self.returncode = self._read_number()
                os.close(self._reports)
        return self.returncode

    def poll(self):
        return self._collect(0)

    def wait(self, timeout=None):
        if self._collect(timeout) is None:
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.returncode

    def send_signal(self, number):
        if self.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self):
        self.send_signal(signal.SIGKILL)


def _unblock_signals():
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


@functools.cache
def _fork_server(module, startup_variables):
    """Start a fork server, which runs until this process exits, and return the socket for requests."""
    ours, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(_STARTUP_PREFIXES)}
    with theirs:
        process = subprocess.Popen(
            [sys.executable, "-m", __name__, module, str(theirs.fileno())],
            cwd=Path(__file__).parents[1],
            env={**inherited, **dict(startup_variables)},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            pass_fds=[theirs.fileno()],
            preexec_fn=_unblock_signals,
        )
    atexit.register(process.wait)
    atexit.register(ours.close)
    atexit.register(ours.shutdown, socket.SHUT_RDWR)  # a fork of this process may hold the socket too
    return ours


def start(command, *, stdout, stderr, env, cwd=None, stdin=None):
    """Start a program with these open files as its streams, and return its ``Fork`` or ``subprocess.Popen``."""
    command = [str(word) for word in command]
    is_preloaded = command[:2] == [sys.executable, "-m"] and command[2] in _PRELOADED
    with open(os.devnull) as nothing:
        stdin = stdin or nothing
        if is_preloaded and sys.platform == "linux" and "PYTEST_VERSION" in os.environ:
            startup_variables = tuple(sorted(item for item in env.items() if item[0].startswith(_STARTUP_PREFIXES)))
            return Fork(_fork_server(command[2], startup_variables), command, (stdin, stdout, stderr), env, cwd)
        return subprocess.Popen(
            command, stdin=stdin, stdout=stdout, stderr=stderr, env=env, cwd=cwd, preexec_fn=_unblock_signals
        )


def run(command, *, env, input="", cwd=None, timeout=None):
    """Like ``subprocess.run`` with captured output, which is text if ``input`` is."""
    mode = "w+" if isinstance(input, str) else "w+b"
    with contextlib.ExitStack() as stack:
        stdin, stdout, stderr = (stack.enter_context(tempfile.TemporaryFile(mode)) for _ in range(_STREAMS))
        stdin.write(input)
        stdin.seek(0)
        process = start(command, stdin=stdin, stdout=stdout, stderr=stderr, env=env, cwd=cwd)
        try:
            process.wait(timeout)
        finally:
            process.kill()
            process.wait()
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(command, process.returncode, stdout.read(), stderr.read())


def _preload(module):
    from minik8s.cluster.processes import zygote

    if module == "minik8s.cli":
        for package in _CLI_PACKAGES:
            for member in pkgutil.iter_modules(import_module(f"{module}.{package}").__path__):
                import_module(f"{module}.{package}.{member.name}")
        import_module("minik8s.apimachinery.schema.definitions").schema_of_kind("apps", "v1", "Deployment")
    elif module != "minik8s.etcd_raft":  # the store imports nothing lazily when it runs by itself
        zygote.preload(module)
    zygote.import_ahead(module)
    for name in _PRELOADED[module]:
        import_module(name)


def _serve(requests):
    """Fork a monitor and a program for each request. Return the request and its streams, but only in the program."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # after Ctrl-C, fixtures still collect exit codes
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps the monitors
    while True:
        request, descriptors, _, _ = socket.recv_fds(requests, _MAX_REQUEST_BYTES, _STREAMS + 1)
        if not request:
            os._exit(0)
        if not os.fork():
            requests.close()
            _monitor(report_end=descriptors.pop())
            return json.loads(request), descriptors
        for descriptor in descriptors:
            os.close(descriptor)


def _monitor(report_end):
    """Fork, and return in the child. Report its pid and its exit code, then exit."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    pid = os.fork()
    if not pid:
        os.close(report_end)
        return
    try:
        os.close(sys.stderr.fileno())  # whoever reads the test run's output must not wait for a program that is left
        os.write(report_end, _NUMBER.pack(pid))
        os.write(report_end, _NUMBER.pack(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])))
    finally:
        os._exit(0)


def _main(module, descriptor):
    gc.disable()
    _preload(module)
    gc.freeze()
    (command, environment, directory), streams = _serve(socket.socket(fileno=int(descriptor)))
    signal.signal(signal.SIGINT, signal.default_int_handler)
    for number, stream in enumerate(streams):
        os.dup2(stream, number)
        os.close(stream)
    os.chdir(directory)
    os.environ.clear()
    os.environ.update(environment)
    time.tzset()
    sys.orig_argv = command
    sys.argv = command[2:]
    if disturbance.SEED_VARIABLE in environment and module != "minik8s.cli":
        disturbance.disturb_this_server(module, environment[disturbance.SEED_VARIABLE])
    gc.enable()
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    _main(*sys.argv[1:])
