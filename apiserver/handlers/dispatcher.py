"""Dispatches a resource request to the handler for its verb or subresource, or to an aggregated API."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

from minik8s.apimachinery.errors import StatusError, not_acceptable
from minik8s.apimachinery.patch import MERGE_PATCH, STRATEGIC_MERGE_PATCH
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.authorization.action import action_of
from minik8s.apiserver.context import Context
from minik8s.apiserver.encoding.negotiation import JSON_TYPE, YAML_TYPE, only_protobuf
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import componentstatus, decode, reviews
from minik8s.apiserver.handlers.create import create
from minik8s.apiserver.handlers.delete import delete, delete_collection
from minik8s.apiserver.handlers.events import EventLeases
from minik8s.apiserver.handlers.patch import patch_object
from minik8s.apiserver.handlers.read import get, list_
from minik8s.apiserver.handlers.subresources import SUBRESOURCES, binding
from minik8s.apiserver.handlers.update import update
from minik8s.apiserver.handlers.watch import watch
from minik8s.apiserver.protobuf.decode import MalformedBody, message_name
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, Stream, not_allowed, not_found_response
from minik8s.apiserver.timeslice import set_direct

type Result = Response | Stream
type Handler = Callable[[Request, Endpoint], Awaitable[Result]]
_OVER_ALL_NAMESPACES = ("list", "watch")
#: A WebSocket opens these with GET, but they also require the create verb (as upstream since 1.35).
_NEED_CREATE = ("pods/exec", "pods/attach", "pods/portforward")
_SMALL_BYTES = 16 * 1024
#: Formats in which a small body cannot expand, as YAML's aliases and a JSON patch's copies can.
_LITERAL_MEDIA = (decode.JSON, decode.PROTOBUF, MERGE_PATCH, STRATEGIC_MERGE_PATCH)
_GROUPS_WITH_CEL = ("admissionregistration.k8s.io", "apiextensions.k8s.io", "resource.k8s.io")


class ResourceDispatcher:
    """Picks and calls the handler for each request to a built-in, custom or aggregated resource."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._chain = context.admission
        self._events = EventLeases(context.store, context.options.event_ttl)
        self._verbs: dict[str, Handler] = {
            "get": get,
            "list": list_,
            "watch": watch,
            "create": self._create,
            "update": self._update,
            "patch": self._patch,
            "delete": lambda request, endpoint: delete(request, endpoint, self._chain),
            "deletecollection": lambda request, endpoint: delete_collection(request, endpoint, self._chain),
        }

    async def serve(self, request: Request) -> Result | None:
        """Return the response to a resource request, or None if the handler has upgraded the connection."""
        if self._context.is_aggregated(request.info.path):
            return await self._context.aggregation.serve(request)
        resource = request.info.resource
        if resource is None or (resource.definition is not None and resource not in self._context.endpoints):
            resource = await self._context.resolve_resource(request)  # its CRD may just have been created or changed
        if resource is None:
            if self._context.is_aggregated(request.info.path):  # its APIService may be new
                return await self._context.aggregation.serve(request)
            return not_found_response(request)
        info = request.info
        accept = request.header(b"accept")
        if only_protobuf(accept) and "as=PartialObjectMetadata" not in accept:
            _check_protobuf(resource)
        if accept == "application/*" and resource.definition is None and not info.subresource:
            raise not_acceptable((JSON_TYPE, YAML_TYPE))  # upstream's router for built-in kinds knows only */*
        if request.method == "HEAD" and info.subresource != "proxy":
            raise not_allowed()
        if resource.deprecation:
            request.warnings.append(resource.deprecation)
        if resource.kind == "Secret" and info.verb in ("update", "patch") and self._context.store.has_edited_keys():
            request.warnings.append(
                "the encryption configuration was edited, but this API server uses the previous keys until it restarts"
            )
        endpoint = self._context.endpoints.get(resource)
        if endpoint is not None and _is_small_write(request, endpoint):
            set_direct(True)  # too little work to be worth running in time slices
        if info.subresource:
            return await self._subresource(request)
        if not resource.stored and info.verb in resource.verbs:
            if resource.kind == "ComponentStatus":
                return await componentstatus.read(request, resource, self._context)
            if not info.name:
                return await self._create_virtual(request)
        if info.verb not in resource.verbs or endpoint is None or (info.verb == "create" and info.name):
            raise not_allowed()
        if resource.namespaced and not info.namespace and info.verb not in _OVER_ALL_NAMESPACES:
            raise not_allowed()
        return await self._verbs[info.verb](request, endpoint)

    async def _subresource(self, request: Request) -> Result | None:
        info = request.info
        assert info.resource is not None, "the caller has checked"
        name = f"{info.plural}/{info.subresource}"
        handlers = SUBRESOURCES.get(name) or SUBRESOURCES.get(info.subresource)
        if handlers is None:
            raise StatusError(501, "NotImplemented", f"{name} is not served yet")
        handler = handlers.get(info.verb)
        if handler is None:
            raise not_allowed()
        if info.verb != "create" and name in _NEED_CREATE:
            await self._check_create(request)
        return await handler(request, self._context.endpoints[info.resource], self._context)

    async def _create_virtual(self, request: Request) -> Result:
        """Handle a POST that stores no object of its kind: a review, or the legacy ``bindings`` resource."""
        resource = request.info.resource
        assert resource is not None, "the caller has checked"
        if resource.kind == "Binding":
            return await binding.create_old(request, self._context)
        return await reviews.create(request, self._context)

    async def _create(self, request: Request, endpoint: Endpoint) -> Result:
        lease = await self._lease(endpoint)
        return await create(request, endpoint, self._chain, lease)

    async def _update(self, request: Request, endpoint: Endpoint) -> Result:
        lease = await self._lease(endpoint)
        return await update(request, endpoint, self._chain, lease=lease, check_create=self._check_create)

    async def _patch(self, request: Request, endpoint: Endpoint) -> Result:
        lease = await self._lease(endpoint)
        return await patch_object(request, endpoint, self._chain, lease=lease, check_create=self._check_create)

    async def _lease(self, endpoint: Endpoint) -> int:
        """Return the etcd lease with which Events expire, or 0 for any other resource."""
        return await self._events.lease() if endpoint.resource.storage_prefix == "events" else 0

    async def _check_create(self, request: Request) -> None:
        """Raise 403 unless the user also has the create verb, which create-on-update and pod streams require."""
        await self._context.authorizer.require(request.user, replace(action_of(request), verb="create"))


def _is_small_write(request: Request, endpoint: Endpoint) -> bool:
    """Return whether a request writes a small body to a small object, of a kind whose validation involves no CEL."""
    info = request.info
    if info.verb not in ("create", "update", "patch"):
        return False
    if endpoint.resource.definition is not None or endpoint.resource.group in _GROUPS_WITH_CEL:
        return False
    length = request.header(b"content-length")
    if not length.isdigit() or int(length) > _SMALL_BYTES or decode.media_type(request) not in _LITERAL_MEDIA:
        return False
    entry = endpoint.cache.get(endpoint.key(info.namespace, info.name))
    return entry is None or len(entry.body) <= _SMALL_BYTES


def _check_protobuf(resource: Resource) -> None:
    """Raise 406 if the kind has no protobuf encoding. Call before making a change that could not be reported."""
    try:
        message_name(resource.api_version, resource.kind)
    except MalformedBody:
        raise not_acceptable((JSON_TYPE, YAML_TYPE)) from None
