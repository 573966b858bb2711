"""Applies a step's edit to an object, or turns it into a patch."""

from contextlib import suppress
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.apiserver.upstream.questions import changed
from tests.comparisons.api_kinds import Edit


def edited(obj: Object, edit: Edit) -> Object:
    for path, value in edit.items():
        with suppress(IndexError, KeyError, AttributeError, TypeError):  # an earlier edit removed the parent
            obj = changed(obj, {path: value})
    return obj


def merge_patch(obj: Object, edit: Edit) -> Object:
    """Return a patch with the edit's values. A list is sent whole, as it is in the edited ``obj``."""
    obj = edited(obj, edit)
    patch: Object = {}
    for path in edit:
        source: Any = obj
        target = patch
        *parents, last = (part.replace("~1", "/") for part in path.split("/"))
        for parent in parents:
            if not isinstance(source.get(parent), dict):
                last = parent
                break
            source = source[parent]
            target = target.setdefault(parent, {})
        target[last] = source.get(last)
    return patch


def json_patch(edit: Edit) -> list[Object]:
    return [
        {"op": "remove", "path": f"/{path}"} if value is None else {"op": "add", "path": f"/{path}", "value": value}
        for path, value in edit.items()
    ]
