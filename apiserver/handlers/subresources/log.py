"""The ``pods/log`` subresource: streams the kubelet's ``/containerLogs``, with ``follow`` until either side closes."""

from urllib.parse import quote, urlencode

from minik8s.apimachinery import errors
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import sockets
from minik8s.apiserver.handlers.queryoptions import PodLogOptions
from minik8s.apiserver.handlers.subresources.container import choose_container, find_pod, node_of
from minik8s.apiserver.kubelet import raise_for_status
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, Stream

_TEXT = b"text/plain"
_OPTIONS = Resource("", "v1", "PodLogOptions", "", "", namespaced=True)


async def get(request: Request, endpoint: Endpoint, context: Context) -> Response | Stream:
    query = PodLogOptions.from_request(request)
    options = _kubelet_query(request, query)
    as_socket = sockets.is_websocket(request)
    pod = await find_pod(request, endpoint)
    container = choose_container(pod, query.container)
    if not pod["spec"].get("nodeName"):
        return Response(b"", 204, b"")
    target = "/containerLogs/" + "/".join(map(quote, (request.info.namespace, request.info.name, container)))
    if options:
        target += "?" + urlencode(options)
    client = request.scope.get("connection")
    response = await context.kubelets.request(node_of(pod, context), "GET", target, client=client)
    await raise_for_status(response)
    return sockets.log(request, response.body()) if as_socket else Stream(response.body(), content_type=_TEXT)


def _kubelet_query(request: Request, query: PodLogOptions) -> dict[str, str]:
    """Validate ``PodLogOptions`` and convert them to the kubelet's query. Raises 422 for invalid values."""
    field_errors = []
    options = {name: "true" for name in ("follow", "previous", "timestamps") if getattr(query, name)}
    for name, number, minimum in (
        ("tailLines", query.tail_lines, 0),
        ("limitBytes", query.limit_bytes, 1),
        ("sinceSeconds", query.since_seconds, 1),
    ):
        if number is None:
            continue
        conflicts_with_since_time = name == "sinceSeconds" and query.since_time
        if number < minimum and not conflicts_with_since_time:
            detail = "must be greater than 0" if minimum else "must be greater than or equal to 0"
            field_errors.append(errors.invalid_value(name, number, detail))
        options[name] = str(number)

    if query.since_time:
        if "sinceSeconds" in options:
            text = "at most one of `sinceTime` or `sinceSeconds` may be specified"
            field_errors.append(errors.forbidden_field("[]", text))  # how upstream prints an empty path
        options["sinceTime"] = query.since_time
    if query.stream is not None:  # upstream's gate PodLogsQuerySplitStreams is off
        field_errors.append(errors.forbidden_field("stream", "may not be specified"))
    if field_errors:
        raise errors.invalid(_OPTIONS, request.info.name, field_errors)
    return options
