"""Forks components from a process that has already imported their shared modules.

A fresh interpreter would spend half a second on the same imports in every component; a fork skips them and shares
their memory. The forking process must have one thread and no event loop.

Once a loaded module's file has changed, a fork would mix old and new code. On macOS, system libraries crash in a
forked process that has not called exec. In both cases the child runs this module in a fresh interpreter:
``python -m minik8s.cluster.processes.zygote NAME ARGUMENTS_AS_JSON``.
"""

import ast
import contextlib
import ctypes
import gc
import importlib
import importlib.util
import os
import runpy
import signal
import socket
import sys
import traceback
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import orjson

from minik8s.apimachinery.release import RELEASE
from minik8s.cluster.planning.parts import API, REST, STORE, Process
from minik8s.cluster.processes.loadedcode import LoadedCode
from minik8s.cluster.processes.terminal import Terminal
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import clock, debugging
from minik8s.util.host import programs, system
from minik8s.util.linux import netns, socketowners

#: The node of a joined machine. Host names may repeat, and two candidates of one identity would both lead.
NODE_VARIABLE = "MK8S_JOINED_NODE"
#: Modules that nearly all components import, ordered so that preloading can pause between any two. None starts a
#: thread. Measure before adding one: every fork copies part of it, used or not. Protobuf costs less when loaded twice.
_COMMON_MODULES = (
    "argparse",
    "shutil",  # argparse imports it late
    "logging",
    "hashlib",
    "random",
    "socket",
    "ssl",
    "asyncio",
    "orjson",
    "uvloop",
    "httptools",
    "email.utils",
    "encodings.idna",
    "uvicorn",
    "uvicorn.protocols.http.httptools_impl",
    "minik8s.componentbase.serving.connection",
    "minik8s.net.http2.connection",
    "minik8s.componentbase.flags",
    "minik8s.componentbase.logs",
    "minik8s.componentbase.process",
    "minik8s.kubeclient.leaderelection",
)
#: Modules that both the API server and its clients import.
_API_MODULES = (
    "uvicorn.lifespan.off",
    "prometheus_client",
    "minik8s.net.x509.reading",  # cryptography: the API server and each kubelet verify client certificates
    "minik8s.apimachinery.resources",
    "minik8s.apimachinery.errors",
    "minik8s.apimachinery.names",
    "minik8s.apimachinery.quantity",
    "minik8s.apimachinery.selectors",
    "minik8s.api.podresources",
    "minik8s.api.resourceclaims",
    "minik8s.api.resourcequota",
)
#: Modules that at least two of the remaining components import.
_CLIENT_MODULES = (
    "minik8s.componentbase.health",
    "minik8s.kubeclient.transport.http2",
    "minik8s.kubeclient.informer",
    "minik8s.kubeclient.controller",
    "minik8s.kubeclient.events",
    "minik8s.kubeclient.failureevents",
    "minik8s.api.tolerations",
    "minik8s.api.volumes",
)
#: Tier -> modules to import before forking a process of that tier.
SHARED: dict[int, tuple[str, ...]] = {
    STORE: _COMMON_MODULES,
    API: _COMMON_MODULES + _API_MODULES,
    REST: _COMMON_MODULES + _API_MODULES + _CLIENT_MODULES,
}
#: These load while the API server starts on another core. With more of them, that server would be ready later.
_IMPORTED_AT_THE_GATE = ("minik8s.kubelet", "minik8s.controllers")
#: arg_start and arg_end, fields 48 and 49 of proc_pid_stat(5), counted from the one after the command's name.
_ARGUMENT_BOUNDS = slice(45, 47)
#: The modules that a fork inherits.
LOADED = LoadedCode()


def preload(module: str) -> None:
    """Import a shared module with the garbage collector off, since it would only scan objects that it cannot free."""
    gc.disable()
    importlib.import_module(module)


