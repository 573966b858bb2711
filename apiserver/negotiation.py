"""Content negotiation: picks the object, ``Table`` or ``PartialObjectMetadata`` form and its encoding from the Accept
header.

Protobuf is sent only to clients that accept nothing else. CBOR is not served: clients that ask for it also accept
JSON.

Upstream: ``k8s.io/apiserver/pkg/endpoints/handlers/negotiation``.
"""

from typing import NamedTuple

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import Resource

JSON_TYPE, YAML_TYPE, PROTOBUF_TYPE = "application/json", "application/yaml", "application/vnd.kubernetes.protobuf"
_MEDIA = (JSON_TYPE, YAML_TYPE, "application/*", "*/*")
_META_VERSIONS = ("v1", "v1beta1")
_AS_OBJECT = ("Table", "PartialObjectMetadata")
_AS_LIST = ("Table", "PartialObjectMetadataList")


class Form(NamedTuple):
    """A negotiated representation: the ``as`` kind (empty for plain objects) and its ``meta.k8s.io`` version."""

    as_kind: str = ""
    version: str = "v1"


PLAIN = Form()


def negotiate(
    accept: str, *, collection: bool, stream: bool = False, table: bool = True, resource: Resource | None = None
) -> Form:
    """Choose from an Accept header whether to respond with plain objects, a Table or PartialObjectMetadata. Return the
    client's most preferred form that is served; raise 406 if there is none.

    - ``collection``: the response is a list.
    - ``stream``: the response is a watch, which is never YAML.
    - ``table``: False for kinds that are never stored and so have no Table.
    - ``resource``: named in the error if the client asks for a list form of one object, or the reverse.

    ``prefers_yaml`` picks the encoding separately.
    """
    if not accept or accept == JSON_TYPE or accept == "*/*":
        return PLAIN
    kinds = _AS_LIST if collection else _AS_OBJECT
    served: tuple[str, ...] = _MEDIA
    if only_protobuf(accept):
        served, table = (PROTOBUF_TYPE,), False
    for clause in _by_quality(accept):
        media, parameters = clause
        if media not in served or (stream and media == YAML_TYPE):
            continue
        as_kind = parameters.get("as", "")
        if not as_kind:
            return PLAIN
        if parameters.get("g") != "meta.k8s.io" or parameters.get("v") not in _META_VERSIONS:
            continue
        if as_kind in kinds and (table or as_kind != "Table"):
            return Form(as_kind, parameters["v"])
        if as_kind in _AS_OBJECT[1:] + _AS_LIST[1:] and not stream:
            # Upstream commits to this form before checking it, even if the client accepts others.
            raise _no_such_shape(as_kind, collection, resource)
    raise errors.not_acceptable((f"{JSON_TYPE};stream=watch",) if stream else (JSON_TYPE, YAML_TYPE))


def _no_such_shape(as_kind: str, collection: bool, resource: Resource | None) -> StatusError:
    what = f"you requested {as_kind}, but the requested object is {'a' if collection else 'not a'} list"
    if resource is not None:
        package = resource.group.partition(".")[0] or "core"
        what += f" (*{package}.{resource.kind}{'List' if collection else ''})"
    return StatusError(406, "NotAcceptable", what)


def prefers_yaml(accept: str) -> bool:
    """Return whether YAML is the client's most preferred encoding among those served."""
    if YAML_TYPE not in accept:
        return False
    return next((media for media, _ in _by_quality(accept) if media in _MEDIA), "") == YAML_TYPE


def only_protobuf(accept: str) -> bool:
    """Return whether protobuf is the only served encoding that the client accepts."""
    if PROTOBUF_TYPE not in accept or JSON_TYPE in accept:
        return False
    return not any(media in _MEDIA for media, _ in _by_quality(accept))


def _by_quality(accept: str) -> list[tuple[str, dict[str, str]]]:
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
    clauses.sort(key=lambda c: -c[0])
    return [(media, parameters) for _, media, parameters in clauses]
