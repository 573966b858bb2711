"""Finds the pod and container that a request names."""

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response

from minik8s.apimachinery import v1
from minik8s.componentbase import upstream
from minik8s.kubelet.container import spec
from minik8s.kubelet.criapi import ContainerState
from minik8s.kubelet.server.host import Host


class RequestError(Exception):
    """Ends a request with this HTTP status ``code`` and a plain-text message."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code


def find(kubelet: Host, request: Request) -> tuple[v1.Pod, v1.Container]:
    """Return the pod and container named in the request's path. Raises RequestError (404) if either is unknown."""
    parts = request.path_params
    workers = kubelet.workers
    pod = workers.pod(parts["namespace"], parts["pod"], parts.get("uid", "")) if workers is not None else None
    if pod is None:
        raise RequestError(404, f'pod "{parts["pod"]}" not found\n')
    container = spec.container_named(pod, parts["container"])
    if container is None:
        raise RequestError(404, f'container "{parts["container"]}" not found in pod "{parts["pod"]}"\n')
    return pod, container


def running_container(kubelet: Host, pod: v1.Pod, name: str) -> str:
    """Return the ID of the pod's running container ``name``. Raises RequestError (500) if it is not running."""
    container = kubelet.cache.pod(pod["metadata"]["uid"]).container(name)
    if container is None or container.state is not ContainerState.RUNNING:
        raise RequestError(500, f'unable to upgrade connection: container not found ("{name}")')
    return container.id


async def not_found(request: Request, error: HTTPException) -> Response:
    """Answer 404, naming the limit behind it. kubectl shows only the ``Warning`` header, and curl only the body."""
    limit = upstream.limit_at(request.scope["path"])
    return PlainTextResponse(limit or error.detail, 404, {"Warning": f'299 - "{limit}"'} if limit else None)
