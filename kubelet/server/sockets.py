"""``/sockets/NAMESPACE/POD``: what a pod listens on, and what it is trying to connect to. Upstream has no counterpart.

``mk8s why`` reads it through ``nodes/proxy``. The tables of the pod's network namespace are read from outside, so
nothing runs in the pod and no packet is sent.
"""

import asyncio
from collections.abc import Iterator

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from minik8s.apimachinery.meta import Object
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ProcessLookup
from minik8s.kubelet.server.host import Host
from minik8s.kubelet.server.lookup import RequestError
from minik8s.kubelet.stats.kernel import process_file
from minik8s.util.linux.sockettable import CLOSE, LISTEN, SYN_SENT, endpoints


def in_state(table: str, protocol: str, state: str) -> Iterator[Object]:
    """Yield the sockets of a ``/proc/net`` table that are in a state: the remote end if connecting, else the local."""
    for address, port in endpoints(table, state):
        yield {"protocol": protocol, "address": address, "port": port}


def of_process(pid: int, pod_ip: str) -> Object | None:
    """Return the sockets of a process's network namespace, or None if that is not visible or not the pod's."""
    tables = {name: process_file(pid, f"net/{name}") for name in ("tcp", "tcp6", "udp", "udp6")}
    # The pid of an engine in a virtual machine is that of some other process here.
    routes = process_file(pid, "net/fib_trie")
    lacks_pod_ip = routes and "." in pod_ip and f" {pod_ip}\n" not in routes
    if not tables["tcp"] or lacks_pod_ip:
        return None
    sockets: Object = {"listening": [], "connecting": []}
    for name, table in tables.items():
        protocol = name[:3].upper()
        sockets["listening"] += in_state(table, protocol, LISTEN if protocol == "TCP" else CLOSE)
        sockets["connecting"] += in_state(table, protocol, SYN_SENT)
    return sockets


async def answer(kubelet: Host, request: Request) -> Response:
    """Respond with ``{"listening": [...], "connecting": [...]}``, each a list of protocol, address and port."""
    name = request.path_params["pod"]
    pod = kubelet.workers.pod(request.path_params["namespace"], name) if kubelet.workers is not None else None
    if pod is None:
        raise RequestError(404, f'pod "{name}" not found')
    if not isinstance(kubelet.runtime, ProcessLookup):
        raise RequestError(501, "the container runtime does not show its processes")
    observed = kubelet.cache.pod(pod["metadata"]["uid"])
    for container in observed.running:
        try:
            pid = await kubelet.runtime.container_pid(container.id)
        except RuntimeServiceError:  # it has just been removed
            continue
        if pid and (sockets := await asyncio.to_thread(of_process, pid, next(iter(observed.ips), ""))):
            return JSONResponse(sockets)
    raise RequestError(409, f'pod "{name}" has no running container whose network the kubelet can see')
