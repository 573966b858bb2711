"""Decodes a write request: its body by media type and ``fieldValidation``, and the options common to writes."""

from typing import NamedTuple

import orjson

from minik8s.apimachinery import errors
from minik8s.apimachinery.apply import FieldManager, FieldSet
from minik8s.apimachinery.apply.unstorable import unstorable_lists
from minik8s.apimachinery.errors import FieldError, StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import Decoded, decode_object, parse_yaml, read_object, strict_error
from minik8s.apimachinery.stringcache import string_cache
from minik8s.apiserver.handlers.queryoptions import WriteOptions
from minik8s.apiserver.protobuf import MalformedBody, decode_body
from minik8s.apiserver.request import Request
from minik8s.apiserver.timeslice import sliced

type Kind = tuple[str, str, str]
JSON = "application/json"
YAML = "application/yaml"
PROTOBUF = "application/vnd.kubernetes.protobuf"
WRITABLE = (JSON, YAML, PROTOBUF)


def media_type(request: Request) -> str:
    return request.header(b"content-type").partition(";")[0].strip().lower()


def body_type(request: Request) -> str:
    """Return the media type of a body that is no patch. Raises 415 if it is unsupported or malformed."""
    _, *parameters = request.header(b"content-type").split(";")
    media = media_type(request) or JSON
    if media not in WRITABLE or any("=" not in parameter for parameter in parameters if parameter.strip()):
        raise errors.unsupported_media_type(WRITABLE)
    return media


async def read(request: Request, resource: Resource, validation: str, *, kind: Kind | None = None) -> Object:
    """Decode the body as an object of the resource, or of ``kind`` for a subresource that takes another kind."""
    media = body_type(request)
    body = await request.body()
    if media == PROTOBUF:
        decoded = await sliced(lambda: decode_object(from_protobuf(body), resource, kind=kind))
    else:
        decoded = await sliced(read_object, body, resource, yaml=media == YAML, kind=kind)
    apply_field_validation(request, decoded, resource, validation)
    return decoded.obj


async def undecoded(request: Request) -> Object:
    """Return a body that ``read`` has accepted as it was sent. Protobuf has no empty lists, so it is left out."""
    media = media_type(request)
    return {} if media == PROTOBUF else await sliced(_parse, await request.body(), media)


def _parse(body: bytes, media: str) -> Object:
    sent = parse_yaml(body)[0] if media == YAML else orjson.loads(body)
    return sent if isinstance(sent, dict) else {}


async def lists_taken(request: Request, fields: FieldManager, decoded: Object) -> tuple[Object, FieldSet]:
    """Return the undecoded body, and the lists of a built-in object that it takes over even if they are stored like
    that already. Protobuf has no empty lists, so its body is left out.
    """
    media = media_type(request)
    if media == PROTOBUF:
        return {}, {}
    body = await request.body()

    def find() -> tuple[Object, FieldSet]:
        sent = _parse(body, media)
        changed = sent
        is_echo = "uid" in decoded["metadata"]
        if is_echo:  # the usual update, most of which was decoded as it was sent
            changed = {name: value for name, value in sent.items() if value != decoded.get(name)}
        return sent, unstorable_lists(changed, fields.shape, is_echo=is_echo)

    return await sliced(find)


def from_protobuf(body: bytes) -> Object:
    try:
        return decode_body(body)
    except MalformedBody as error:
        raise errors.bad_request(str(error)) from None


def apply_field_validation(request: Request, decoded: Decoded, resource: Resource, mode: str) -> None:
    """Handle unknown and duplicate fields as ``fieldValidation`` says: raise an error, add warnings, or ignore them."""
    if not decoded.strict or mode == "Ignore":
        return
    if mode == "Strict":
        raise strict_error(decoded, decoded.obj["kind"], resource.version)
    request.warnings += decoded.strict


