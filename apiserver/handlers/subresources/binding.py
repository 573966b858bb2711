"""The ``pods/binding`` subresource: assigns a pod to a node, once, and sets its ``PodScheduled`` condition."""

from minik8s.apimachinery import errors, meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import commit, decode
from minik8s.apiserver.handlers.create import set_namespace, wipe_system_fields
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.handlers.subresources.admission import admit_created
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

_BINDING = ("", "v1", "Binding")
_RESOURCE = Resource(*_BINDING, "pods/binding", "", namespaced=True)


async def create(request: Request, endpoint: Endpoint, context: Context) -> Response:
    info = request.info
    options = decode.options(request)
    binding = await decode.read(request, endpoint.resource, options.validation, kind=_BINDING)
    set_namespace(binding, endpoint, info.namespace)
    return await bind(request, endpoint, context, binding, info.name, options)


async def create_old(request: Request, context: Context) -> Response:
    """Handle the legacy ``POST .../bindings``, which binds the pod that has the Binding's name."""
    pods = context.endpoint("", "pods")
    options = decode.options(request)
    binding = await decode.read(request, pods.resource, options.validation, kind=_BINDING)
    set_namespace(binding, pods, request.info.namespace)
    wipe_system_fields(binding)  # only the subresource takes the UID as a precondition
    return await bind(request, pods, context, binding, binding["metadata"].get("name") or "", options)


async def bind(
    request: Request, endpoint: Endpoint, context: Context, binding: Object, name: str, options: Options
) -> Response:
    """Set the pod's ``spec.nodeName``, and copy the Binding's metadata to it."""
    namespace = request.info.namespace
    attributes = await admit_created(request, context, name, binding, options)
    metadata = binding.get("metadata") or {}
    if metadata.get("name", "") != name:
        raise errors.bad_request("name in URL does not match name in Binding object")
    node = _target_node(binding.get("target") or {})
    await context.admission.validate(attributes)
    if not name:
        raise errors.bad_request("Name parameter required.")

    async def modify(current: Object) -> Object:
        _check_preconditions(endpoint, metadata, current["metadata"])
        return _bind_copy(current, metadata, node)

    await commit.update(endpoint, endpoint.key(namespace, name), name, modify, dry_run=options.dry_run)
    body = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}
    return json_response(body, request, 201)


def _target_node(target: Object) -> str:
    """Return the name of the node that a Binding targets. Raises 400 if the target is invalid."""
    field_errors = []
    if target.get("kind") not in (None, "", "Node"):
        field_errors.append(errors.not_supported("target.kind", target["kind"], ["Node", "<empty>"]))
    node: str = target.get("name") or ""
    if not node:
        field_errors.append(errors.required("target.name"))
    if field_errors:
        raise errors.bad_request(errors.aggregate(map(str, field_errors)))
    return node


def _check_preconditions(endpoint: Endpoint, required: Object, stored: Object) -> None:
    """Raise 409 if the Binding's metadata has a UID or a resourceVersion that is not the pod's."""
    for field, title in (("uid", "UID"), ("resourceVersion", "ResourceVersion")):
        if required.get(field) and required[field] != stored[field]:
            key = endpoint.store.prefix + endpoint.storage_key(endpoint.key(stored["namespace"], stored["name"]))
            why = (
                f"StorageError: invalid object, Code: 4, Key: {key}, ResourceVersion: 0, AdditionalErrorMsg: "
                f"Precondition failed: {title} in precondition: {required[field]}, "
                f"{title} in object meta: {stored[field]}"
            )
            raise errors.conflict(endpoint.resource, stored["name"], why)


def _bind_copy(current: Object, metadata: Object, node: str) -> Object:
    """Return a copy of the pod that is bound to the node. Raises 409 if the pod cannot be bound."""
    name = current["metadata"]["name"]
    if meta.is_deleting(current):
        raise errors.conflict(_RESOURCE, name, f"pod {name} is being deleted, cannot be assigned to a host")
    if current["spec"].get("nodeName"):
        why = f"pod {name} is already assigned to node {errors.quote(current['spec']['nodeName'])}"
        raise errors.conflict(_RESOURCE, name, why)
    if current["spec"].get("schedulingGates"):
        raise errors.conflict(_RESOURCE, name, f"pod {name} has non-empty .spec.schedulingGates")
    new = copy_of(current)
    new["spec"]["nodeName"] = node
    for field in ("annotations", "labels"):
        if metadata.get(field):
            new["metadata"].setdefault(field, {}).update(metadata[field])
    condition = {"type": "PodScheduled", "status": "True", "lastProbeTime": None}
    meta.set_condition(new.setdefault("status", {}), condition)
    new["status"].pop("nominatedNodeName", None)
    return new
