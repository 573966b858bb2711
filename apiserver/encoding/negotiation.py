"""Content negotiation: picks the object, ``Table`` or ``PartialObjectMetadata`` form and its encoding from the Accept
header.

Protobuf is served for built-in kinds, and for the metadata of any kind. CBOR is not served: clients that ask for it
also accept JSON.

Upstream: ``k8s.io/apiserver/pkg/endpoints/handlers/negotiation``.
"""

from typing import NamedTuple

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import Resource

JSON_TYPE = "application/json"
YAML_TYPE = "application/yaml"
PROTOBUF_TYPE = "application/vnd.kubernetes.protobuf"
_TEXT_MEDIA = (JSON_TYPE, YAML_TYPE, "application/*", "*/*")
_META_VERSIONS = ("v1", "v1beta1")
_AS_OBJECT = ("Table", "PartialObjectMetadata")
_AS_LIST = ("Table", "PartialObjectMetadataList")


class Form(NamedTuple):
    """A negotiated representation: the ``as`` kind (empty for plain objects), its ``meta.k8s.io`` version, and
    whether it is sent as protobuf.
    """

    as_kind: str = ""
    version: str = "v1"
    protobuf: bool = False


PLAIN = Form()


def require_acceptable(accept: str, *, collection: bool = False, table: bool = True) -> None:
    """Raise 406 if :func:`negotiate` would. A write calls this before it stores anything."""
    negotiate(accept, collection=collection, table=table)


def negotiate(
    accept: str, *, collection: bool, stream: bool = False, table: bool = True, resource: Resource | None = None
) -> Form:
    """Choose from an Accept header whether to respond with plain objects, a Table or PartialObjectMetadata. Return the
    client's most preferred form that is served; raise 406 if there is none.

    - ``collection``: the response is a list.
    - ``stream``: the response is a watch, which is never YAML.
    - ``table``: False for kinds that are never stored and so have no Table.
    - ``resource``: what is served. Without it, the kind is taken to have a protobuf form.

    ``prefers_yaml`` picks the encoding separately.
    """
    if not accept or accept == JSON_TYPE or accept == "*/*":
        return PLAIN
    kinds = _AS_LIST if collection else _AS_OBJECT
    for media, parameters in _by_quality(accept):
        protobuf = media == PROTOBUF_TYPE
        if protobuf and not _has_protobuf(parameters, resource):
            continue
        is_served = protobuf or media in _TEXT_MEDIA
        if not is_served or (stream and media == YAML_TYPE):
            continue
        if parameters.get("stream", "") not in ("", "watch"):
            continue
        as_kind = parameters.get("as", "")
        if not as_kind and "g" not in parameters and "v" not in parameters:
            return Form(protobuf=protobuf)
        if parameters.get("g") != "meta.k8s.io" or parameters.get("v") not in _META_VERSIONS:
            continue
        if as_kind in kinds and (table or as_kind != "Table"):
            return Form(as_kind, parameters["v"], protobuf)
        if as_kind in ("PartialObjectMetadata", "PartialObjectMetadataList") and not stream:
            # Upstream commits to this form before checking it, even if the client accepts others.
            raise _shape_mismatch(as_kind, collection, resource)
    raise errors.not_acceptable((f"{JSON_TYPE};stream=watch",) if stream else (JSON_TYPE, YAML_TYPE))


def _has_protobuf(parameters: dict[str, str], resource: Resource | None) -> bool:
    """Return whether the form that an Accept clause asks for can be sent as protobuf."""
    as_kind = parameters.get("as")
    if not as_kind:
        return resource is None or resource.definition is None
    if as_kind == "PartialObjectMetadataList":
        return parameters.get("v") == "v1"  # v1beta1 numbers the list's fields differently
    return as_kind == "PartialObjectMetadata"


def _shape_mismatch(as_kind: str, collection: bool, resource: Resource | None) -> StatusError:
    message = f"you requested {as_kind}, but the requested object is {'a' if collection else 'not a'} list"
    if resource is not None:
        package = resource.group.partition(".")[0] or "core"
        message += f" (*{package}.{resource.kind}{'List' if collection else ''})"
    return StatusError(406, "NotAcceptable", message)


def prefers_yaml(accept: str) -> bool:
    """Return whether YAML is the client's most preferred encoding among those served."""
    if YAML_TYPE not in accept:
        return False
    return next((media for media, _ in _by_quality(accept) if media in _TEXT_MEDIA), "") == YAML_TYPE


def prefers_protobuf(accept: str, as_kind: str = "") -> bool:
    """Return whether protobuf is the client's preferred encoding for plain objects, or for the form ``as_kind``."""
    for media, parameters in _by_quality(accept):
        if parameters.get("as", "") == as_kind and (media == PROTOBUF_TYPE or media in _TEXT_MEDIA):
            return media == PROTOBUF_TYPE and _has_protobuf(parameters, None)
    return only_protobuf(accept)


def only_protobuf(accept: str) -> bool:
    """Return whether protobuf is the only served encoding that the client accepts."""
    if PROTOBUF_TYPE not in accept or JSON_TYPE in accept:
        return False
    return not any(media in _TEXT_MEDIA for media, _ in _by_quality(accept))


def _by_quality(accept: str) -> list[tuple[str, dict[str, str]]]:
    """Return an Accept header's media types with their parameters, most preferred first: by quality, and then
    with wildcards last.
    """
    if ";" not in accept and "*," not in accept:
        return [(media, {}) for media in map(str.strip, accept.split(",")) if media]
    clauses = []
    for part in accept.split(","):
        media, *raw = (p.strip() for p in part.split(";"))
        parameters = {}
        for item in raw:
            name, _, value = item.partition("=")
            parameters[name.strip()] = value.strip()
        try:
            quality = float(parameters.pop("q", "1"))
        except ValueError:
            quality = 0.0
        if media and quality > 0:
            clauses.append((quality, media, parameters))
    clauses.sort(key=lambda clause: (-clause[0], clause[1].count("*")))
    return [(media, parameters) for _, media, parameters in clauses]
