"""Keeps the values of Secrets and tokens out of errors, which end up in logs, events, traces and test reports.

Upstream's decoders quote the document that they refuse. For a patch that is the stored object, with all its values.
"""

import re

from minik8s.apimachinery.errors import StatusError

#: The resources whose objects hold credentials.
CONFIDENTIAL = ("secrets", "tokenreviews")
#: Upstream's placeholder for a hidden value.
_REDACTED = "<secret contents redacted>"
#: The document that a refused patch quotes before its reason. Group 1 is kept.
_PATCH = re.compile(r'(?s)((?: "" is invalid: patch: )?Invalid value: ")(?:[^"\\]|\\.)*')
#: The phrases after which a decoder quotes its input. The last one precedes a body's first bytes, as JSON or in hex.
_BEFORE_QUOTATION = re.compile(
    r", got (?=&)|unknown anchor |cannot decode !!\w{1,9} |Object 'Kind' is missing in |map: (?=map\[)"
    r"|The order in patch list:\n| (?=\(\{|\([0-9a-f]{2,60}(?: \.\.\.)?\)\Z)"
)


def redacted(error: StatusError) -> StatusError:
    """Return the error to send to the client of a confidential resource, with any quoted input removed."""
    details = error.details
    if details and error.causes:
        causes = [_without_patch(cause) for cause in error.causes]
        details = {**details, "causes": causes}
    return StatusError(error.code, error.reason, _without_quotations(error.message), details)


def summary(error: StatusError) -> str:
    """Return the loggable part of a rejected write to a confidential resource: the reason and the invalid fields.

    The message is left out, because webhooks and policies can put anything into it.
    """
    fields = ", ".join(dict.fromkeys(str(cause["field"]) for cause in error.causes if cause.get("field")))
    reason = error.reason or "InternalError"
    return f"{reason}: {fields}" if fields else reason


def _without_patch(cause: dict[str, str]) -> dict[str, str]:
    if cause.get("field") != "patch" or "message" not in cause:
        return cause
    return {**cause, "message": _without_quotations(cause["message"])}


def _without_quotations(message: str) -> str:
    if patch := _PATCH.match(message):
        message = patch[1] + _REDACTED + message[patch.end() :]
    quotation = _BEFORE_QUOTATION.search(message)
    return message[: quotation.end()] + _REDACTED if quotation else message
