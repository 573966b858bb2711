"""Derives the changes that a user might make to a sample, from its values and its CRD's schema."""

import base64
import re
from collections.abc import Iterator, Sequence
from typing import Any, Literal, NamedTuple, override

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import json_merge, json_patch

type Sort = Literal["scale up", "image", "text", "resize", "switch", "add", "remove", "scale down", "label"]
#: The most telling first.
_SORTS: tuple[Sort, ...] = ("scale up", "image", "text", "resize", "switch", "add", "remove", "scale down")
type _Path = tuple[str | int, ...]

_COUNT = re.compile(r"(?i).*(replicas|size|count|instances|workers|members|nodes|shards|parallelism)")
_TEXT = re.compile(r"(?i).*(text|message|value|greeting|description|title|content|foo)")
_IMAGE = re.compile(r"(?i).*image")
_VARIABLES = re.compile(r"(?i).*env(s|vars)?")
_TOLERATIONS = re.compile(r"(?i).*tolerations")
_NODE_SELECTOR = re.compile(r"(?i).*nodeSelector")
_PORT = re.compile(r"port|servicePort|containerPort")
_METADATA_MAP = re.compile(r"(?i)(?!match|selector).*(labels|annotations)")
_QUANTITY_KEY = re.compile(r"(?i).*(cpu|memory|storage|size|capacity)")
_QUANTITY = re.compile(r"(\d{1,9})(m|[KMGT]i|[kMGT]|)")
_BASE64 = re.compile(r"(?:[\w+/]{4})+")
#: How many levels of optional objects that the sample lacks are searched for fields to add.
_ABSENT_LEVELS = 2
_KEY = "minik8s.io/updated"
_OTHER_IMAGE = "registry.example/updated:1.0.0"
_VARIABLE = {"name": "MINIK8S_UPDATED", "value": "true"}
_TOLERATION = {"key": _KEY, "operator": "Exists"}
_OTHER_PORT = 18080


class Edit(NamedTuple):
    """A change of the field at ``path``. None stands for an absent field."""

    sort: Sort
    path: _Path
    old: Any
    new: Any

    @property
    def field(self) -> str:
        return "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in self.path).removeprefix(".")

    @property
    def is_reversible(self) -> bool:
        """Whether a user may expect to undo it. A volume cannot shrink."""
        return self.sort != "resize" or self.path[-1] in ("cpu", "memory")

    def inverse(self) -> Edit:
        return self._replace(old=self.new, new=self.old)

    def patch(self) -> Object | list[Object]:
        """Return a merge patch, or for a field inside a list a JSON patch."""
        if not any(isinstance(part, int) for part in self.path):
            return dict(_nested(self.path, self.new))
        pointer = "".join("/" + str(part).replace("~", "~0").replace("/", "~1") for part in self.path)
        if self.new is None:
            return [{"op": "remove", "path": pointer}]
        return [{"op": "replace" if isinstance(self.path[-1], int) else "add", "path": pointer, "value": self.new}]

    def applied_to(self, sample: Object) -> Object:
        patch = self.patch()
        return json_patch.apply(sample, patch) if isinstance(patch, list) else json_merge.apply(sample, patch)

    @override
    def __str__(self) -> str:
        if isinstance(self.new, str) and self.new == f"{self.old}\n":
            return f"{self.field} with a line break added"
        return f"{self.field} removed" if self.new is None else f"{self.field} = {orjson.dumps(self.new).decode()}"


#: The edit that suits every object.
LABEL = Edit("label", ("metadata", "labels", _KEY), None, "true")


def schema_of(sample: Object, setup: Sequence[Object]) -> Object:
    """Return the schema of a sample's version from the CRDs among ``setup``; an empty one if there is none."""
    for obj in setup:
        spec = obj["spec"] if obj["kind"] == "CustomResourceDefinition" else {}
        if _mapping(spec.get("names")).get("kind") != sample["kind"]:
            continue
        for version in map(_mapping, _items(spec.get("versions"))):
            if f"{spec['group']}/{version.get('name')}" == sample["apiVersion"]:
                return _mapping(_mapping(version.get("schema")).get("openAPIV3Schema"))
    return {}


def edits(sample: Object, schema: Object) -> list[Edit]:
    """Return the edits of a sample, the most telling first: by sort, fields that it has, and then shallow ones.

    No edit invents the name of another object or an address, which would only make the operator fail.
    """
    properties = _mapping(schema.get("properties"))
    found = list(_of_field(("spec",), sample.get("spec"), _mapping(properties.get("spec")), _ABSENT_LEVELS + 1))
    for key, value in _mapping(sample.get("data")).items():
        if isinstance(value, str):
            changed = _other_secret(value) if sample["kind"] == "Secret" else _other_text(value)
            found.append(Edit("text", ("data", key), value, changed))
    return sorted(found, key=lambda edit: (_SORTS.index(edit.sort), edit.old is None, _depth(edit)))


def _depth(edit: Edit) -> int:
    depth = len(edit.path)
    value = edit.new
    while isinstance(value, dict) and value:
        value = next(iter(value.values()))
        depth += 1
    return depth


