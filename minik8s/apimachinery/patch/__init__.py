"""The API's three patch formats: JSON patch, JSON merge patch and strategic merge patch.

Each is a pure function from (object, patch) to a new object. Failures raise ``PatchError``, whose ``code`` is
upstream's HTTP status: 400 for a malformed patch, 422 for one that does not apply to the object.
"""

from typing import Any

JSON_PATCH = "application/json-patch+json"
MERGE_PATCH = "application/merge-patch+json"
STRATEGIC_MERGE_PATCH = "application/strategic-merge-patch+json"
APPLY_PATCH = "application/apply-patch+yaml"

type Json = Any


class PatchError(Exception):
    """The patch is malformed (400) or cannot be applied (422)."""

    def __init__(self, message: str, code: int = 400) -> None:
        super().__init__(message)
        self.code = code
