"""The kubelet API of all hollow nodes in a process, on one loopback port. A header says which node a request is for.

It serves health checks, resource metrics and a one-line log. Exec, attach and port-forward fail with the reason.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import Any

import orjson
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Route

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.componentbase.slis import MEDIA_TYPE, HealthMetrics
from minik8s.kubelet.cri.hollow.runtime import NO_PROCESS
from minik8s.kubelet.hollow.node import HollowKubelet
from minik8s.kubelet.hollow.shared import Shared
from minik8s.kubelet.server import connection
from minik8s.kubelet.server.auth import AuthFilter, Denied
from minik8s.kubelet.server.logs import BadOptions, LogOptions
from minik8s.kubelet.server.lookup import not_found
from minik8s.kubelet.stats.exposition import cadvisor, exposition, kubelet_metrics
from minik8s.kubelet.stats.sample import NodeUsage, Sample
from minik8s.net.listeners import listen
from minik8s.util.world import current_world

_METRICS = "text/plain; version=0.0.4; charset=utf-8"


class _Handlers:
    """The request handlers. Those that concern one node find it by the request's node header."""

    def __init__(self, shared: Shared, kubelets: Mapping[str, HollowKubelet], synced: Callable[[], int]) -> None:
        self._shared = shared
        self._kubelets = kubelets
        self._synced = synced
        self._slis = HealthMetrics()

    def routes(self) -> list[Route]:
        refused = [f"/{action}/{{rest:path}}" for action in ("exec", "attach", "portForward", "run")]
        return [
            Route("/healthz", self._live),
            Route("/livez", self._live),
            Route("/readyz", self._ready),
            Route("/pods", self._pods),
            Route("/containerLogs/{namespace}/{pod}/{container}", self._logs),
            Route("/metrics", self._metrics),
            Route("/metrics/slis", self._sli_metrics),
            Route("/metrics/resource", self._usage),
            Route("/metrics/cadvisor", self._usage),
            *(Route(path, self._refuse, methods=["GET", "POST"]) for path in refused),
            # An older provisioner of local volumes asks for a directory, which no hollow container will use.
            Route("/local-volumes/{name}", self._volume, methods=["PUT", "DELETE"]),
        ]

    def _kubelet(self, request: Request) -> HollowKubelet:
        name = request.headers.get(hollow.NODE_HEADER, "")
        if name not in self._kubelets:
            raise HTTPException(503, f"hollow node {name!r} is not running")
        return self._kubelets[name]

    async def _sli_metrics(self, request: Request) -> Response:
        return Response(self._slis.render(), media_type=MEDIA_TYPE)

    async def _live(self, request: Request) -> Response:
        self._slis.observe("ping", request.scope["path"][1:], healthy=True)
        return PlainTextResponse("ok")

    async def _ready(self, request: Request) -> Response:
        synced = self._synced()
        total = self._shared.options.nodes
        self._slis.observe("nodes", "readyz", healthy=synced >= total)
        if synced < total:
            return PlainTextResponse(f"[-]{synced} of {total} nodes have started\nreadyz check failed\n", 500)
        return PlainTextResponse("ok")

    async def _pods(self, request: Request) -> Response:
        listed = {"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": self._kubelet(request).workers.pods()}
        return Response(orjson.dumps(listed), media_type="application/json")

    async def _logs(self, request: Request) -> Response:
        kubelet = self._kubelet(request)
        path = request.path_params
        try:
            options = LogOptions.parse(request.query_params, current_world().time())
        except BadOptions as error:
            raise HTTPException(400, str(error)) from None
        pod = kubelet.workers.pod(path["namespace"], path["pod"])
        if pod is None:
            raise HTTPException(404, f'pod "{path["pod"]}" not found')
        time = f"{meta.now_micro()} " if options.timestamps else ""
        line = f"{time}no log: {NO_PROCESS} ({kubelet.name})\n"
        return PlainTextResponse("" if options.tail == 0 else line[: options.limit])

    async def _metrics(self, request: Request) -> Response:
        kubelet = self._kubelet(request)
        return Response(kubelet_metrics(kubelet.name, kubelet.cache.running()), media_type=_METRICS)

    async def _usage(self, request: Request) -> Response:
        kubelet = self._kubelet(request)
        stats = await kubelet.runtime.list_container_stats()
        used = sum(container.memory_working_set_bytes for container in stats)
        free = max(0, self._shared.options.memory - used)
        node = NodeUsage(int(current_world().time() * 1e9), kubelet.runtime.cpu_time, used, free, used, used)
        render = cadvisor if request.url.path.endswith("/cadvisor") else exposition
        text = render(Sample(node, {container.id: container for container in stats}), kubelet.cache.running())
        return Response(text, media_type=_METRICS)

    async def _refuse(self, request: Request) -> Response:
        raise HTTPException(400, NO_PROCESS)

    async def _volume(self, request: Request) -> Response:
        self._kubelet(request)
        path = self._shared.layout.root / "local-volumes" / request.path_params["name"]
        return Response(orjson.dumps({"path": str(path)}), media_type="application/json")


async def serve(shared: Shared, kubelets: Mapping[str, HollowKubelet], synced: Callable[[], int]) -> None:
    """Serve the running ``kubelets`` until cancelled. ``synced()`` counts the nodes that have started."""
    app = Starlette(routes=_Handlers(shared, kubelets, synced).routes())
    app.exception_handlers[404] = not_found
    access = AuthFilter(shared.client, "")  # without a name, a caller needs access to every node

    async def guarded(scope: Any, receive: Any, send: Any) -> None:
        try:
            await access.check(scope)
        except Denied as denied:
            await PlainTextResponse(str(denied), denied.code)(scope, receive, send)
        else:
            await app(scope, receive, send)

    options = shared.options
    server = connection.build(
        guarded,
        cert_file=options.tls_cert_file,
        key_file=options.tls_private_key_file,
        client_ca_file=options.client_ca_file,
    )
    task = asyncio.create_task(server.serve(sockets=[listen("127.0.0.1", options.port)]), name="server")
    try:
        await asyncio.shield(task)
    finally:
        server.stop()
        await asyncio.gather(task, return_exceptions=True)
