"""Connects a supervised component to a user's terminal, for ``mk8s dev``.

The supervisor still forks the component, which so keeps its flags, environment, namespaces and cgroup. On one
connection to the supervisor:

1. The client requests ``foreground``, and the reply has the component's command line.
2. The client passes its standard input, output and error, and the component restarts on them.
3. Each further byte restarts it again. The supervisor sends a line if the component exits by itself.
4. At end of file, however the client has ended, the component restarts in the background.
"""

import contextlib
import os
import socket
import sys

from minik8s.componentbase import debugging


class Terminal:
    """The supervisor's end of that connection. ``debug_port`` is where debugpy is to listen, or 0."""

    def __init__(self, connection: socket.socket, debug_port: int) -> None:
        """Receive the client's descriptors. Raises OSError."""
        _, self.descriptors, _, _ = socket.recv_fds(connection, 1, 3)
        if not self.descriptors:
            raise ConnectionError("the client passed no terminal")
        for descriptor in self.descriptors:
            os.set_inheritable(descriptor, False)
        self.connection = connection.dup()
        self.debug_port = debug_port

    def read_restart(self) -> bool:
        """Return True if the client asks for a restart, and False if it has gone."""
        try:
            return bool(self.connection.recv(64))
        except OSError:
            return False

    def report_exit(self, exit_status: str) -> None:
        with contextlib.suppress(OSError):
            self.connection.sendall(f"{exit_status}\n".encode())

    def attach(self) -> None:
        """Make the terminal this process's standard streams. Call in the forked child, once it has its log."""
        with contextlib.suppress(OSError):  # a full disk
            os.write(2, b"mk8s: the log continues in the terminal of mk8s dev\n")
        for number, descriptor in enumerate(self.descriptors):
            os.dup2(descriptor, number)
        sys.stdout = os.fdopen(1, "w", buffering=1, closefd=False)
        os.environ["PYTHONUNBUFFERED"] = "1"
        if self.debug_port:
            os.environ[debugging.ADDRESS_VARIABLE] = f"127.0.0.1:{self.debug_port}"

    def close(self) -> None:
        for descriptor in self.descriptors:
            os.close(descriptor)
        self.connection.close()
