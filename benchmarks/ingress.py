"""Measures the ingress proxy's throughput with one fixed target and with 1,000 Ingresses, next to nginx.

    python -m benchmarks.ingress [--seconds 5] [--connections 32]

Needs ``wrk``; nginx is measured if installed. Each proxy is one process, and responses have 1,000 bytes.
``us/request`` is the proxy's CPU time, which other load on the machine hardly affects.
"""

import argparse
import asyncio
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.ports import free_port

INGRESSES = 1000
_RESPONSE = b"HTTP/1.1 200 OK\r\ncontent-type: text/plain\r\ncontent-length: 1000\r\n\r\n" + b"x" * 1000
_NGINX = """
daemon off; worker_processes 1; pid {folder}/pid; error_log {folder}/errors;
events {{}}
http {{
    access_log off; client_body_temp_path {folder}/1; proxy_temp_path {folder}/2; fastcgi_temp_path {folder}/3;
    uwsgi_temp_path {folder}/4; scgi_temp_path {folder}/5;
    upstream endpoint {{ server 127.0.0.1:{endpoint}; keepalive 64; }}
    server {{
        listen 127.0.0.1:{port};
        location / {{
            proxy_pass http://endpoint; proxy_http_version 1.1; proxy_set_header Connection "";
            proxy_set_header Host $host; proxy_set_header X-Forwarded-For $remote_addr;
        }}
    }}
}}
"""


class _Endpoint(asyncio.Protocol):
    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        self._transport.write(_RESPONSE)  # type: ignore[attr-defined]


async def _serve_endpoint(port: int) -> None:
    await asyncio.get_running_loop().create_server(_Endpoint, "127.0.0.1", port)
    await asyncio.Event().wait()


async def _serve_proxy(port: int, endpoint: int, ingresses: int) -> None:
    from minik8s.addons.ingress.backends import Backend, Backends
    from minik8s.addons.ingress.downstream import ClientProtocol, ProxyState
    from minik8s.addons.ingress.heads import Head
    from minik8s.addons.ingress.routes import build
    from tests.addons.ingress import objects

    def find(method: bytes, host: bytes, url: bytes, head: Head) -> Backend | None:
        target = routes.find(host, url)
        return backends.get(target) if target is not None else None

    if ingresses:
        rules = [objects.ingress(f"i{n}", {f"h{n}.example": [objects.path("/", "web")]}) for n in range(ingresses)]
        routes, _ = build(rules)
        slices = [objects.endpoint_slice("web", endpoint, objects.endpoint("127.0.0.1"))]
        backends = Backends(lambda key: objects.service("web"), lambda key: slices, local=True)
    else:
        fixed = Backend()
        fixed.endpoints = (("127.0.0.1", endpoint),)
    state = ProxyState()
    await asyncio.get_running_loop().create_server(
        lambda: ClientProtocol(state, find if ingresses else lambda *_: fixed, "http", 80), "127.0.0.1", port
    )
    await state.sweep()


@contextmanager
def _running(*command: str) -> Iterator[int]:
    process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    try:
        yield process.pid
    finally:
        process.terminate()
        process.wait()


def _cpu(pid: int) -> float:
    """Return the CPU seconds of a process and its children."""
    children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK") + sum(map(_cpu, map(int, children)))


def _measure(name: str, pid: int, port: int, seconds: int, connections: int) -> None:
    wrk = ["wrk", "-t1", f"-c{connections}", "-H", "Host: h7.example", f"http://127.0.0.1:{port}/"]
    time.sleep(1)
    subprocess.run([*wrk, "-d1"], capture_output=True, check=True)
    began = _cpu(pid)
    output = subprocess.run([*wrk, f"-d{seconds}", "--latency"], capture_output=True, text=True, check=True).stdout
    cpu = _cpu(pid) - began
    [count] = re.findall(r"(\d+) requests in", output)
    [p99] = re.findall(r"99%\s+(\S+)", output)
    note = "  (some failed)" if "Non-2xx" in output else ""
    print(f"{name:24}{int(count) / seconds:9,.0f}/s  p99 {p99:>8}  {1e6 * cpu / int(count):5.0f} us/request{note}")


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--seconds", type=int, default=5)
    parser.add_argument("--connections", type=int, default=32)
    parser.add_argument("--serve", type=int, nargs="*", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.serve:
        import uvloop

        uvloop.run(_serve_endpoint(*options.serve) if len(options.serve) == 1 else _serve_proxy(*options.serve))
        return
    serve = (sys.executable, "-m", "benchmarks.ingress", "--serve")
    endpoint = free_port()
    load = (options.seconds, options.connections)
    with tempfile.TemporaryDirectory() as folder, _running(*serve, str(endpoint)) as pid:
        _measure("the endpoint alone", pid, endpoint, *load)
        for name, ingresses in (("the proxy alone", 0), (f"{INGRESSES:,} Ingresses", INGRESSES)):
            port = free_port()
            with _running(*serve, str(port), str(endpoint), str(ingresses)) as pid:
                _measure(name, pid, port, *load)
        if shutil.which("nginx"):
            port = free_port()
            file = Path(folder, "nginx.conf")
            file.write_text(_NGINX.format(folder=folder, endpoint=endpoint, port=port))
            with _running("nginx", "-c", str(file)) as pid:
                _measure("nginx", pid, port, *load)


if __name__ == "__main__":
    main()
