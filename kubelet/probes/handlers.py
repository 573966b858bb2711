"""Executes one httpGet, tcpSocket, exec or grpc action for a probe or hook. Thresholds are applied by the caller."""

import asyncio
import contextlib
import ipaddress
import re
from dataclasses import dataclass

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.apimachinery.release import MINOR
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import RuntimeService
from minik8s.kubelet.probes import http, path
from minik8s.net.httpstream import HttpError
from minik8s.util.world import current_world

_USER_AGENT = f"kube-probe/1.{MINOR}"
_MAX_OUTPUT = 10 * 1024
#: Go sends only the first value of these.
_SINGLE_HEADERS = ("Host", "User-Agent")
#: Go makes no URL of a host name with one of these.
_NOT_IN_HOST = re.compile(r"[\x00-\x20\x7f/?#@\\^`{|}]")


class HandlerError(Exception):
    """The action could not be executed, which is neither success nor failure (upstream's probe.Unknown)."""


@dataclass(slots=True)
class ProbeResult:
    """The result of one action. ``warning`` marks a success that deserves an event, such as a redirect not followed."""

    good: bool
    output: str = ""
    warning: bool = False


def resolve_port(port: int | str, container: v1.Container) -> int:
    """Resolve a port number, or the name of one of the container's ports, to a number."""
    if isinstance(port, int):
        number = port
    elif port.isdigit():
        number = int(port)
    else:
        number = next((p["containerPort"] for p in container.get("ports") or [] if p.get("name") == port), 0)
        if not number:
            raise HandlerError(f"couldn't find port: {port!r} in container {container['name']}")
    if not 0 < number < 65536:
        raise HandlerError(f"invalid port number: {number}")
    return number


def _url_host(host: str) -> str:
    """Return a host as it is written in a URL. Raises HandlerError for such as ``http://web`` or ``web:80``."""
    if ":" in host:
        with contextlib.suppress(ValueError):
            ipaddress.IPv6Address(host)
            return f"[{host}]"
    elif not _NOT_IN_HOST.search(host):
        return host
    raise HandlerError(f'invalid host "{host}": it must be a name or an IP address')


def http_target(
    action: ReadOnlyObject, container: v1.Container, pod_ip: str, *, user_agent: str = _USER_AGENT
) -> tuple[str, dict[str, str]]:
    """Return the URL and headers of an httpGet action, as :func:`.http.get` takes them.

    Raises HandlerError for an unknown port or an invalid host, and HttpError for a header that cannot be sent.
    """
    scheme = (action.get("scheme") or "HTTP").lower()
    port = resolve_port(action["port"], container)
    authority = f"{_url_host(action.get('host') or pod_ip)}:{port}"
    headers: dict[str, str] = {}
    for header in action.get("httpHeaders") or []:
        name = "-".join(word.capitalize() for word in header["name"].split("-"))
        value = header.get("value") or ""
        if http.VALUE_SEPARATOR in value:
            raise HttpError(f'net/http: invalid header field value for "{name}"')
        if name not in headers:
            headers[name] = value
        elif name not in _SINGLE_HEADERS:
            headers[name] += http.VALUE_SEPARATOR + value
    headers = {"Host": "", "User-Agent": user_agent, "Accept": "*/*"} | headers
    headers["Host"] = headers["Host"] or authority
    for name in ("Accept", "User-Agent"):
        if not headers[name].partition(http.VALUE_SEPARATOR)[0]:
            del headers[name]  # an empty value suppresses the header
    parsed = path.parse(action.get("path") or "/")
    if parsed.authorization:
        headers.setdefault("Authorization", parsed.authorization)
    return f"{scheme}://{authority}{parsed.target}", headers


async def http_get(action: ReadOnlyObject, container: v1.Container, pod_ip: str, timeout: float) -> ProbeResult:
    try:
        url, headers = http_target(action, container, pod_ip)
        response = await http.get(url, headers, timeout)
    except HttpError as error:
        return ProbeResult(False, str(error))
    if response.body_error:  # as upstream, this counts neither as a success nor as a failure
        raise HandlerError(response.body_error)
    if 300 <= response.status < 400:
        return ProbeResult(True, f"Probe terminated redirects, Response body: {response.body}", warning=True)
    if 200 <= response.status < 400:
        return ProbeResult(True, response.body)
    return ProbeResult(False, f"HTTP probe failed with statuscode: {response.status}")


async def tcp_socket(action: ReadOnlyObject, container: v1.Container, pod_ip: str, timeout: float) -> ProbeResult:
    host = action.get("host") or pod_ip
    port = resolve_port(action["port"], container)
    try:
        async with asyncio.timeout(timeout):
            _, writer = await current_world().open_connection(host, port)
    except TimeoutError:
        return ProbeResult(False, f"dial tcp {host}:{port}: i/o timeout")
    except OSError as error:
        return ProbeResult(False, f"dial tcp {host}:{port}: connect: {(error.strerror or str(error)).lower()}")
    except ValueError:  # the resolver refuses such as an empty label
        return ProbeResult(False, f"dial tcp: lookup {host}: no such host")
    writer.transport.abort()
    return ProbeResult(True)


async def exec_command(runtime: RuntimeService, container_id: str, command: list[str], timeout: float) -> ProbeResult:
    try:
        stdout, stderr, code = await runtime.exec_sync(container_id, command, timeout)
    except TimeoutError:
        return ProbeResult(False, f"command timed out: {' '.join(command)!r} timed out after {timeout:g}s")
    except RuntimeServiceError as error:
        raise HandlerError(str(error)) from None
    return ProbeResult(code == 0, (stdout + stderr)[:_MAX_OUTPUT].decode(errors="replace"))


async def grpc_health(action: ReadOnlyObject, pod_ip: str, timeout: float) -> ProbeResult:
    # grpc is large and starts threads, so import it only for such a probe.
    from minik8s.kubelet.probes.grpchealth import check  # noqa: PLC0415

    host = f"[{pod_ip}]" if ":" in pod_ip else pod_ip
    serving, message = await check(f"{host}:{action['port']}", action.get("service") or "", timeout)
    return ProbeResult(serving, message)
