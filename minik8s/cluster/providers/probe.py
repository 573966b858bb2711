"""Probes components that listen on the loopback of another network namespace.

As a program, it takes arguments ``PID=URL``, and prints the health and memory of each process as JSON.
"""

import json
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from minik8s.cluster.processes.health import memory
from minik8s.kubeclient.transport.blocking import BlockingClient, SocketResponse
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util.linux import netns

_TIMEOUT = 3.0


def health(pid: int, url: str) -> str:
    """Get ``url`` in a process's network. Return ``ok``, also without a URL, or a short description of the failure."""
    if not url:
        return "ok"
    with ThreadPoolExecutor(1) as thread:  # a user cannot return to the machine's network
        return thread.submit(_enter_and_get, pid, url).result()


def _enter_and_get(pid: int, url: str) -> str:
    parts = urlsplit(url)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE  # like a kubelet's probe, which sends no credentials either
    client = BlockingClient(f"{parts.scheme}://{parts.netloc}", lambda: context)
    try:
        netns.enter(f"/proc/{pid}/ns/net")
        with client.send_get(parts.path, _TIMEOUT) as sock:
            status = SocketResponse(sock).read().status_code
    except (OSError, TransportError) as error:
        cause = error.__cause__ or error
        if isinstance(cause, TimeoutError):
            return "no answer"
        return "refused" if isinstance(cause, ConnectionRefusedError) else str(cause)
    # With --anonymous-auth=false, that the API server answers is all that can be known without credentials.
    return "ok" if status in (200, 401) else f"HTTP {status}"


def _describe(argument: str) -> tuple[str, int]:
    pid, _, url = argument.partition("=")
    return health(int(pid), url), memory(int(pid))


if __name__ == "__main__":
    with ThreadPoolExecutor(len(sys.argv)) as threads:
        print(json.dumps(list(threads.map(_describe, sys.argv[1:]))))
