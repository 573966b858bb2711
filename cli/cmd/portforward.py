"""``mk8s port-forward``: forwards local ports to a pod, one WebSocket per connection. Upstream:
``kubectl/pkg/cmd/portforward``.
"""

import asyncio
import contextlib
import os
import sys
from functools import partial
from typing import Any

from minik8s.api.pod import is_terminal
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import PodRunningTimeoutFlags
from minik8s.cli.resource import pods
from minik8s.cli.resource.builder import parse_names
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session, concurrent
from minik8s.cluster.state.clone import CLONE_VARIABLE
from minik8s.kubeclient import streams
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.net.relay import chunks, close, reset_after_flush, reset_on_close, send, uploading

_MAX_PORT = 65535
#: The channels of a port-forward stream.
_DATA = 0
_ERROR = 1
#: Only with the first, which our kubelet speaks, can the pod be told that the local client has finished sending.
_PROTOCOLS = ["v5.portforward.minik8s.io", "v4.channel.k8s.io"]
_IN_ADMIN = (
    "Warning: this listens inside the admin container, which your machine does not reach. Use a NodePort Service, "
    "or run this on your machine, in the clone: kubectl --kubeconfig kubeconfig port-forward ..."
)


class PortForwardOptions(PodRunningTimeoutFlags):
    address: list[str] = flags.string_slice("local addresses to listen on (default: localhost)")


@declare(
    "port-forward",
    PortForwardOptions,
    usage="TYPE/NAME [options] [LOCAL_PORT:]REMOTE_PORT [...[LOCAL_PORT_N:]REMOTE_PORT_N]",
    examples="""
    mk8s port-forward pod/web-0 8080:80
    mk8s port-forward service/web 8080:http
    """,
)
@concurrent
async def forward(session: Session, options: PortForwardOptions) -> int:
    """Forward the ports until the connection to the pod is lost. Never returns normally."""
    if len(options.words) < 2:
        raise UsageError("TYPE/NAME and list of ports are required for port-forward")
    target, *port_specs = options.words
    service = await _service(session, target)
    pod = await pods.pod_of(session, target)
    ports = [parse_ports(text, pod, service) for text in port_specs]
    phase = (pod.get("status") or {}).get("phase")
    if phase != "Running":
        raise CliError(f"unable to forward port because pod is not running. Current status={phase}")

    if CLONE_VARIABLE in os.environ:
        print(_IN_ADMIN, file=sys.stderr, flush=True)
    lost = asyncio.Event()
    servers = []
    for local, remote in ports:
        opened = await _listen(session, options, pod, local, remote, lost)
        if not opened:
            raise CliError(f"unable to listen on any of the requested ports: [{{{local} {remote}}}]")
        servers += opened

    watching = asyncio.create_task(_watch_pod(session, pod, lost))
    try:
        await lost.wait()
    finally:
        watching.cancel()
        for server in servers:
            server.close()
    raise CliError("lost connection to pod")


async def _watch_pod(session: Session, pod: Object, lost: asyncio.Event) -> None:
    """Set ``lost`` when the pod is gone or has ended. If it cannot be watched, the next connection finds that out."""
    meta = pod["metadata"]
    client = session.client.resource("v1", "pods")
    field = f"metadata.name={meta['name']}"
    with contextlib.suppress(ApiError, TransportError):
        while True:
            listed = await client.list(meta["namespace"], field_selector=field)
            if not any(p["metadata"]["uid"] == meta["uid"] and _is_running(p) for p in listed["items"]):
                lost.set()
                return
            version = listed["metadata"]["resourceVersion"]
            async for event in client.watch(
                meta["namespace"], resource_version=version, field_selector=field, bookmarks=False
            ):
                if event.type == "DELETED" or not _is_running(event.object):
                    break


def _is_running(pod: Object) -> bool:
    return not is_terminal(pod)


async def _service(session: Session, target: str) -> Object | None:
    if "/" not in target:
        return None
    _, [item] = await parse_names(session, [target])
    if (item.resource.group, item.resource.kind) != ("", "Service"):
        return None
    return await item.resource.at(session.client).get(item.name, item.namespace)