class Options(NamedTuple):
    """The validated options of a create, update or patch."""

    dry_run: bool = False
    validation: str = "Warn"
    """``fieldValidation``: Strict, Warn or Ignore."""
    manager: str = ""
    """The field manager: ``fieldManager``, or else the client's name from its User-Agent."""
    force: bool = False
    """Whether an apply takes over conflicting fields."""
    sent: Object | None = None
    """The options that admission sees: those in the query, without defaults."""


def options(request: Request, *, applying: bool = False) -> Options:
    """Validate and return a write's query options. Raises upstream's 422, listing every invalid one."""
    agent = request.header(b"user-agent")
    if not request.scope["query_string"] and not applying:
        return Options(manager=manager_from_agent(agent))
    query = WriteOptions.from_request(request)
    field_errors = []
    if not applying and request.method == "PATCH" and query.force is not None:
        field_errors.append(errors.forbidden_field("force", "may not be specified for non-apply patch"))

    manager = query.field_manager
    if applying and not manager:
        field_errors.append(errors.required("fieldManager", "is required for apply patch"))
    field_errors += _manager_errors(manager)
    dry_run = list(query.dry_run)
    if any(value != "All" for value in dry_run):
        field_errors.append(errors.not_supported("dryRun", dry_run, ["All"]))

    validation = query.field_validation
    if validation not in ("", "Ignore", "Warn", "Strict"):
        field_errors.append(errors.not_supported("fieldValidation", validation, ["", "Ignore", "Strict", "Warn"]))
    if field_errors:
        raise options_invalid(_options_kind(request), field_errors)
    return Options(
        dry_run="All" in dry_run,
        validation=validation or "Warn",
        manager=manager or manager_from_agent(agent),
        force=applying and bool(query.force),
        sent={name: value for name, value in (("fieldManager", manager), ("fieldValidation", validation)) if value},
    )


#: Upstream's limit for a manager's name, in bytes.
_MANAGER_LIMIT = 128


def _manager_errors(manager: str) -> list[FieldError]:
    field_errors = []
    if len(manager.encode()) > _MANAGER_LIMIT:
        field_errors.append(errors.too_long("fieldManager", _MANAGER_LIMIT))
    offset = 0
    for character in manager:
        if not character.isprintable():
            why = f"invalid character U+{ord(character):04X} (at position {offset})"
            field_errors.append(errors.invalid_value("fieldManager", manager, why))
        offset += len(character.encode())
    return field_errors


@string_cache(256)
def manager_from_agent(agent: str) -> str:
    """Derive the default field manager name from a ``User-Agent``: the part before the first slash."""
    name = agent.partition("/")[0].encode("latin-1").decode(errors="replace")  # headers are read as Latin-1
    printable = "".join(filter(str.isprintable, name))
    return printable.encode()[:_MANAGER_LIMIT].decode(errors="ignore")


def dry_run(request: Request, options: Object | None = None) -> bool:
    """Return whether the query or ``options`` have ``dryRun=All``. Raises 422 for any other value."""
    if options is None and "dryRun" not in request.query:
        return False
    values = [*WriteOptions.from_request(request).dry_run, *((options or {}).get("dryRun") or ())]
    for value in values:
        if value != "All":
            raise options_invalid(_options_kind(request), [errors.not_supported("dryRun", values, ["All"])])
    return "All" in values


def _options_kind(request: Request) -> str:
    kinds = {"POST": "CreateOptions", "PUT": "UpdateOptions", "PATCH": "PatchOptions"}
    return kinds.get(request.method, "DeleteOptions")


def options_invalid(kind: str, field_errors: list[FieldError]) -> StatusError:
    """Build the 422 for invalid options of the given kind, such as ``CreateOptions``."""
    text, causes = errors.explained(field_errors)
    details = {"group": "meta.k8s.io", "kind": kind, "causes": causes}
    return StatusError(422, "Invalid", f'{kind}.meta.k8s.io "" is invalid: {text}', details)
