"""The kubelet's HTTP routes, served on ``--address:--port``.

Health endpoints need no credentials (upstream serves them on a separate port). All others go through
:mod:`kubelet.server.auth`, because a cluster certificate alone must not allow exec into every container on the node.
"""

import asyncio
import logging
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import orjson
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response, StreamingResponse
from starlette.routing import Route

from minik8s.apimachinery import v1
from minik8s.componentbase import liveness
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.slis import MEDIA_TYPE, HealthMetrics
from minik8s.kubelet.container.spec import container_statuses
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.server import connection, localvolumes, nodelogs, sockets, stats, streams
from minik8s.kubelet.server.auth import AuthFilter, Denied
from minik8s.kubelet.server.host import Host
from minik8s.kubelet.server.images import ArchiveLoader
from minik8s.kubelet.server.logs import BadOptions, LogOptions
from minik8s.kubelet.server.logs import read as read_log
from minik8s.kubelet.server.lookup import RequestError, find, not_found, running_container
from minik8s.net import relay
from minik8s.net.listeners import listen
from minik8s.net.tls.tlsfiles import key_pair
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

_WAITING_DETAILS = {"ErrImagePull": "image can't be pulled", "ImagePullBackOff": "trying and failing to pull image"}


class KubeletServer:
    """The kubelet's HTTPS server. Call :meth:`start` to listen, and :meth:`stop` to shut it down."""

    def __init__(self, kubelet: Host) -> None:
        self._kubelet = kubelet
        self._slis = HealthMetrics()
        options = kubelet.options
        cert_file, key_file = self._key_pair()
        self._server = connection.build(
            self._app(), cert_file=cert_file, key_file=key_file, client_ca_file=options.client_ca_file, tls=options
        )
        self._healthz: HealthServer | None = None
        self._archives: ArchiveLoader | None = None
        self._task: asyncio.Task[None] | None = None

    def _key_pair(self) -> tuple[str, str]:
        """Return the files of the serving certificate and its key. They are empty for plain HTTP."""
        options = self._kubelet.options
        needs_tls = options.cert_dir or options.client_ca_file or options.restricts_tls
        if options.tls_cert_file or not needs_tls:
            return options.tls_cert_file, options.tls_private_key_file
        return key_pair(options.cert_dir or f"{options.root_dir}/pki", "kubelet", options.node_name, options.node_ips)

    async def start(self) -> None:
        options = self._kubelet.options
        if not options.client_ca_file:
            log.warning("no --client-ca-file: clients can authenticate only with tokens")
        if options.healthz_port:
            self._healthz = HealthServer(options.healthz_bind_address, options.healthz_port, metrics=False)
            await self._healthz.start()
        listener = listen(options.address, options.port)
        self._task = asyncio.create_task(self._server.serve(sockets=[listener]), name="server")

    async def wait(self) -> None:
        assert self._task is not None, "start() must be called first"
        await asyncio.shield(self._task)  # stop() shuts it down gracefully

    async def stop(self) -> None:
        self._server.stop()
        if self._healthz is not None:
            await self._healthz.stop()
        if self._task is not None:
            await asyncio.gather(self._task, return_exceptions=True)

    # --- the application ----------------------------------------------------------------------------------------

    def _app(self) -> Any:
        """Return the ASGI application: the routes, behind authentication and authorization."""
        container = "/{namespace}/{pod}/{container}"
        upgrade = ["GET", "POST"]
        routes = [
            Route("/healthz", self._live),
            Route("/livez", self._live),
            Route("/readyz", self._ready),
            Route("/pods", self._pods),
            Route("/configz", self._configz),
            Route("/sockets/{namespace}/{pod}", self._sockets),
            Route("/containerLogs" + container, self._logs),
            Route("/logs/{path:path}", nodelogs.handler(self._kubelet.layout.logs.parent)),
            Route("/local-volumes/{name}", localvolumes.endpoint(self._kubelet), methods=["PUT", "DELETE"]),
            Route("/images/{id}", self._image_archive, methods=["GET", "POST"]),
            Route("/metrics", stats.metrics(self._kubelet)),
            Route("/metrics/resource", stats.resource_metrics(self._kubelet)),
            Route("/metrics/cadvisor", stats.cadvisor_metrics(self._kubelet)),
            Route("/metrics/slis", self._sli_metrics),
            Route("/metrics/probes", stats.probe_metrics(self._kubelet)),
            Route("/stats/summary", stats.summary(self._kubelet)),
        ]
        for action in ("exec", "attach"):
            handler = getattr(streams, action)(self._kubelet)
            routes.append(Route(f"/{action}{container}", handler, methods=upgrade))
            routes.append(Route(f"/{action}/{{namespace}}/{{pod}}/{{uid}}/{{container}}", handler, methods=upgrade))
        routes.append(Route("/portForward/{namespace}/{pod}", streams.port_forward(self._kubelet), methods=upgrade))
        routes.append(Route("/run" + container, self._run, methods=["POST"]))
        app = Starlette(routes=routes, exception_handlers={RequestError: _request_error})  # type: ignore[dict-item]
        app.exception_handlers[404] = not_found

        options = self._kubelet.options
        access = AuthFilter(
            self._kubelet.client,
            options.node_name,
            anonymous=options.anonymous_auth,
            tokens=options.token_webhook,
            webhook=options.authorization_mode == "Webhook",
        )

        async def guarded(scope: Any, receive: Any, send: Any) -> None:
            try:
                await access.check(scope)
            except Denied as denied:
                await PlainTextResponse(str(denied), status_code=denied.code)(scope, receive, send)
            else:
                await app(scope, receive, send)

        return guarded

    async def _sli_metrics(self, request: Request) -> Response:
        return Response(self._slis.render(), media_type=MEDIA_TYPE)

    async def _live(self, request: Request) -> Response:
        endpoint = request.scope["path"][1:]
        self._slis.observe("ping", endpoint, healthy=True)
        if stopped := liveness.failure():
            return PlainTextResponse(f"[-]work failed: {stopped}\n{endpoint} check failed\n", status_code=500)
        return PlainTextResponse("ok")

    async def _ready(self, request: Request) -> Response:
        kubelet = self._kubelet
        waiting = []
        if stopped := liveness.failure():
            waiting.append(f"work failed: {stopped}")
        elif failure := kubelet.registration_failure:
            waiting.append(f"the node is not registered yet: {failure}")
        elif not kubelet.registered:
            waiting.append("the node is not registered yet")
        elif not kubelet.pods_taken:
            waiting.append("pods are not synced yet")
        self._slis.observe("pods-synced", "readyz", healthy=not waiting)
        if waiting:
            return PlainTextResponse(f"[-]{waiting[0]}\nreadyz check failed\n", status_code=500)
        return PlainTextResponse("ok")

    async def _pods(self, request: Request) -> Response:
        workers = self._kubelet.workers
        items = workers.pods() if workers is not None else []
        return _json({"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": items})

    async def _sockets(self, request: Request) -> Response:
        return await sockets.answer(self._kubelet, request)

    async def _image_archive(self, request: Request) -> Response:
        self._archives = self._archives or ArchiveLoader(self._kubelet.options)
        return await self._archives.answer(request)

    async def _configz(self, request: Request) -> Response:
        options = self._kubelet.options
        configuration = {
            "address": options.address,
            "port": options.port,
            "clusterDNS": options.cluster_dns,
            "clusterDomain": options.cluster_domain,
            "maxPods": options.max_pods,
            "podCIDR": self._kubelet.cidr,
            "nodeStatusUpdateFrequency": f"{options.status_update_frequency:g}s",
            "containerRuntimeEndpoint": options.runtime_endpoint,
            "containerLogMaxSize": str(options.log_max_size),
            "containerLogMaxFiles": options.log_max_files,
            "evictionHard": options.eviction_hard,
            "evictionSoft": options.eviction_soft,
            "kind": "KubeletConfiguration",
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
        }
        return _json({"kubeletconfig": configuration})

    # --- logs ---------------------------------------------------------------------------------------------------

    async def _logs(self, request: Request) -> Response:
        """Stream the log of a container's current or previous instance, for ``kubectl logs``."""
        kubelet = self._kubelet
        try:
            options = LogOptions.parse(request.query_params, current_world().time())
        except BadOptions as error:
            raise RequestError(400, str(error)) from None
        pod, container = find(kubelet, request)
        name = container["name"]
        entry = _container_status(pod, name)
        container_id = _logged_run(pod, entry, previous=options.previous)
        status = kubelet.cache.container(container_id)
        if status is not None:
            path = kubelet.layout.log_of(status)
        else:
            logs = kubelet.layout.logs_of_runs(pod, name)
            if not (logs or container_id or options.previous):  # its pod ended before it ever ran
                raise RequestError(400, f'container "{name}" in pod "{pod["metadata"]["name"]}" is terminated')
            path = _log_of_lost_run(logs, entry, previous=options.previous)

        def running() -> bool:
            now = kubelet.cache.container(container_id)
            return now is not None and now.state is ContainerState.RUNNING

        if not path.exists():
            raise RequestError(500, f'failed to open log file "{path}": no such file or directory')
        return StreamingResponse(_whole_or_reset(request, read_log(path, options, running)), media_type="text/plain")

    async def _run(self, request: Request) -> Response:
        """Run a command in a container and return its output, with status 500 if it fails, like upstream's ``/run``."""
        pod, container = find(self._kubelet, request)
        container_id = running_container(self._kubelet, pod, container["name"])
        command = request.query_params.get("cmd", "").split(" ")
        stdout, stderr, code = await self._kubelet.runtime.exec_sync(container_id, command, 0)
        return Response(stdout + stderr, status_code=500 if code else 200, media_type="text/plain")