def _of_field(path: _Path, value: Any, schema: Object, levels: int) -> Iterator[Edit]:
    """Yield the edits at and below a field, which is absent if ``value`` is None."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _of_field((*path, index), item, _mapping(schema.get("items")), levels)
    elif isinstance(value, dict):
        yield from _of_object(path, value, schema)
    elif value is None and schema.get("type") == "object":
        yield from _of_absent_object(path, schema, levels)
    elif value is None and (item := _item_to_add(path, schema)):
        yield Edit("add", path, None, [item])
    else:
        for sort, new in _other_values(path, schema.get("default") if value is None else value, schema):
            yield Edit(sort, path, value, new)


def _item_to_add(path: _Path, schema: Object) -> Object | None:
    """Return a harmless item for a list of variables or tolerations."""
    fields = _mapping(_mapping(schema.get("items")).get("properties"))
    for names, item in ((_VARIABLES, _VARIABLE), (_TOLERATIONS, _TOLERATION)):
        if names.fullmatch(str(path[-1])) and fields.keys() >= item.keys():
            return item
    return None


def _of_object(path: _Path, value: Object, schema: Object) -> Iterator[Edit]:
    properties = _mapping(schema.get("properties"))
    if _METADATA_MAP.fullmatch(str(path[-1])):
        yield Edit("add", (*path, _KEY), None, "true")
        return
    for key in {**value, **properties}:
        field_schema = _mapping(properties.get(key) or schema.get("additionalProperties"))
        yield from _of_field((*path, key), value.get(key), field_schema, _ABSENT_LEVELS)
        is_optional = key in properties and key not in _items(schema.get("required"))
        if is_optional and value.get(key) not in (None, field_schema.get("default")):
            yield Edit("remove", (*path, key), value[key], None)


def _of_absent_object(path: _Path, schema: Object, levels: int) -> Iterator[Edit]:
    """Yield edits that add an object with a single field, unless it requires others."""
    if _METADATA_MAP.fullmatch(str(path[-1])) and schema.get("additionalProperties"):
        yield Edit("add", path, None, {_KEY: "true"})
    elif _NODE_SELECTOR.fullmatch(str(path[-1])) and schema.get("additionalProperties"):
        yield Edit("add", path, None, {"kubernetes.io/os": "linux"})
    elif path[-2:] == ("resources", "limits"):
        yield Edit("add", path, None, {"memory": "64Gi"})  # above any default request
    for key, field_schema in _mapping(schema.get("properties")).items() if levels else ():
        if all(required == key for required in _items(schema.get("required"))):
            for edit in _of_field((*path, key), None, _mapping(field_schema), levels - 1):
                yield Edit(edit.sort, path, None, {key: edit.new})


def _other_values(path: _Path, value: Any, schema: Object) -> Iterator[tuple[Sort, Any]]:
    """Yield other values for a scalar, which is None if it is absent and has no default."""
    key = str(path[-1])
    absent_type = schema.get("type") if value is None else None
    if choices := [choice for choice in _items(schema.get("enum")) if choice not in (value, "", None)]:
        yield "switch", choices[-1]  # the first is often what an absent field means
    elif isinstance(value, bool) or absent_type == "boolean":
        yield "switch", not value
    elif (isinstance(value, int) or absent_type == "integer") and _COUNT.fullmatch(key):
        yield from _other_counts(value, schema)
    elif schema.get("type") == "integer" and _PORT.fullmatch(key) and value != _OTHER_PORT:
        yield "add", _OTHER_PORT
    elif isinstance(value, str) and not schema.get("enum"):
        yield from _other_strings(path, value)
    elif absent_type == "string" and _TEXT.fullmatch(key):
        yield "add", "updated"
    elif absent_type == "string" and key == "image":
        yield "image", _OTHER_IMAGE


def _other_counts(count: int | None, schema: Object) -> Iterator[tuple[Sort, int]]:
    lowest = max(_number(schema.get("minimum"), 1), 1)
    current = lowest if count is None else count
    if current < _number(schema.get("maximum"), current + 1):
        yield "scale up", current + 1
    if current > lowest:
        yield "scale down", current - 1


def _other_strings(path: _Path, text: str) -> Iterator[tuple[Sort, str]]:
    key = str(path[-1])
    quantity = _QUANTITY.fullmatch(text) if _QUANTITY_KEY.fullmatch(key) else None
    if _IMAGE.fullmatch(key) and "@" not in text:
        has_tag = ":" in text.rpartition("/")[2]
        yield "image", f"{text}-updated" if has_tag else f"{text}:updated"
    elif key == "tag" and _IMAGE.fullmatch(str(path[-2])):
        yield "image", f"{text}-updated"
    elif quantity and path[-2] == "requests" and key != "storage":  # a higher request might exceed its limit
        if int(quantity[1]) > 1:
            yield "resize", f"{int(quantity[1]) // 2}{quantity[2]}"
    elif quantity and int(quantity[1]):
        yield "resize", f"{int(quantity[1]) * 2}{quantity[2]}"
    elif _TEXT.fullmatch(key) or "\n" in text:
        yield "text", _other_text(text)


def _other_text(text: str) -> str:
    """Return a changed text. A number stays one, and a configuration file or padded base64 stays valid."""
    if "\n" in text:
        return f"{text}\n"
    if re.fullmatch(r"[0-9]{1,9}", text):
        return str(int(text) + 1)
    return _other_secret(text) if _BASE64.fullmatch(text.replace("=", "A")) else f"{text}-updated"


def _other_secret(encoded: str) -> str:
    return base64.b64encode(b"new").decode() + encoded


def _nested(path: _Path, value: Any) -> Any:
    return {path[0]: _nested(path[1:], value)} if path else value


# The API server has not validated a schema yet when it is read here.


def _mapping(value: Any) -> Object:
    return value if isinstance(value, dict) else {}


def _items(value: Any) -> list[Any]:
    return value if isinstance(value, list) else []


def _number(value: Any, default: int) -> int:
    return int(value) if isinstance(value, int | float) else default
