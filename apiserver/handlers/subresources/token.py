"""The ``serviceaccounts/token`` subresource: answers a TokenRequest with a signed, bound token."""

from minik8s.apimachinery import errors, meta, names
from minik8s.apimachinery.errors import FieldError, StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import decode
from minik8s.apiserver.handlers.create import set_namespace
from minik8s.apiserver.handlers.subresources.admission import admit_created
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

_KIND = ("authentication.k8s.io", "v1", "TokenRequest")
_RESOURCE = Resource(*_KIND, "serviceaccounts/token", "", namespaced=True)
_MIN_SECONDS = 600
_MAX_SECONDS = 1 << 32
_DEFAULT_SECONDS = 3600
_BINDABLE_RESOURCES = {"Pod": "pods", "Secret": "secrets", "Node": "nodes"}


async def create(request: Request, endpoint: Endpoint, context: Context) -> Response:
    """Issue a token for the service account, optionally bound to a pod, Secret or node."""
    info = request.info
    options = decode.options(request)
    token_request = await decode.read(request, endpoint.resource, options.validation, kind=_KIND)
    set_namespace(token_request, endpoint, info.namespace)
    token_request.setdefault("spec", {}).setdefault("expirationSeconds", _DEFAULT_SECONDS)
    attributes = await admit_created(request, context, info.name, token_request, options)
    sent_metadata = token_request["metadata"]
    if sent_metadata.get("name") and sent_metadata["name"] != info.name:
        why = "must match the service account name if specified"
        raise errors.invalid(_RESOURCE, info.name, [errors.invalid_value("metadata.name", sent_metadata["name"], why)])

    account = await _lookup(endpoint, endpoint.key(info.namespace, info.name))
    if account is None:
        raise endpoint.not_found(info.name)
    _check_uid(sent_metadata.get("uid"), account)
    spec = token_request.setdefault("spec", {})
    audiences = spec.get("audiences") or list(context.tokens.audiences)
    seconds = spec["expirationSeconds"] if spec.get("expirationSeconds") is not None else _DEFAULT_SECONDS
    _check_expiration(seconds)
    spec["audiences"] = audiences
    spec["expirationSeconds"] = seconds
    sent_metadata |= {"name": info.name, "uid": meta.uid(account), "creationTimestamp": meta.now_rfc3339()}
    await context.admission.validate(attributes)

    max_seconds = int(context.tokens.most_seconds)
    if max_seconds and seconds > max_seconds:
        request.warnings.append(f"requested expiration of {seconds} seconds shortened to {max_seconds} seconds")
        seconds = max_seconds

    bound, node = await _resolve_bound_object(context, account, spec.get("boundObjectRef"))
    if not context.tokens.enabled:
        raise errors.not_found(endpoint.resource, info.name)
    token, expires = context.tokens.sign(account, audiences=audiences, seconds=seconds, bound=bound, node=node)
    spec["expirationSeconds"] = seconds
    metadata = {field: value for field, value in sent_metadata.items() if field not in ("uid", "managedFields")}
    body = {
        "kind": "TokenRequest",
        "apiVersion": "authentication.k8s.io/v1",
        "metadata": metadata,
        "spec": {"boundObjectRef": None, **spec},
        "status": {"token": token, "expirationTimestamp": meta.format_time(expires)},
    }
    return json_response(body, request, 201)


def _check_uid(requested_uid: str | None, account: Object) -> None:
    """Raise 409 if the request is meant for another service account of the same name."""
    name = account["metadata"]["name"]
    uid = account["metadata"]["uid"]
    if requested_uid and requested_uid != uid:
        text = (
            f"Operation cannot be fulfilled on TokenRequest.{_RESOURCE.group} {errors.quote(name)}: "
            f"the UID in the token request ({requested_uid}) does not match the UID of the service account ({uid})"
        )
        raise StatusError(409, "Conflict", text, {"name": name, "group": _RESOURCE.group, "kind": _RESOURCE.kind})


def _check_expiration(seconds: int) -> None:
    field_errors: list[FieldError] = []
    field = "spec.expirationSeconds"
    if seconds < _MIN_SECONDS:
        field_errors.append(errors.invalid_value(field, seconds, "may not specify a duration less than 10 minutes"))
    if seconds > _MAX_SECONDS:
        field_errors.append(errors.invalid_value(field, seconds, "may not specify a duration larger than 2^32 seconds"))
    if field_errors:
        raise errors.invalid(_RESOURCE, "", field_errors)


async def _resolve_bound_object(
    context: Context, account: Object, reference: Object | None
) -> tuple[Object | None, Object | None]:
    """Resolve a TokenRequest's ``boundObjectRef``. Return ``(object, node)``, where ``node`` is the Node of a bound pod
    and otherwise None. It has only a name if that Node does not exist. Both are None if there is no reference.

    Raise 400, 404 or 409 for a bad reference.
    """
    if reference is None:
        return None, None
    kind = reference.get("kind", "")
    name = reference.get("name", "")
    plural = _BINDABLE_RESOURCES.get(kind)
    api_version = reference.get("apiVersion") or ""
    # Upstream ignores the version, and takes a malformed apiVersion for an empty one.
    group, _, version = (api_version if api_version.count("/") <= 1 else "").rpartition("/")
    if plural is None or group:
        raise errors.bad_request(f"cannot bind token to object of type {group}/{version}, Kind={kind}")
    if not name:
        raise errors.bad_request("Name parameter required.")
    if problems := names.path_segment_name(name):
        raise errors.bad_request(f"Name parameter invalid: {errors.quote(name)}: {';'.join(problems)}")

    endpoint = context.endpoint("", plural)
    namespace = account["metadata"]["namespace"]
    key = endpoint.key(namespace if endpoint.resource.namespaced else "", name)
    bound = await _lookup(endpoint, key)
    if bound is None:
        raise errors.not_found(endpoint.resource, name)
    if kind == "Pod" and bound["spec"].get("serviceAccountName", "") != account["metadata"]["name"]:
        text = (
            f"cannot bind token for serviceaccount {errors.quote(account['metadata']['name'])} to pod running with "
            "different serviceaccount name."
        )
        raise errors.bad_request(text)

    uid = bound["metadata"]["uid"]
    if reference.get("uid") and reference["uid"] != uid:
        text = (
            f"Operation cannot be fulfilled on {kind} {errors.quote(name)}: the UID in the bound object reference "
            f"({reference['uid']}) does not match the UID in record. "
            "The object might have been deleted and then recreated"
        )
        raise StatusError(409, "Conflict", text, {"name": name, "kind": kind})

    bound["kind"] = kind
    node_name = bound["spec"].get("nodeName") if kind == "Pod" else None
    if not node_name:
        return bound, None
    node = await _lookup(context.endpoint("", "nodes"), node_name)
    return bound, node or {"metadata": {"name": node_name}}


async def _lookup(endpoint: Endpoint, key: str) -> Object | None:
    """Return an object from the cache, falling back to the store; None if it does not exist."""
    entry = endpoint.cache.get(key)
    if entry is not None:
        return endpoint.decode_entry(entry)
    live = await endpoint.read_from_store(key)
    return live[0] if live is not None else None