async def _whole_or_reset(request: Request, body: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    """Yield a response's body. If reading it fails, reset the connection, so that the client sees the truncation."""
    transport = request.scope["connection"].transport
    try:
        async for data in body:
            yield data
    except OSError as error:
        log.warning("%s: %s", request.url.path, error)
        await relay.reset_after_flush(transport)
        while (await request.receive())["type"] != "http.disconnect":
            pass  # until then, the server would still end the body normally
    await relay.flush(transport)  # a complete response starts the timers that close its connection


def _container_status(pod: v1.Pod, name: str) -> v1.ContainerStatus:
    for entry in container_statuses(pod.get("status") or {}):
        if entry["name"] == name:
            return entry
    raise RequestError(400, f'container "{name}" in pod "{pod["metadata"]["name"]}" is not available')


def _log_of_lost_run(logs: dict[int, Path], entry: v1.ContainerStatus, *, previous: bool) -> Path:
    """Return the log file of a container instance that the runtime no longer has, as after ``mk8s down``.

    Raises RequestError if there is none.

    ``logs`` maps restart counts to log files, and ``entry`` is the container's status. ``previous`` selects the
    instance before the current one, except for a waiting container, whose latest instance is already the previous
    one.
    """
    last = entry.get("restartCount", 0)
    if previous and "waiting" not in (entry.get("state") or {}):
        last -= 1
    runs = [run for run in logs if run <= last]
    if not runs:
        raise RequestError(
            500, f'failed to find the log of container "{entry["name"]}": the container no longer exists'
        )
    return logs[max(runs)]


def _logged_run(pod: v1.Pod, entry: v1.ContainerStatus, *, previous: bool) -> str:
    """Return the ID of the container instance whose log to serve, given the container's status ``entry``: the current
    instance, or with ``previous`` the last terminated one. Upstream: ``validateContainerLogStatus``.

    Returns "" if the status has no ID for it because the runtime no longer knew the container
    (ContainerStatusUnknown). Raises RequestError if there is no such instance.
    """
    pod_name = pod["metadata"]["name"]
    name = entry["name"]
    state = entry.get("state") or {}
    last = (entry.get("lastState") or {}).get("terminated")
    if previous:
        if not last:
            raise RequestError(400, f'previous terminated container "{name}" in pod "{pod_name}" not found')
        container_id = last.get("containerID", "")
    elif "running" in state:
        container_id = entry.get("containerID", "")
    elif "terminated" in state and state["terminated"].get("containerID"):
        container_id = state["terminated"]["containerID"]
    elif state.get("terminated", {}).get("reason") == "ContainerStatusUnknown":
        container_id = ""
    elif last and last.get("containerID"):
        container_id = last["containerID"]
    elif "waiting" in state:
        reason = state["waiting"].get("reason", "")
        detail = _WAITING_DETAILS.get(reason, reason)
        raise RequestError(400, f'container "{name}" in pod "{pod_name}" is waiting to start: {detail}')
    else:
        raise RequestError(400, f'container "{name}" in pod "{pod_name}" is terminated')
    return container_id.rpartition("//")[2]


def _json(value: Any) -> Response:
    return Response(orjson.dumps(value), media_type="application/json")


async def _request_error(request: Request, error: RequestError) -> Response:
    return PlainTextResponse(str(error), status_code=error.code)