def parse_ports(text: str, pod: Object, service: Object | None) -> tuple[int, int]:
    """Parse ``8080:80``, ``80``, ``:80`` or ``http`` into the local port and the pod's port."""
    local, colon, remote = text.partition(":")
    remote = remote if colon else local
    port = _target_port(remote, service) if service else remote
    number = int(port) if str(port).isdigit() else _named_port(str(port), pod)
    if colon and local and not (local.isdigit() and int(local) <= _MAX_PORT):
        raise CliError(f"error parsing local port '{local}': it must be a number from 0 to 65535")
    if not 0 < number <= _MAX_PORT:
        raise CliError(f"error parsing remote port '{remote}': it must be a number from 1 to 65535")
    if colon:
        return (int(local) if local else 0), number
    return (int(remote) if remote.isdigit() else number), number


def _target_port(text: str, service: Object) -> Any:
    """Return the target port of the Service port with this number or name."""
    for port in service["spec"].get("ports") or []:
        if text in (str(port["port"]), port.get("name")):
            headless = service["spec"].get("clusterIP") == "None"
            return port["port"] if headless else port.get("targetPort", port["port"])
    name = service["metadata"]["name"]
    raise CliError(f"Service {name} does not have a service port {text}")


def _named_port(name: str, pod: Object) -> int:
    for container in pod["spec"]["containers"]:
        for port in container.get("ports") or []:
            if port.get("name") == name:
                return int(port["containerPort"])
    raise CliError(f"Pod '{pod['metadata']['name']}' does not have a named port '{name}'")


async def _listen(
    session: Session, options: PortForwardOptions, pod: Object, local: int, remote: int, lost: asyncio.Event
) -> list[asyncio.Server]:
    """Listen on the port ``local`` of each ``--address``, and return the servers that could be started."""
    addresses = []
    for name in options.address or ["localhost"]:
        addresses += ["127.0.0.1", "::1"] if name == "localhost" else [name]

    async def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        print(f"Handling connection for {local}", flush=True)
        try:
            await relay(session, pod, remote, reader, writer)
        except (ApiError, TransportError, OSError) as error:
            print(f"error forwarding port {remote} to pod {pod['metadata']['name']}: {error}", file=sys.stderr)
            if not isinstance(error, OSError):  # which is the local client's
                lost.set()
        except asyncio.CancelledError:
            pass  # the command is ending
        finally:
            writer.close()

    servers = []
    failures = []
    for address in addresses:
        try:
            server = await asyncio.start_server(connected, address, local)
        except OSError as error:
            failures.append(str(error.strerror or error))
            continue
        local = server.sockets[0].getsockname()[1]
        host = f"[{address}]" if ":" in address else address
        print(f"Forwarding from {host}:{local} -> {remote}", flush=True)
        servers.append(server)
    if not servers:
        print(f"Unable to listen on port {local}: {'; '.join(failures)}", file=sys.stderr)
    return servers


async def relay(
    session: Session, pod: Object, remote: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
) -> None:
    """Relay one local connection to the pod's port, in both directions, until the pod closes it.

    Once the stream is open, any failure resets the local connection, so that its client sees an error.
    """
    meta = pod["metadata"]
    path = session.client.resource("v1", "pods").path(meta["namespace"], meta["name"], "portforward")
    async with streams.connect(session.client, path, {"ports": remote}, _PROTOCOLS) as channels:
        reset_on_close(writer.transport)
        async with uploading(chunks(reader), partial(channels.send, _DATA), partial(_finish, channels, writer)):
            try:
                is_complete = await _receive_from_pod(channels, remote, writer)
            except TransportError:
                if writer.is_closing():  # we hung up, so the pod is not lost
                    return
                await reset_after_flush(writer.transport)
                raise
    if is_complete:
        await close(reader, writer)
    else:
        await reset_after_flush(writer.transport)


async def _finish(channels: streams.Channels, local: asyncio.StreamWriter) -> None:
    """Pass on the end of the local client's data. If its connection broke, it reads no answer either."""
    await channels.finish(_DATA)
    if local.is_closing():
        await channels.hang_up()


async def _receive_from_pod(channels: streams.Channels, remote: int, writer: asyncio.StreamWriter) -> bool:
    """Copy the pod's data to ``writer`` until it ends. Print the errors, and return whether there were none."""
    is_complete = True
    started_channels: set[int] = set()
    async for channel, payload in channels.received():
        if channel not in started_channels:
            # The first two bytes on each channel are the port number.
            started_channels.add(channel)
            payload = payload[2:]
        if channel == _ERROR and payload:
            print(f"an error occurred forwarding {remote}: {payload.decode(errors='replace')}", file=sys.stderr)
            is_complete = False
        elif payload:
            await send(writer, payload)
    return is_complete
