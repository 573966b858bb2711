"""The ``serviceaccounts/token`` subresource: answers a TokenRequest with a signed, bound token."""

from minik8s.apimachinery import errors, meta, names
from minik8s.apimachinery.errors import FieldError, StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apiserver.admission.noderestriction import check_token
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import decode
from minik8s.apiserver.handlers.create import set_namespace
from minik8s.apiserver.handlers.subresources.admission import admit_created
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

_KIND = ("authentication.k8s.io", "v1", "TokenRequest")
_RESOURCE = Resource(*_KIND, "serviceaccounts/token", "", namespaced=True)
_LEAST_SECONDS = 600
_MOST_SECONDS = 1 << 32
_DEFAULT_SECONDS = 3600
_BOUND = {"Pod": "pods", "Secret": "secrets", "Node": "nodes"}


async def create(request: Request, endpoint: Endpoint, context: Context) -> Response:
    info = request.info
    options = decode.options(request)
    asked = await decode.read(request, endpoint.resource, options.validation, kind=_KIND)
    set_namespace(asked, endpoint, info.namespace)
    await admit_created(request, endpoint, context, "token", info.name, asked, options)
    given = asked.get("metadata") or {}
    if given.get("name") and given["name"] != info.name:
        why = "must match the service account name if specified"
        raise errors.invalid(_RESOURCE, info.name, [errors.invalid_value("metadata.name", given["name"], why)])
    account = await _object(endpoint, endpoint.key(info.namespace, info.name))
    if account is None:
        raise endpoint.not_found(info.name)
    _check_uid(given.get("uid"), account)
    spec = asked.setdefault("spec", {})
    audiences = spec.get("audiences") or list(context.tokens.audiences)
    seconds = spec["expirationSeconds"] if spec.get("expirationSeconds") is not None else _DEFAULT_SECONDS
    _check(seconds)
    most = int(context.tokens.most_seconds)
    if most and seconds > most:
        request.warnings.append(f"requested expiration of {seconds} seconds shortened to {most} seconds")
        seconds = most
    bound, node = await _bound(context, account, spec.get("boundObjectRef"))
    if context.authorizer.restricts_nodes:
        check_token(request.user, endpoint.resource, info.name, spec.get("boundObjectRef"), bound)
    if not context.tokens.enabled:
        raise errors.not_found(endpoint.resource, info.name)
    token, expires = context.tokens.sign(account, audiences=audiences, seconds=seconds, bound=bound, node=node)
    spec["audiences"] = audiences
    spec["expirationSeconds"] = seconds
    metadata = {field: value for field, value in given.items() if field not in ("uid", "managedFields")}
    metadata |= {"name": info.name, "namespace": info.namespace, "creationTimestamp": meta.now_rfc3339()}
    answer = {
        "kind": "TokenRequest",
        "apiVersion": "authentication.k8s.io/v1",
        "metadata": metadata,
        "spec": {"boundObjectRef": None, **spec},
        "status": {"token": token, "expirationTimestamp": meta.format_time(expires)},
    }
    return json_response(answer, request, 201)


def _check_uid(wanted: str | None, account: Object) -> None:
    """Raise 409 if the request is meant for another service account of the same name."""
    name = account["metadata"]["name"]
    uid = account["metadata"]["uid"]
    if wanted and wanted != uid:
        text = (
            f"Operation cannot be fulfilled on TokenRequest.{_RESOURCE.group} {errors.quote(name)}: "
            f"the UID in the token request ({wanted}) does not match the UID of the service account ({uid})"
        )
        raise StatusError(409, "Conflict", text, {"name": name, "group": _RESOURCE.group, "kind": _RESOURCE.kind})


def _check(seconds: int) -> None:
    found: list[FieldError] = []
    field = "spec.expirationSeconds"
    if seconds < _LEAST_SECONDS:
        found.append(errors.invalid_value(field, seconds, "may not specify a duration less than 10 minutes"))
    if seconds > _MOST_SECONDS:
        found.append(errors.invalid_value(field, seconds, "may not specify a duration larger than 2^32 seconds"))
    if found:
        raise errors.invalid(_RESOURCE, "", found)


async def _bound(context: Context, account: Object, reference: Object | None) -> tuple[Object | None, Object | None]:
    """Resolve a TokenRequest's ``boundObjectRef``. Return ``(object, node)``, where ``node`` is the Node of a bound pod
    and otherwise None. It has only a name if that Node does not exist. Both are None if there is no reference.

    Raise 400, 404 or 409 for a bad reference.
    """
    if reference is None:
        return None, None
    kind = reference.get("kind", "")
    name = reference.get("name", "")
    plural = _BOUND.get(kind)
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
    found = await _object(endpoint, key)
    if found is None:
        raise errors.not_found(endpoint.resource, name)
    if kind == "Pod" and found["spec"].get("serviceAccountName", "") != account["metadata"]["name"]:
        text = (
            f"cannot bind token for serviceaccount {errors.quote(account['metadata']['name'])} to pod running with "
            "different serviceaccount name."
        )
        raise errors.bad_request(text)
    uid = found["metadata"]["uid"]
    if reference.get("uid") and reference["uid"] != uid:
        text = (
            f"Operation cannot be fulfilled on {kind} {errors.quote(name)}: the UID in the bound object reference "
            f"({reference['uid']}) does not match the UID in record. The object might have been deleted and then recreated"
        )
        raise StatusError(409, "Conflict", text, {"name": name, "kind": kind})
    found["kind"] = kind
    node_name = found["spec"].get("nodeName") if kind == "Pod" else None
    if not node_name:
        return found, None
    node = await _object(context.endpoint("", "nodes"), node_name)
    return found, node or {"metadata": {"name": node_name}}


async def _object(endpoint: Endpoint, key: str) -> Object | None:
    """Return an object from the cache, falling back to the store; None if it does not exist."""
    entry = endpoint.cache.get(key)
    if entry is not None:
        return endpoint.decode_entry(entry)
    live = await endpoint.read_from_store(key)
    return live[0] if live is not None else None
