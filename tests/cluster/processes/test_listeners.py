"""A successor process inherits its predecessor's listening sockets."""

import os
import socket
import subprocess
import sys

import pytest

HEIR = """
import os, socket, sys
from minik8s.cluster.processes import listeners
listeners.hand_over("minik8s.apiserver", "", int(sys.argv[1]))
from minik8s.net.listeners import handed_over
for heritage in handed_over():
    print(heritage.getsockname()[1])
    heritage.close()
"""


@pytest.mark.root
def test_a_replacement_process_inherits_all_listening_ports() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as one,
        open(os.devnull) as _,
        socket.create_server(("::1", 0), family=socket.AF_INET6) as two,
    ):
        with socket.create_connection(one.getsockname()):
            done = subprocess.run(
                [sys.executable, "-c", HEIR, str(os.getpid())], capture_output=True, text=True, timeout=30, check=True
            )
        ports = [listener.getsockname()[1] for listener in (one, two)]
    assert [port for port in map(int, done.stdout.split()) if port in ports] == ports
