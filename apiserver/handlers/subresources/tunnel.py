"""The exec, attach and port-forward subresources: forward the upgrade to the kubelet, then copy bytes both ways.

The API server does not parse the stream, so WebSocket (v4 and v5.channel.k8s.io) and SPDY/3.1 are handled alike.
"""

from collections.abc import Mapping
from urllib.parse import quote, urlencode

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver import forwarding
from minik8s.apiserver.authentication.websocket import without_token
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.queryoptions import PodStreamOptions
from minik8s.apiserver.handlers.subresources.admission import admit_connection
from minik8s.apiserver.handlers.subresources.container import choose_container, find_pod, node_of
from minik8s.apiserver.kubelet import raise_for_status
from minik8s.apiserver.request import Request
from minik8s.net import httpstream
from minik8s.net.httpstream import HttpError

#: The request headers forwarded to the kubelet: those of the upgrade, and no credentials.
_FORWARDED_HEADERS = ("connection", "upgrade", "x-stream-protocol-version")


_MAX_PORT = 65535
_PROTOCOL = b"sec-websocket-protocol"


async def execute(request: Request, endpoint: Endpoint, context: Context) -> None:
    commands = [("command", c) for c in PodStreamOptions.from_request(request).command]
    await _container_stream(request, endpoint, context, "exec", commands)


async def attach(request: Request, endpoint: Endpoint, context: Context) -> None:
    await _container_stream(request, endpoint, context, "attach", [])


async def port_forward(request: Request, endpoint: Endpoint, context: Context) -> None:
    ports = _ports(PodStreamOptions.from_request(request))
    await admit_connection(request, endpoint, context, {"ports": ports})
    pod = await find_pod(request, endpoint)
    node = node_of(pod, context)
    target = f"/portForward/{quote(request.info.namespace)}/{quote(request.info.name)}"
    await _tunnel(request, context, node, target, [("port", str(port)) for port in ports])


async def _container_stream(
    request: Request, endpoint: Endpoint, context: Context, action: str, parameters: list[tuple[str, str]]
) -> None:
    options = PodStreamOptions.from_request(request)
    fields = options.model_dump(include={"stdin", "stdout", "stderr", "tty", "container"})
    command = list(options.command) if action == "exec" else []
    await admit_connection(request, endpoint, context, fields | {"command": command})
    pod = await find_pod(request, endpoint)
    container = choose_container(pod, options.container or "")
    if is_terminal(pod):
        phase = pod["status"]["phase"]
        raise errors.bad_request(f"cannot {action} into a container in a completed pod; current phase is {phase}")
    # The kubelet uses different parameter names.
    for option, parameter in (("stdin", "input"), ("stdout", "output"), ("stderr", "error"), ("tty", "tty")):
        if getattr(options, option):
            parameters.append((parameter, "1"))
    names = (request.info.namespace, request.info.name, container)
    target = f"/{action}/" + "/".join(map(quote, names))
    await _tunnel(request, context, node_of(pod, context), target, parameters)


def _ports(options: PodStreamOptions) -> list[int]:
    """Return the ports to forward. Raises upstream's 400 for one that is not a 16-bit number."""
    ports = []
    for text in options.each_port:
        prefix = f"cannot convert to []int32: strconv.ParseUint: parsing {errors.quote(text)}"
        if not (text.isascii() and text.isdigit()):
            raise errors.bad_request(f"{prefix}: invalid syntax")
        digits = text.lstrip("0") or "0"
        if len(digits) > len(str(_MAX_PORT)) or int(digits) > _MAX_PORT:
            raise errors.bad_request(f"{prefix}: value out of range")
        ports.append(int(digits))
    return ports


def _upgrade_headers(request: Request) -> list[tuple[str, str]]:
    """Return the client's headers for the upgrade, without a bearer token among the WebSocket protocols."""
    headers = []
    for name, raw_value in request.scope["headers"]:
        if name.decode() in _FORWARDED_HEADERS or name.startswith(b"sec-websocket-"):
            value = raw_value.decode("latin-1")
            if name == _PROTOCOL:
                value = without_token(value)
            if value:
                headers.append((name.decode(), value))
    return headers


async def _tunnel(
    request: Request,
    context: Context,
    node: Mapping[str, object],
    target: str,
    parameters: list[tuple[str, str]],
) -> None:
    """Send the upgrade of an admitted connection to the kubelet, and splice the two connections."""
    location = context.kubelets.location(dict(node))
    if "upgrade" not in request.header(b"connection").lower():
        raise errors.bad_request("Upgrade request required")
    headers = _upgrade_headers(request)
    if parameters:
        target += "?" + urlencode(parameters)
    headers.append(("Host", location.authority))
    try:
        response = await forwarding.send(request.scope.get("connection"), location, request.method, target, headers)
    except HttpError as error:
        raise StatusError(500, "", f"error dialing backend: {error}", {}) from None
    if response.status != 101:
        await raise_for_status(response)
        response.close()
        raise StatusError(500, "", f"invalid upgrade response: status code {response.status}", {})
    await httpstream.splice(response, *request.scope["connection"].take_over())
