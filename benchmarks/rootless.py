"""Measures the network throughput of a plain user's pod, in and out, next to pasta.

    python -m benchmarks.rootless [--seconds 2] [--rounds 3]

Run it as a plain user. It needs ``pasta`` (Debian's ``passt``) and a default route, which pasta copies. No traffic
leaves the machine. The same program runs in the pod and under pasta, and their rounds alternate.
"""

import argparse
import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator

from benchmarks import tables
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.testing import Cluster
from tests.ports import free_ports

#: ``serve PORT`` answers TCP and UDP. The other modes, with ``HOST PORT SECONDS``, print a rate.
_PEER = """
import contextlib, socket, sys, threading, time

block = bytearray(1 << 20)

def pump(step, seconds):
    began = time.monotonic()
    total = 0
    while time.monotonic() - began < seconds:
        total += step()
    return total / (time.monotonic() - began)

def reflect(sock):
    while True:
        sock.sendto(*sock.recvfrom(2048))

def serve(port):
    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind(("", port))
    threading.Thread(target=reflect, args=[datagrams], daemon=True).start()
    listener = socket.create_server(("", port))
    while True:
        with listener.accept()[0] as sock, contextlib.suppress(OSError):
            mode = sock.recv(1)
            step = sock.send if mode == b"r" else sock.recv_into
            while mode != b"c" and step(block):
                pass

def call(address):
    with socket.socket() as sock:
        sock.connect(address)
        sock.send(b"c")
        return not sock.recv(1)

def measure(mode, address, seconds):
    if mode == "connect":
        return pump(lambda: call(address), seconds)
    with socket.socket(type=socket.SOCK_DGRAM if mode == "echo" else socket.SOCK_STREAM) as sock:
        sock.connect(address)
        if mode == "echo":
            return pump(lambda: sock.send(bytes(100)) and len(sock.recv(100)) // 100, seconds)
        sock.send(mode[:1].encode())
        step = sock.send if mode == "send" else sock.recv_into
        return pump(lambda: step(block), seconds) * 8 / 1e9

mode, *arguments = sys.argv[1:]
if mode == "serve":
    serve(int(arguments[0]))
host = socket.gethostbyname(arguments[0])  # or each new connection would include a DNS query
print(measure(mode, (host, int(arguments[1])), float(arguments[2])))
"""
_PYTHON = ("python3", "-c", _PEER)
#: Under pasta, the gateway's address leads to the machine.
_PASTA_GATEWAY = "192.0.2.1"
_PASTA = ("pasta", "--quiet", "--config-net", "-4", "-a", "192.0.2.2", "-n", "24", "-g", _PASTA_GATEWAY)
_PASTA_WITHOUT_PORTS = (*_PASTA, "-u", "none", "-T", "none", "-U", "none")
#: Each row's direction and mode.
_ROWS = {
    "from a pod: TCP upload (Gbit/s)": ("out", "send"),
    "from a pod: TCP download (Gbit/s)": ("out", "receive"),
    "to a pod: TCP upload (Gbit/s)": ("in", "send"),
    "to a pod: TCP download (Gbit/s)": ("in", "receive"),
    "from a pod: UDP round trips a second": ("out", "echo"),
    "from a pod: new connections a second": ("out", "connect"),
    "to a pod: new connections a second": ("in", "connect"),
}


@contextlib.contextmanager
def _running(*command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True) as process:
        try:
            yield
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def _run(*command: str) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout


def _start_pod(cluster: Cluster) -> int:
    """Run the server in a pod, and return its NodePort once that is published."""
    cluster.kubectl("run", "peer", "--image=mk8s.local/host", "--command", "--", *_PYTHON, "serve", "5201")
    cluster.kubectl("expose", "pod", "peer", "--type=NodePort", "--port=5201")
    port: int = cluster.get("service/peer")["spec"]["ports"][0]["nodePort"]
    cluster.wait_until(lambda: _answers(port), timeout=120)
    return port


def _answers(port: int) -> bool:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=5) as sock:
        sock.send(b"r")
        return bool(sock.recv(1))
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    tables.add_samples_option(parser)
    options = parser.parse_args()
    if os.geteuid() == 0 or not shutil.which("pasta"):
        sys.exit("run this as a plain user, with pasta installed (sudo apt-get install passt)")
    if not os.access("/dev/net/tun", os.R_OK | os.W_OK):  # pasta would hang
        sys.exit("pasta needs /dev/net/tun, which you may not open; `benchmarks.publish network` provides one")
    machine_port, pasta_port = map(str, free_ports(2))
    rates = tables.new_samples()
    with (
        Cluster() as cluster,
        _running(*_PYTHON, "serve", machine_port),
        _running(*_PASTA_WITHOUT_PORTS, "-t", pasta_port, "--", *_PYTHON, "serve", pasta_port),
    ):
        if not isinstance(Spec.load(cluster.home).network, Rootless):
            sys.exit("this machine does not allow a rootless cluster; see mk8s doctor")
        node_port = str(_start_pod(cluster))

        def measure(name: str, direction: str, mode: str) -> str:
            seconds = str(options.seconds)
            if direction == "in":
                return _run(*_PYTHON, mode, "127.0.0.1", pasta_port if name == "pasta" else node_port, seconds)
            if name == "pasta":
                client = (*_PYTHON, mode, _PASTA_GATEWAY, machine_port, seconds)
                return _run(*_PASTA_WITHOUT_PORTS, "-t", "none", "--", *client)
            client = (*_PYTHON, mode, "host.minik8s.internal", machine_port, seconds)
            return cluster.kubectl("exec", "peer", "--", *client)

        for number in range(options.rounds):
            print(f"round {number + 1}", file=sys.stderr)
            for row, (direction, mode) in _ROWS.items():
                for name in ("minik8s", "pasta"):
                    rates[row][name].append(float(measure(name, direction, mode)))
    print(tables.table(rates, peers=["pasta"]))
    tables.save(rates, options.samples)


if __name__ == "__main__":
    main()
