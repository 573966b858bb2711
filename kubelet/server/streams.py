"""The exec, attach and port-forward routes, which upgrade the connection to WebSocket or SPDY/3.1."""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any, override

import orjson
from starlette.requests import Request
from starlette.responses import Response

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import ExecSession
from minik8s.kubelet.server.host import Host
from minik8s.kubelet.server.lookup import RequestError, find, running_container
from minik8s.kubelet.spdy.connection import SpdyConnection
from minik8s.kubelet.streaming import portforward, remotecommand
from minik8s.kubelet.streaming.remotecommand import SpdyStreams, StreamOptions, WebSocketStreams
from minik8s.net import relay
from minik8s.net.httprequest import encode_response_head
from minik8s.net.websocket import WebSocket, handshake
from minik8s.util.strconv import parse_bool

log = logging.getLogger(__name__)

type Handler = Callable[[Request], Awaitable[Response]]
type OpenSession = Callable[[StreamOptions], Awaitable[ExecSession]]


class _Hijacked(Response):
    """A response that sends nothing, because the connection was hijacked for an upgrade."""

    @override
    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        return


def exec(kubelet: Host) -> Handler:
    """Return the handler of ``/exec``, which runs a command in a container."""

    async def handler(request: Request) -> Response:
        pod, container = find(kubelet, request)
        container_id = running_container(kubelet, pod, container["name"])
        command = request.query_params.getlist("command")
        if not command:
            raise RequestError(400, "you must specify at least 1 command for the container")
        options = _stream_options(request)

        async def open_session(options: StreamOptions) -> ExecSession:
            return await kubelet.runtime.exec(container_id, command, stdin=options.stdin, tty=options.tty)

        return await serve_session(request, options, open_session)

    return handler


def attach(kubelet: Host) -> Handler:
    """Return the handler of ``/attach``, which connects to a container's main process."""

    async def handler(request: Request) -> Response:
        pod, container = find(kubelet, request)
        container_id = running_container(kubelet, pod, container["name"])
        options = _stream_options(request)

        async def open_session(options: StreamOptions) -> ExecSession:
            return await kubelet.runtime.attach(container_id, stdin=options.stdin, tty=options.tty)

        return await serve_session(request, options, open_session, exit_code=False)

    return handler


def port_forward(kubelet: Host) -> Handler:
    """Return the handler of ``/portForward``, which connects to ports in a pod's sandbox."""

    async def handler(request: Request) -> Response:
        workers = kubelet.workers
        parts = request.path_params
        pod = workers.pod(parts["namespace"], parts["pod"]) if workers is not None else None
        if pod is None:
            raise RequestError(404, f'pod "{parts["pod"]}" not found\n')
        ready = kubelet.cache.pod(pod["metadata"]["uid"]).ready_sandboxes
        if not ready:
            raise RequestError(500, f'pod "{parts["pod"]}" has no running sandbox')

        async def connect(port: int) -> Any:
            return await kubelet.runtime.port_forward(ready[0].id, port)

        return await serve_ports(request, connect)

    return handler


# --- negotiation ------------------------------------------------------------------------------------------------


def _stream_options(request: Request) -> StreamOptions:
    def flag(name: str) -> bool:
        return bool(parse_bool(request.query_params.get(name, "")))

    options = StreamOptions(flag("input"), flag("output"), flag("error"), flag("tty"))
    if not (options.stdin or options.stdout or options.stderr):
        raise RequestError(400, "you must specify at least 1 of stdin, stdout, stderr")
    if options.tty and options.stderr:
        options.stderr = False  # a TTY merges stderr into stdout
    return options


def _upgrade(request: Request) -> str:
    if "upgrade" not in request.headers.get("connection", "").lower():
        raise RequestError(400, "Upgrade request required")
    return request.headers.get("upgrade", "").lower()


def _offered(request: Request, header: str) -> list[str]:
    return [part.strip() for value in request.headers.getlist(header) for part in value.split(",") if part.strip()]


def _choose(offered: Iterable[str], supported: Iterable[str]) -> str | None:
    """Return the first of the ``supported`` protocols that the client has offered, or None."""
    offered = set(offered)
    return next((protocol for protocol in supported if protocol in offered), None)


def _upgrade_websocket(request: Request, protocol: str) -> tuple[WebSocket, relay.Connection]:
    reader, writer = request.scope["connection"].take_over()
    writer.write(handshake(request.headers.get("sec-websocket-key", ""), protocol))
    return WebSocket(reader, writer), (reader, writer)


def _upgrade_spdy(request: Request, protocol: str) -> tuple[SpdyConnection, relay.Connection]:
    reader, writer = request.scope["connection"].take_over()
    headers = {"Connection": "Upgrade", "Upgrade": "SPDY/3.1", "X-Stream-Protocol-Version": protocol}
    writer.write(encode_response_head(101, headers.items()))
    return SpdyConnection(relay.chunks(reader), partial(relay.send, writer)), (reader, writer)


