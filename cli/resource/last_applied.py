"""The last-applied-configuration annotation, the base of client-side apply's three-way merge."""

import re
from typing import Any

from minik8s.apimachinery.meta import Object

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def with_last_applied(manifest: Object) -> Object:
    """Return a copy of the manifest with its own JSON in the last-applied-configuration annotation."""
    meta = manifest.get("metadata") or {}
    annotations = {k: v for k, v in (meta.get("annotations") or {}).items() if k != LAST_APPLIED}
    modified = {**manifest, "metadata": {**meta, "annotations": annotations}}
    return {**modified, "metadata": {**meta, "annotations": {**annotations, LAST_APPLIED: go_json(modified)}}}


def go_json(value: Any, indent: int | None = None) -> str:
    """Serialize to JSON as Go does, with sorted keys, HTML characters escaped and a final newline."""
    import json

    blanks = (",", ":") if indent is None else (",", ": ")
    text = json.dumps(value, sort_keys=True, ensure_ascii=False, separators=blanks, indent=indent)
    return re.sub("[<>&\u2028\u2029]", lambda found: f"\\u{ord(found[0]):04x}", text) + "\n"
