"""``docker exec --interactive`` through the engine's API: the ``admin`` container has no ``docker`` command."""

import contextlib
import json
import os
import signal
import socket
import sys
import termios
import threading
import tty
from dataclasses import asdict
from typing import Any

from docker.errors import APIError
from docker.utils.socket import STDERR, frames_iter

from minik8s.cluster.host.incluster import InCluster
from minik8s.cluster.host.nsenter import REQUEST_VARIABLE
from minik8s.cluster.state.spec import MACHINE_VARIABLES
from minik8s.util import wait

_CHUNK_BYTES = 1 << 16
#: The variables that describe this machine's files, which a container does not have.
_LOCAL_VARIABLES = (*MACHINE_VARIABLES, "PYTHONSAFEPATH", "SHELL", "PWD", "OLDPWD", "SSL_CERT_FILE", "SSL_CERT_DIR")
_LOCAL_PREFIXES = ("LC_", "LD_", "MK8S_", "XDG_")
#: Enters the node. Until ``mk8s upgrade``, the container has the last release, and can only run the command.
_ENTER = f"""
import json, os, sys
try:
    from minik8s.cluster.host.nsenter import main
except ImportError:
    if json.loads(os.environ.pop("{REQUEST_VARIABLE}"))[1]["account"]:
        sys.exit("error: --service-account needs nodes of this release: run mk8s upgrade")
    os.execvp("env", ["env", "--default-signal", "--", *(sys.argv[1:] or ["bash"])])
sys.exit(main())
"""


def run_on_node(api: Any, container: str, node: str, command: list[str], config: InCluster) -> int:
    """Run a command or a shell in a node's container, with our streams and variables. Return its exit code."""
    variables = {
        name: value
        for name, value in os.environ.items()
        if name not in _LOCAL_VARIABLES and not name.startswith(_LOCAL_PREFIXES)
    }
    request = {REQUEST_VARIABLE: json.dumps([node, asdict(config), variables])}
    has_terminal = os.isatty(0) and os.isatty(1)
    process = api.exec_create(
        container, ["python", "-Pc", _ENTER, *command], stdin=True, tty=has_terminal, environment=request
    )

    def forward(number: int, _: object) -> None:
        """Signal the command, which would outlive us. The container sees the processes of the engine's host."""
        if pid := api.exec_inspect(process)["Pid"]:
            name = signal.Signals(number).name.removeprefix("SIG")
            api.exec_start(
                api.exec_create(container, ["sh", "-c", f"kill -s {name} -- -{pid} || kill -s {name} {pid}"])
            )

    def resize(*_: object) -> None:
        size = os.get_terminal_size()
        with contextlib.suppress(APIError):  # it has exited
            api.exec_resize(process, height=size.lines, width=size.columns)

    with contextlib.ExitStack() as stack:
        stream = stack.enter_context(contextlib.closing(api.exec_start(process, tty=has_terminal, socket=True)))
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, forward)
        if has_terminal:
            stack.callback(termios.tcsetattr, 0, termios.TCSADRAIN, termios.tcgetattr(0))
            tty.setraw(0, termios.TCSANOW)
            signal.signal(signal.SIGWINCH, resize)
            resize()
        threading.Thread(target=_send_input, args=[os.dup(stream.fileno())], daemon=True).start()
        for number, data in frames_iter(stream, has_terminal):
            output = sys.stderr.buffer if number == STDERR else sys.stdout.buffer
            output.write(data)
            output.flush()
    wait.until(lambda: not api.exec_inspect(process)["Running"], None)
    return int(api.exec_inspect(process)["ExitCode"])


def _send_input(descriptor: int) -> None:
    with socket.socket(fileno=descriptor) as connection, contextlib.suppress(OSError):  # the command has exited
        connection.setblocking(True)
        while data := os.read(0, _CHUNK_BYTES):
            connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
