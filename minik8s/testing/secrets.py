"""Hides the values of Secrets in failure messages, which end up in CI logs."""

import hmac
import os

from minik8s.apimachinery.meta import Object
from minik8s.cli.resource.last_applied import LAST_APPLIED

#: Random, so that a digest says whether two values of one test run are equal, and nothing else.
_KEY = os.urandom(32)


def concealed(obj: Object) -> Object:
    """Return a Secret with a digest in place of each value, and any other object as it is."""
    if obj.get("kind") != "Secret":
        return obj
    result = dict(obj)
    for field in ("data", "stringData"):
        if obj.get(field):
            result[field] = {key: _digest(value) for key, value in obj[field].items()}
    annotations = obj["metadata"].get("annotations") or {}
    if LAST_APPLIED in annotations:
        hidden = {**annotations, LAST_APPLIED: _digest(annotations[LAST_APPLIED])}
        result["metadata"] = {**obj["metadata"], "annotations": hidden}
    return result


def _digest(value: str) -> str:
    return f"<hidden {hmac.new(_KEY, value.encode(), 'sha256').hexdigest()[:12]}>"