def _no_protocol(offered: list[str], supported: Iterable[str]) -> RequestError:
    return RequestError(
        403,
        f"unable to upgrade: unable to negotiate protocol: client supports {offered}, server accepts {list(supported)}",
    )


# --- exec and attach --------------------------------------------------------------------------------------------


async def serve_session(
    request: Request, options: StreamOptions, open_session: OpenSession, *, exit_code: bool = True
) -> Response:
    """Negotiate a protocol, upgrade the connection, and run an exec or attach session on it to its end."""
    upgrade = _upgrade(request)
    if upgrade == "websocket":
        offered = _offered(request, "sec-websocket-protocol")
        supported: tuple[str, ...] = remotecommand.WEBSOCKET_PROTOCOLS
        protocol = _choose(offered, supported) if offered else ""
        if protocol is None:
            raise _no_protocol(offered, supported)
        socket, hijacked = _upgrade_websocket(request, protocol)
        streams: Any = WebSocketStreams(socket, protocol, options)
        reading = None
    elif upgrade == "spdy/3.1":
        offered = _offered(request, "x-stream-protocol-version")
        supported = remotecommand.SPDY_PROTOCOLS
        protocol = _choose(offered, supported) if offered else "channel.k8s.io"
        if protocol is None:
            raise _no_protocol(offered, supported)
        connection, hijacked = _upgrade_spdy(request, protocol)
        streams = SpdyStreams(connection, options)
        reading = asyncio.create_task(connection.run())
    else:
        raise RequestError(400, f"unable to upgrade: unknown protocol {upgrade!r}")
    status = protocol.startswith(("v4", "v5"))
    with contextlib.closing(hijacked[1]):
        try:
            await streams.open()
            if status and isinstance(streams, SpdyStreams):
                # kubectl takes a SPDY connection that breaks before the Status for a success, and one that breaks in
                # the middle of it for an error. So begin the Status now.
                await streams.write(remotecommand.ERROR, b" ")
            await _run_session(streams, options, open_session, status=status, exit_code=exit_code)
        except (OSError, TimeoutError) as error:
            log.info("%s: %s", request.url.path, error)
        finally:
            if reading is not None:
                reading.cancel()
                await asyncio.gather(reading, return_exceptions=True)
        await relay.close(*hijacked)
    return _Hijacked()


async def _run_session(
    streams: Any, options: StreamOptions, open_session: OpenSession, *, status: bool, exit_code: bool
) -> None:
    try:
        session = await open_session(options)
        await remotecommand.serve(session, streams, options, status=status, exit_code=exit_code)
    except RuntimeServiceError as error:  # some runtimes report a missing program only now
        text = f"error executing command in container: {error}"
        report = orjson.dumps(remotecommand.failure_status(text)) if status else text.encode()
        await streams.write(remotecommand.ERROR, report)
        await streams.close()


# --- port-forward -----------------------------------------------------------------------------------------------


async def serve_ports(request: Request, connect: portforward.Connect) -> Response:
    """Upgrade the connection to SPDY, to SPDY over WebSocket or to WebSocket channels, and forward until it closes."""
    upgrade = _upgrade(request)
    if upgrade == "spdy/3.1":
        offered = _offered(request, "x-stream-protocol-version")
        if offered and portforward.SPDY_PROTOCOL not in offered:
            raise _no_protocol(offered, [portforward.SPDY_PROTOCOL])
        connection, hijacked = _upgrade_spdy(request, portforward.SPDY_PROTOCOL)
        work = portforward.serve_spdy(connection, connect)
    elif upgrade == "websocket":
        offered = _offered(request, "sec-websocket-protocol")
        if portforward.TUNNEL_PROTOCOL in offered:
            socket, hijacked = _upgrade_websocket(request, portforward.TUNNEL_PROTOCOL)
            work = portforward.serve_spdy(SpdyConnection(socket.messages(), socket.send), connect)
        else:
            protocol = _choose(offered, portforward.WEBSOCKET_PROTOCOLS) if offered else ""
            ports = _ports(request)
            if protocol is None:
                raise _no_protocol(offered, (portforward.TUNNEL_PROTOCOL, *portforward.WEBSOCKET_PROTOCOLS))
            socket, hijacked = _upgrade_websocket(request, protocol)
            work = portforward.serve_websocket(socket, ports, connect)
    else:
        raise RequestError(400, f"unable to upgrade: unknown protocol {upgrade!r}")
    with contextlib.closing(hijacked[1]):
        await work
        await relay.close(*hijacked)
    return _Hijacked()


def _ports(request: Request) -> list[int]:
    try:
        ports = [int(p) for value in request.query_params.getlist("port") for p in value.split(",")]
    except ValueError:
        ports = []
    if not ports or any(not 0 < port < 65536 for port in ports):
        raise RequestError(400, "query parameter 'port' is required: numbers between 1 and 65535")
    return ports
