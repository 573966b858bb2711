"""Compares our two HTTP transports with httpx: CPU per request and per watch event, import time and memory.

    python -m benchmarks.httpclient [--runs 5]

Each run is a fresh process on uvloop, against a canned plain-HTTP server in another process. It sends sequential GETs
with 2 KB responses on one connection, then reads a watch of 2 KB events that arrive one at a time. The stream
transport, and httpx a second time, open a connection for each GET. JSON is not parsed. All times are the
client's CPU time, which other load on the machine hardly affects.
"""

import argparse
import asyncio
import json
import multiprocessing
import os
import socket
import statistics
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import uvloop

REQUESTS = 2000
EVENTS = 2000
_BODY = b"x" * 2047 + b"\n"


def _serve(listener: socket.socket) -> None:
    while True:
        connection, _ = listener.accept()
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with connection:
            while request := connection.recv(1 << 16):
                if not request.startswith(b"GET /watch"):
                    connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: %d\r\n\r\n%b" % (len(_BODY), _BODY))
                    continue
                connection.sendall(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n")
                for _event in range(EVENTS):
                    connection.sendall(b"%x\r\n%b\r\n" % (len(_BODY), _BODY))
                    time.sleep(0.0005)
                connection.sendall(b"0\r\n\r\n")


def _resident_mib() -> float:
    pages = int(Path("/proc/self/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def _client(name: str, url: str) -> tuple[Any, Any, Any]:
    """Import a client and return its functions to send a GET, read a watch and close."""
    if name == "kubeclient":
        from minik8s.kubeclient.transport.http import HttpClient

        own_client = HttpClient(url, None)
        return (
            lambda: own_client.request("GET", "/", timeout=30),
            lambda: own_client.stream("/watch", timeout=30, read_timeout=30),
            own_client.close,
        )
    if name == "httpstream":
        from minik8s.net import httpstream

        location = httpstream.Location("127.0.0.1", int(url.rpartition(":")[2]))

        async def read(path: str = "/watch") -> Any:
            async for chunk in (await httpstream.send(location, "GET", path)).body():
                yield chunk

        async def get() -> bytes:
            return b"".join([chunk async for chunk in read("/")])

        return get, read, lambda: asyncio.sleep(0)
    import httpx

    limits = httpx.Limits(max_keepalive_connections=0 if name == "httpx-new" else 20)
    httpx_client = httpx.AsyncClient(base_url=url, trust_env=False, verify=False, timeout=30, limits=limits)

    async def watch() -> Any:
        async with httpx_client.stream("GET", "/watch") as response:
            async for chunk in response.aiter_raw():
                yield chunk

    return lambda: httpx_client.get("/"), watch, httpx_client.aclose


async def _measure(name: str, url: str) -> dict[str, float]:
    memory = _resident_mib()
    began = time.process_time()
    get, watch, close = _client(name, url)
    await get()
    loaded = time.process_time()
    for _ in range(REQUESTS):
        await get()
    requested = time.process_time()
    async for _ in watch():
        pass
    watched = time.process_time()
    await close()
    return {
        "us/request": (requested - loaded) / REQUESTS * 1e6,
        "us/event": (watched - requested) / EVENTS * 1e6,
        "ms to import and send one request": (loaded - began) * 1e3,
        "MiB resident": _resident_mib() - memory,
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--client", nargs=2, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.client:
        print(json.dumps(uvloop.run(_measure(*options.client))))
        return
    with socket.create_server(("127.0.0.1", 0)) as listener:
        multiprocessing.get_context("fork").Process(target=_serve, args=(listener,), daemon=True).start()
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        for name in ("kubeclient", "httpx", "httpstream", "httpx-new"):
            command = [sys.executable, "-m", "benchmarks.httpclient", "--client", name, url]
            runs = [json.loads(subprocess.check_output(command)) for _ in range(options.runs)]
            print(
                f"{name:11}", ", ".join(f"{statistics.median(run[key] for run in runs):.1f} {key}" for key in runs[0])
            )


if __name__ == "__main__":
    main()
