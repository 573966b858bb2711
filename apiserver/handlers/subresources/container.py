"""Finds the pod, container and node that a log, exec or attach request addresses."""

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.request import Request

_CONTAINER_FIELDS = ("initContainers", "containers", "ephemeralContainers")


async def find_pod(request: Request, endpoint: Endpoint) -> Object:
    info = request.info
    await endpoint.cacher.consistent()
    entry = endpoint.cache.get(endpoint.key(info.namespace, info.name))
    if entry is None:
        raise endpoint.not_found(info.name)
    return endpoint.decode_entry(entry)


def choose_container(pod: Object, requested: str) -> str:
    """Return the requested container's name, or the pod's only container. Raises upstream's 400 if it is unknown or
    ambiguous.
    """
    name = pod["metadata"]["name"]
    spec = pod["spec"]
    containers = [c["name"] for c in spec.get("containers") or ()]
    names = [c["name"] for field in _CONTAINER_FIELDS for c in spec.get(field) or ()]
    if requested:
        if requested not in names:
            raise errors.bad_request(f"container {requested} is not valid for pod {name}")
        return requested
    if len(containers) == 1:
        return containers[0]
    if not containers:
        raise errors.bad_request(f"a container name must be specified for pod {name}")
    raise errors.bad_request(f"a container name must be specified for pod {name}, choose one of: [{' '.join(names)}]")


def node_of(pod: Object, context: Context) -> Object:
    """Return the pod's Node. Raises 400 if the pod is unscheduled, and 404 if the node is gone."""
    name = pod["spec"].get("nodeName")
    if not name:
        raise errors.bad_request(f"pod {pod['metadata']['name']} does not have a host assigned")
    return find_node(name, context, reported_as="pods")


def find_node(name: str, context: Context, reported_as: str = "nodes") -> Object:
    """Return a Node from the cache. As upstream, the 404 for a missing one names the resource ``reported_as``."""
    endpoint = context.endpoint("", "nodes")
    entry = endpoint.cache.get(name)
    if entry is None:
        raise context.endpoint("", reported_as).not_found(name)
    return endpoint.decode_entry(entry)
