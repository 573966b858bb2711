"""Parses resource versions and continue tokens, and validates the option combinations of lists and watches."""

import base64
import binascii
import posixpath
from typing import NamedTuple

import orjson

from minik8s.apimachinery import errors
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.schema import JSONParseError, parse_json
from minik8s.apiserver.handlers.decode import options_invalid

_UINT64_DIGITS = 20
_TOKEN_VERSION = "meta.k8s.io/v1"
_INVALID_TOKEN = "invalid continue token: continue key is not valid"


def parse_resource_version(text: str, complaint: str = "") -> int | None:
    """Parse a resourceVersion; return None if it is empty. Raise 400 if it is invalid, even where upstream returns 500.
    ``complaint`` is a prefix for the error message.
    """
    if not text:
        return None
    if text.isascii() and text.isdigit():
        digits = text.lstrip("0") or "0"
        if len(digits) <= _UINT64_DIGITS and int(digits) < 2**64:  # int() rejects thousands of digits
            return int(digits)
        why = "value out of range"
    else:
        why = "invalid syntax"
    detail = f"strconv.ParseUint: parsing {errors.quote(text)}: {why}"
    raise errors.bad_request(f"{complaint}resourceVersion: Invalid value: {errors.quote(text)}: {detail}")


class Continue(NamedTuple):
    """The content of a list's continue token.

    ``start`` is the key at which the next page begins, relative to the listed prefix. ``revision`` is the store
    revision to read at; a negative one means the latest.
    """

    revision: int
    start: str

    def encode(self) -> str:
        token = {"v": _TOKEN_VERSION, "rv": self.revision, "start": self.start}
        return base64.urlsafe_b64encode(orjson.dumps(token)).rstrip(b"=").decode()

    @classmethod
    def decode(cls, text: str) -> Continue:
        """Parse a client's continue token. Raises upstream's 400 if it is invalid."""
        token = _decode_token(text)
        version = token.get("v", "")
        revision = token.get("rv", 0)
        start = token.get("start", "")
        if version != _TOKEN_VERSION:
            why = f": server does not recognize this encoded version {version}"
            raise errors.bad_request(_INVALID_TOKEN + why)
        if not isinstance(revision, int) or not -(2**63) <= revision < 2**63 or not isinstance(start, str):
            raise errors.bad_request(
                f"{_INVALID_TOKEN}: json: cannot unmarshal into Go value of type storage.continueToken"
            )
        if not revision:
            why = f": incorrect encoded start resourceVersion (version {_TOKEN_VERSION})"
            raise errors.bad_request(_INVALID_TOKEN + why)
        if not start:
            raise errors.bad_request(f"{_INVALID_TOKEN}: encoded start key empty (version {_TOKEN_VERSION})")
        rooted = start if start.startswith("/") else f"/{start}"
        if rooted.startswith("//") or posixpath.normpath(rooted) != rooted:
            raise errors.bad_request(f"{_INVALID_TOKEN}: {start}")  # the key must stay inside the prefix
        return cls(revision, rooted[1:])


def _decode_token(text: str) -> dict[str, object]:
    try:
        if not text.isascii() or len(text) % 4 == 1:
            raise ValueError
        raw = base64.b64decode(text + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
    except ValueError, binascii.Error:
        raise errors.bad_request(
            f"{_INVALID_TOKEN}: illegal base64 data at input byte {_illegal_offset(text)}"
        ) from None
    try:
        token = orjson.loads(raw)
    except orjson.JSONDecodeError:
        raise errors.bad_request(f"{_INVALID_TOKEN}: {_go_json_error(raw)}") from None
    if not isinstance(token, dict):
        raise errors.bad_request(
            f"{_INVALID_TOKEN}: json: cannot unmarshal into Go value of type storage.continueToken"
        )
    return token


def _illegal_offset(text: str) -> int:
    """Return the offset at which Go's base64 decoder reports illegal data."""
    for offset, character in enumerate(text):
        if not (character.isascii() and (character.isalnum() or character in "-_")):
            return offset
    return len(text) - 1


def _go_json_error(raw: bytes) -> str:
    try:
        parse_json(raw)
    except JSONParseError as error:
        return error.detail
    raise AssertionError("orjson has refused it")


def with_watch_defaults(query: dict[str, str]) -> dict[str, str]:
    """Return a watch's query with the defaults of upstream's ``SetListOptionsDefaults``.

    A watch from no version, or from 0, is a streaming list. If it allows bookmarks, one ends its initial events.
    """
    has_options = "sendInitialEvents" in query or query.get("resourceVersionMatch")
    if has_options or query.get("resourceVersion", "") not in ("", "0"):
        return query
    return query | {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}


def check_list_options(query: dict[str, str], *, watch: bool) -> None:
    """Raise 422 for the option combinations that upstream's ``ValidateListOptions`` rejects."""
    match = query.get("resourceVersionMatch", "")
    send_initial_events = query.get("sendInitialEvents")
    field_errors: list[FieldError] = []
    if watch:
        field_errors += _check_watch(match, send_initial_events, query.get("continue", ""))
    else:
        if match:
            field_errors += _check_match(match, query.get("resourceVersion", ""), query.get("continue", ""))
        if send_initial_events is not None:
            field_errors.append(errors.forbidden_field("sendInitialEvents", "sendInitialEvents is forbidden for list"))
    if field_errors:
        raise options_invalid("ListOptions", field_errors)


def _check_watch(match: str, send_initial_events: str | None, token: str) -> list[FieldError]:
    field = "resourceVersionMatch"
    field_errors: list[FieldError] = []
    if send_initial_events is not None and match != "NotOlderThan":
        text = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
        field_errors.append(errors.forbidden_field(field, text))
    if not match:
        return field_errors
    if send_initial_events is None:
        text = "resourceVersionMatch is forbidden for watch unless sendInitialEvents is provided"
        field_errors.append(errors.forbidden_field(field, text))
    if match != "NotOlderThan":
        field_errors.append(errors.not_supported(field, match, ["NotOlderThan"]))
    if token:
        field_errors.append(
            errors.forbidden_field(field, "resourceVersionMatch is forbidden when continue is provided")
        )
    return field_errors


def _check_match(match: str, version: str, token: str) -> list[FieldError]:
    field = "resourceVersionMatch"
    field_errors: list[FieldError] = []
    if not version:
        text = "resourceVersionMatch is forbidden unless resourceVersion is provided"
        field_errors.append(errors.forbidden_field(field, text))
    if token:
        field_errors.append(
            errors.forbidden_field(field, "resourceVersionMatch is forbidden when continue is provided")
        )
    if match not in ("Exact", "NotOlderThan"):
        field_errors.append(errors.not_supported(field, match, ["Exact", "NotOlderThan", ""]))
    if match == "Exact" and version == "0":
        text = 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
        field_errors.append(errors.forbidden_field(field, text))
    return field_errors