def fork(
    process: Process,
    log: Path,
    record: Callable[[int], None],
    gate: int = -1,
    predecessor: int = 0,
    *,
    terminal: Terminal | None = None,
) -> int:
    """Fork a child that runs ``process`` with its output in ``log``, and return its pid.

    - ``record(pid)`` runs first in the child, so that no component lives without a pid file.
    - ``gate`` is the read end of a pipe. The child starts only when the pipe closes.
    - ``predecessor`` is the pid of a process to replace. The child then imports its code first, and ``gate`` is the
      socket on which :mod:`.handover` tells it to start.
    - ``terminal`` takes the place of ``log``, and is the child's input too.
    """
    LOADED.record()
    # Otherwise the child's garbage collector would write to, and so copy, every shared page.
    gc.freeze()
    pid = os.fork()
    if pid:
        return pid
    code = 1
    try:
        code = _run(process, log, record, gate, predecessor, terminal)
    except BaseException:
        traceback.print_exc()
    finally:
        with contextlib.suppress(Exception):
            sys.stdout.flush()
            sys.stderr.flush()
        # Not sys.exit: the frames above belong to the supervisor and must not run in the child.
        os._exit(code)


def detach() -> None:
    """Start a new session and reset the signal handling inherited from the supervisor."""
    os.setsid()
    signal.set_wakeup_fd(-1)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD, signal.SIGHUP):
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def _run(
    process: Process, log: Path, record: Callable[[int], None], gate: int, predecessor: int, terminal: Terminal | None
) -> int:
    detach()
    record(os.getpid())
    _redirect(log)
    if terminal:
        terminal.attach()
    _close_all_but([gate, *(socketowners.kept() if process.module == "minik8s.addons.registry" else ())])
    os.chdir("/")
    if not system.LINUX or LOADED.has_changed():
        if gate >= 0:
            os.set_inheritable(gate, True)
        arguments = orjson.dumps([process, str(log), gate, predecessor]).decode()
        os.execv(sys.executable, [sys.executable, "-P", "-m", __name__, process.name, arguments])
    set_title(process.module, process.name)
    return _run_component(process, log, gate, predecessor)


def _enter_node_network(process: Process) -> None:
    namespace = f"/run/netns/{process.namespace}"
    pulls_from_machine = any(flag.startswith(("--machine-registries=", "--local-registry=")) for flag in process.flags)
    if pulls_from_machine and process.module != "minik8s.kubelet":  # it executes the kubelet
        netns.defer(namespace)
        return
    # The proxy relays the machine's DNS and HTTP proxy, and the cloud provider reads which ports a user may open.
    # The ingress controller asks the machine's resolver for ExternalNames.
    if pulls_from_machine or process.module in ("minik8s.proxy", "minik8s.cloud", "minik8s.addons.ingress"):
        netns.keep_machine_network()
    netns.enter(namespace)


def _run_component(process: Process, log: Path, gate: int, predecessor: int) -> int:
    if process.listens or predecessor:
        from minik8s.cluster.processes import listeners  # noqa: PLC0415 - most processes take over no socket

        listeners.hand_over(process.module, process.listens, predecessor)
    if not process.program:
        debugging.set_up()  # while still in the machine's network, where an editor can reach it
    if process.namespace:
        _enter_node_network(process)
    # Not at the top, where it would load asyncio before the supervisor can answer its first request.
    from minik8s.kubeclient.leaderelection import IDENTITY_VARIABLE  # noqa: PLC0415

    # The supervisor never runs two of one name, so a restarted leader need not wait for its own Lease to expire.
    machine = "_".join(filter(None, (socket.gethostname(), os.environ.get(NODE_VARIABLE))))
    os.environ[IDENTITY_VARIABLE] = f"{machine}_{process.name}_{log.parent.parent.name}"
    if (clock_file := log.parent.parent / "run" / "clock").exists():
        os.environ[clock.VARIABLE] = str(clock_file)
    sys.argv = [process.module, *process.arguments]
    if process.program:
        _bypass_http_proxy(log.parent.parent)
    if process.program and process.name in ("scheduler", "controllers"):
        process = _without_insecure_port(process)
    if predecessor:
        import_ahead(process.module)
        os.write(gate, b".")
        if not os.read(gate, 1):
            return 1  # the supervisor died; the predecessor keeps running
        os.close(gate)
    elif gate >= 0:
        if process.module in _IMPORTED_AT_THE_GATE:
            import_ahead(process.module)
        os.read(gate, 1)
        os.close(gate)
    if not process.module:
        os.execv(process.program, process.command)
    gc.enable()
    return _exit_code(lambda: runpy.run_module(process.module, run_name="__main__", alter_sys=True))


