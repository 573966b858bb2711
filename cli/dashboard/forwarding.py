"""Opens an application on a loopback port, by port-forwarding, so that the dashboard can link to it.

The port is another origin than the dashboard's, so what the application serves cannot use the gateway.
"""

import asyncio
import contextlib
import os
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.selectors import from_label_selector, from_set
from minik8s.cli.cmd.portforward import parse_ports, relay
from minik8s.cli.resource.pods import order
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError

#: The variable that names the one port which the browser can reach, if the dashboard runs in a container.
PUBLISHED_PORT = "MK8S_DASHBOARD_PUBLISHED_PORT"


async def forward(session: Session, path: str, port: str) -> AsyncGenerator[bytes]:
    """Yield the number of a local port that leads to a port of the Service, Pod or workload at ``path``, and serve it
    until cancelled. Each connection chooses its pod, so the port outlasts a rollout. Raises CliError if none runs.
    """

    async def carry(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await relay(session, *await _target(session, path, port), reader, writer)

    async with listening(carry) as local_port:
        await _target(session, path, port)
        yield b"%d" % local_port
        await asyncio.Event().wait()


def opens_ports() -> bool:
    """Return whether the browser can reach a port that this process opens."""
    return not os.environ.get(PUBLISHED_PORT)


@contextlib.asynccontextmanager
async def listening(
    carry: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]],
) -> AsyncIterator[int]:
    """Yield a free loopback port, and pass its connections to ``carry``. An error that it raises becomes a 502."""
    if not opens_ports():
        raise CliError(
            "a dashboard in a container cannot open ports on your machine: "
            "give the application a NodePort Service, or run ./mk8s dashboard outside the container"
        )
    connections: set[asyncio.Task[None]] = set()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await carry(reader, writer)
        except (ApiError, CliError, TransportError) as error:
            writer.write(f"HTTP/1.0 502 Bad Gateway\r\nContent-Type: text/plain\r\n\r\nmk8s: {error}\n".encode())
        except OSError:
            pass  # one end has closed the connection
        finally:
            writer.close()

    def connected(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(serve(reader, writer))
        connections.add(task)
        task.add_done_callback(connections.discard)

    with contextlib.closing(await asyncio.start_server(connected, "127.0.0.1", 0)) as server:
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            for task in connections:
                task.cancel()


async def _target(session: Session, path: str, port: str) -> tuple[Object, int]:
    """Return a running pod of the object at ``path``, a ready one if possible, and the pod's number for ``port``."""
    obj = await session.client.json("GET", path)
    service = obj if obj["kind"] == "Service" else None
    pods = [obj] if obj["kind"] == "Pod" else []
    if spec_selector := obj["spec"].get("selector"):
        selector = from_set(spec_selector) if service else from_label_selector(spec_selector)
        listed = await session.client.resource("v1", "pods").list(meta.namespace(obj), label_selector=str(selector))
        pods = listed["items"]
    running = [pod for pod in pods if pod["status"].get("phase") == "Running" and not meta.is_deleting(pod)]
    if not running:
        raise CliError(f"{obj['kind']} {meta.name(obj)} has no running pod")
    pod = min(running, key=order)
    return pod, parse_ports(port, pod, service)[1]
