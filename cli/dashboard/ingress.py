"""Opens an Ingress on a loopback port, so that a browser reaches it without an entry in ``/etc/hosts``.

Each request goes to the address in the Ingress's status, under the rule's host name, so the Ingress routes it as any
other. A connection carries one request, or a WebSocket, so only its first heads need rewriting.
"""

import asyncio
import contextlib
import ipaddress
import re
import ssl
from collections.abc import AsyncGenerator
from functools import partial
from typing import NamedTuple

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli.dashboard import forwarding, guard
from minik8s.cli.localcluster.lookup import home_of
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.net import relay, socketerror
from minik8s.net.http1.heads import RequestHead
from minik8s.net.http1.parser import BadHead
from minik8s.net.http1.reading import read_head
from minik8s.net.httprequest import encode_head
from minik8s.net.tls import truststore, unverified

_CONNECT_SECONDS = 10.0


class Site(NamedTuple):
    """Where an Ingress serves a ``host``, which is empty for a rule without one. ``tls`` is None for plain HTTP."""

    host: str
    address: str
    port: int
    tls: ssl.SSLContext | None


async def open_ingress(session: Session, path: str, host: str) -> AsyncGenerator[bytes]:
    """Yield the number of a local port that leads to a rule's host of the Ingress at ``path``, and serve it until
    cancelled. ``*`` stands for no host. Raises CliError if this machine cannot connect to the Ingress.
    """
    site = site_of(await session.client.json("GET", path), host, is_local=home_of(session.config) is not None)
    async with forwarding.listening(partial(carry, site)) as port:
        _, probe = await _connect(site)
        probe.close()
        yield b"%d" % port
        await asyncio.Event().wait()


def site_of(ingress: Object, host: str, *, is_local: bool) -> Site:
    """Return where the Ingress serves a rule's host. Only a cluster on this machine is trusted with any certificate."""
    entries = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress")
    if not entries:
        raise CliError(f"no ingress controller has given {meta.name(ingress)} an address")
    ip = entries[0].get("ip")
    if ip and ipaddress.ip_address(ip).is_loopback and not is_local:
        raise CliError(f"the Ingress answers at {ip} on the cluster's own machine: run mk8s dashboard there")

    ports = [entry["port"] for entry in entries[0].get("ports") or ()]  # HTTP's and then HTTPS's
    name = "" if host == "*" else host.replace("*", "www")
    address = ip or entries[0]["hostname"]
    if any(host in (entry.get("hosts") or ()) for entry in ingress["spec"].get("tls") or ()):
        tls = unverified.context() if is_local else truststore.client_context()
        return Site(name, address, ports[1] if len(ports) > 1 else 443, tls)
    return Site(name, address, ports[0] if ports else 80, None)


async def _connect(site: Site) -> relay.Connection:
    name = site.host if site.tls else None
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            return await asyncio.open_connection(site.address, site.port, ssl=site.tls, server_hostname=name)
    except OSError as error:
        why = socketerror.reason(error) or "timed out"
        raise CliError(f"cannot reach the Ingress at {site.address}, port {site.port}: {why}") from None


async def carry(site: Site, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Pass one request of the browser to the Ingress, and its response back. Raises CliError if it cannot be sent."""
    try:
        request = RequestHead(await read_head(reader))
    except BadHead as error:
        raise CliError(f"this port speaks plain HTTP: {error}") from None
    except asyncio.IncompleteReadError:
        return  # browsers open spare connections
    local = dict(request.headers).get("host", "")
    if not guard.is_loopback(local):  # against DNS rebinding, which the application can no longer notice
        raise CliError("open this port as 127.0.0.1 or localhost")

    server_reader, server_writer = await _connect(site)
    with contextlib.closing(server_writer):
        server_writer.write(_for_ingress(request, local, site))
        hang_up = partial(relay.hang_up, server_writer)
        async with relay.uploading(relay.chunks(reader), partial(relay.send, server_writer), hang_up):
            try:
                head = await read_head(server_reader)
            except BadHead, asyncio.IncompleteReadError:
                raise CliError("the Ingress sent no HTTP response") from None
            relay.reset_on_close(writer.transport)
            writer.write(_for_browser(head, local, site))
            async for data in relay.chunks(server_reader):
                await relay.send(writer, data)
    await relay.close(reader, writer)


def _for_ingress(request: RequestHead, local: str, site: Site) -> bytes:
    """Return the request's head as a browser would send it to the site itself."""
    host = site.host or local
    origin = f"{'https' if site.tls else 'http'}://{host}"
    headers = [("host", host), ("connection", "upgrade" if "upgrade" in dict(request.headers) else "close")]
    for name, value in request.headers:
        if name in ("origin", "referer") and f"{value}/".startswith(f"http://{local}/"):
            headers.append((name, origin + value.removeprefix(f"http://{local}")))
        elif name not in ("host", "connection"):
            headers.append((name, value))
    return encode_head(request.method, request.target, headers)


def _for_browser(head: bytes, local: str, site: Site) -> bytes:
    """Return the response's head, in which a redirect within the site leads to the local port."""
    scheme = "https?" if site.tls else "http"
    own = rf"(?im)^location: *{scheme}://{re.escape(site.host or local)}(?::{site.port})?(?=[/?#\r])"
    return re.sub(own.encode(), lambda _: f"Location: http://{local}".encode(), head)