def _without_insecure_port(process: Process) -> Process:
    """Add ``--port=0`` if upstream's binary still has that flag. Old releases serve plain HTTP on all addresses."""
    probe = programs.run([process.program, "--port=0", "--version"])
    return process if probe.code else replace(process, flags=("--port=0", *process.flags))


def _bypass_http_proxy(directory: Path) -> None:
    """Keep a Go program from sending its requests to nodes, pods and Services through the user's HTTP proxy."""
    home = Home.at(directory)
    spec = Spec.load(home) if home.exists() else Spec("")
    chosen = [spec.config.pod_subnet, spec.config.subnet]
    exempt = os.environ.get("NO_PROXY") or os.environ.get("no_proxy")
    ranges = [*chosen, "10.64.0.0/11", spec.service_cidrs, "fd00:10::/32"]
    os.environ["NO_PROXY"] = ",".join(filter(None, [exempt, *ranges, ".svc"]))


def import_ahead(package: str) -> None:
    """Import every module that ``python -m package`` imports, including inside functions, without running it."""
    spec = importlib.util.find_spec(package) if package else None
    if package and spec is None:
        raise ModuleNotFoundError(f"No module named {package!r}", name=package)
    if spec and spec.submodule_search_locations:
        spec = importlib.util.find_spec(f"{package}.__main__")
    if spec is None or spec.origin is None:
        return
    for node in ast.walk(ast.parse(Path(spec.origin).read_text())):
        if isinstance(node, ast.Import):
            for alias in node.names:
                importlib.import_module(alias.name)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            parent = importlib.import_module(node.module)
            for alias in node.names:
                if not hasattr(parent, alias.name):
                    importlib.import_module(f"{node.module}.{alias.name}")


def _exit_code(main: Callable[[], object]) -> int:
    """Call ``main`` and return the exit code that the interpreter would give."""
    try:
        main()
    except SystemExit as exit_request:
        if exit_request.code is None or isinstance(exit_request.code, int):
            return exit_request.code or 0
        print(exit_request.code, file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 128 + signal.SIGINT
    except BaseException:
        traceback.print_exc()
        return 1
    return 0


def _redirect(log: Path) -> None:
    null = os.open(os.devnull, os.O_RDONLY)
    file = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    os.dup2(null, 0)
    os.dup2(file, 1)
    os.dup2(file, 2)


def _close_all_but(kept: list[int]) -> None:
    """Close all other descriptors: the supervisor's lock, sockets and pidfds are not the component's."""
    first = 3
    for descriptor in (*sorted(each for each in kept if each > 2), max(system.open_descriptors()) + 1):
        os.closerange(first, descriptor)
        first = descriptor + 1


def set_title(module: str, name: str) -> None:
    """Let ``ps`` show ``python -m <module> [<name>]`` instead of the supervisor's own command line.

    The kernel reads it from the memory that held the arguments at exec, so it is written there, cut to that length.
    Where that is impossible, as under qemu-user, the title stays.
    """
    try:
        Path("/proc/self/comm").write_text(name[:15])
        fields = Path("/proc/self/stat").read_text().rpartition(")")[2].split()
        start, end = map(int, fields[_ARGUMENT_BOUNDS])
    except OSError, ValueError:
        return
    if not 0 < start < end:
        return
    title = f"python -m {module} [{name}]".encode()[: end - start - 1]
    ctypes.memmove(start, title.ljust(end - start, b"\0"), end - start)


def _main(arguments: str) -> int:
    fields, log, gate, predecessor = orjson.loads(arguments)
    process = Process(**fields | {"flags": tuple(fields["flags"])})
    set_title(process.module, process.name)
    pid_file = Path(log).parent.parent / "run" / f"{process.name}.pid"
    if (record := pidfile.load(pid_file)) and record.pid == os.getpid() and record.release != RELEASE:
        pidfile.save(pid_file, replace(record, release=RELEASE))  # the code has changed under the supervisor
    return _run_component(process, Path(log), gate, predecessor)


if __name__ == "__main__":
    sys.exit(_main(sys.argv[-1]))
