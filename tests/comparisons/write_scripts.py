"""Generates sequences of writes to one object, by several managers, for :mod:`.writes`.

The object is of a custom kind with a generated schema in two versions, or of a built-in kind with many sorts of lists.
Values come from small pools, so that managers meet in the same fields.
"""

import copy
from collections.abc import Iterator
from functools import cache
from random import Random
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.comparisons.comparison import Script, Step

#: Seeds share this many custom kinds, because a CRD costs upstream more than a whole script.
CUSTOM_KINDS = 24
_MANAGERS = ("ann", "bob", "cy", "kubectl")
_SCALARS = {"string": ("a", "b", "", "<c>"), "integer": (0, 1, 2), "number": (1, 1.5, 2), "boolean": (True, False)}
_FREE: tuple[Any, ...] = (1, "a", None, [], [1], [{"a": None}], {}, {"a": 1}, {"b": {"c": 1}}, {"a": {"c": 2}, "b": 1})
_WRONG: tuple[Any, ...] = (None, None, None, "a", 1, [], {}, [None], {"unknown": 1})
_LIST_TYPE = "x-kubernetes-list-type"
_KEYS = "x-kubernetes-list-map-keys"
_MAP_TYPE = "x-kubernetes-map-type"
_PRESERVE = "x-kubernetes-preserve-unknown-fields"


class Some(list):
    """In a sample, a list of which an object has some items, in any order."""


#: In a sample, a tuple is a choice, and a key is optional unless it ends in "!".
_METADATA = {
    "labels": {"a": ("1", "2"), "b": "1"},
    "annotations": {"a": ("1", "")},
    "finalizers": Some(["a.io/x", "a.io/y", "a.io/z"]),
    "ownerReferences": Some(
        {"apiVersion!": "v1", "kind!": "Node", "name!": ("a", "b"), "uid!": uid, "controller": False} for uid in "12"
    ),
}
_AMOUNTS = {"memory": ("1Gi", "1024Mi", "2Gi"), "cpu": ("500m", "0.5")}
_SELECTOR = {
    "matchLabels": {"a": ("1", "2")},
    "matchExpressions": Some([{"key!": "a", "operator!": "Exists", "values": Some()}]),
}
_CONTAINER = {
    "image!": ("i:1", "i:2"),
    "args": Some("ab"),
    "env": Some({"name!": name, "value": ("1", "2")} for name in "AABC"),
    "ports": Some({"containerPort!": port, "protocol": ("TCP", "UDP")} for port in (53, 53, 80)),
    "resources": {"limits": _AMOUNTS},
}
_POD = {
    "containers!": Some({"name!": name, **_CONTAINER} for name in "abc"),
    "volumes": Some(({"name!": name, "emptyDir!": {}}, {"name!": name, "secret!": {"secretName!": "s"}}) for name in "vw"),
    "nodeSelector": {"a": ("1", "2"), "b": "1"},
    "imagePullSecrets": Some({"name!": name} for name in "st"),
    "tolerations": Some({"key!": key, "operator!": "Exists"} for key in "ab"),
    "topologySpreadConstraints": Some(
        [{"maxSkew!": 1, "topologyKey!": "z", "whenUnsatisfiable!": "DoNotSchedule", "labelSelector!": _SELECTOR}]
    ),
}  # fmt: skip
_RULE = {"verbs!": ["get"], "apiGroups!": [""], "resources!": ["pods"], "resourceNames": Some("a")}
_PEERS = {"from": Some([{"podSelector!": _SELECTOR}]), "ports": Some([{"port!": 80}])}
#: The API version, kind and sample of each built-in resource.
BUILT_IN: dict[str, tuple[str, str, Object]] = {
    "podtemplates": ("v1", "PodTemplate", {"template!": {"spec!": _POD}}),
    "limitranges": ("v1", "LimitRange", {"spec": {"limits": Some([{"type!": "Pod", "max": _AMOUNTS}])}}),
    "roles": ("rbac.authorization.k8s.io/v1", "Role", {"rules": Some([_RULE])}),
    "networkpolicies": (
        "networking.k8s.io/v1", "NetworkPolicy", {"spec!": {"podSelector": _SELECTOR, "ingress": Some([_PEERS])}},
    ),
}  # fmt: skip
_MERGE_KEYS = ("name", "containerPort", "uid")


def _drawn(sample: Any, random: Random) -> Any:
    if isinstance(sample, tuple):
        return _drawn(random.choice(sample), random)
    if isinstance(sample, Some):
        count = max(random.randint(0, len(sample)), random.randint(0, min(len(sample), 1)))
        return [_drawn(item, random) for item in random.sample(sample, count)]
    if isinstance(sample, dict):
        present = [name for name in sample if name.endswith("!") or random.random() < 0.45]
        return {name.removesuffix("!"): _drawn(sample[name], random) for name in present}
    return copy.deepcopy(sample)


def _schema(random: Random, depth: int) -> Object:
    forms = ("scalar", "set", "free", "either", *("struct", "struct", "map", "keyed", "keyed", "list") * (depth < 2))
    schema: Object
    match random.choice(forms):
        case "scalar":
            schema = {"type": (kind := random.choice(list(_SCALARS)))}
            if random.random() < 0.3:
                schema["default"] = _SCALARS[kind][1]
        case "set":
            schema = {"type": "array", _LIST_TYPE: "set", "items": {"type": random.choice(("string", "integer"))}}
        case "free":
            schema = {_PRESERVE: True} | random.choice(({}, {"type": "object"}))
        case "either":
            schema = {"x-kubernetes-int-or-string": True}
        case "struct":
            schema = _struct(random, depth + 1, "pq") | random.choice(({}, {}, {}, {_PRESERVE: True}, {"default": {}}))
        case "map":
            schema = {"type": "object", "additionalProperties": _schema(random, depth + 1)}
        case "keyed":
            item = _struct(random, depth + 1, "pq") | {"required": ["name"]}
            keys = {"name": {"type": "string"}} | random.choice(({}, {"port": {"type": "integer", "default": 1}}))
            item["properties"] |= keys
            schema = {"type": "array", _LIST_TYPE: "map", _KEYS: list(keys), "items": item}
        case _:
            schema = {"type": "array", "items": _schema(random, depth + 1)}
    if schema.get("type") == "object" and random.random() < 0.2:
        schema[_MAP_TYPE] = "atomic"
    if random.random() < 0.15:
        schema["nullable"] = True
    return schema


def _struct(random: Random, depth: int, names: str) -> Object:
    return {"type": "object", "properties": {name: _schema(random, depth) for name in names}}


@cache
def schemas(number: int) -> dict[str, Object]:
    """Return a custom kind's schema in each version. In v2, some lists and maps may have become atomic."""
    random = Random(number)
    first = {"type": "object", "properties": {"spec": _struct(random, 0, "abcdefgh"), "status": _struct(random, 0, "abc")}}  # fmt: skip
    second = copy.deepcopy(first)
    for field in second["properties"]["spec"]["properties"].values() if number % 2 else ():
        if random.random() < 0.4:
            field.pop(_LIST_TYPE, None)
            field.pop(_KEYS, None)
            field |= {_MAP_TYPE: "atomic"} if field.get("type") == "object" else {}
    return {"v1": first, "v2": second}


def has_status(number: int) -> bool:
    return number % 3 > 0


def _free(random: Random, kind: type = object) -> Any:
    return copy.deepcopy(random.choice([value for value in _FREE if isinstance(value, kind)]))


def _value(schema: Object, random: Random) -> Any:
    """Return a value that nearly fits a schema."""
    if random.random() < 0.03:
        return copy.deepcopy(random.choice(_WRONG))
    if "properties" in schema:
        names = [name for name in schema["properties"] if name in schema.get("required", ()) or random.random() < 0.6]
        unknown = {"other": _free(random)} if random.random() < (0.4 if _PRESERVE in schema else 0.02) else {}
        return {name: _value(schema["properties"][name], random) for name in names} | unknown
    if "additionalProperties" in schema:
        return {name: _value(schema["additionalProperties"], random) for name in "xy" if random.random() < 0.6}
    if "items" in schema:
        items = [_value(schema["items"], random) for _ in range(random.randint(0, 3))]
        by_key = {repr(item.get("name") if isinstance(item, dict) else item): item for item in items}
        return items if random.random() < 0.05 else list(by_key.values())
    if _PRESERVE in schema:
        return _free(random, dict if "type" in schema else object)
    return random.choice(_SCALARS.get(schema.get("type", ""), (1, "a")))


def _places(value: Any, pointer: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the JSON pointer and the value of each part of a document."""
    if isinstance(value, dict | list):
        for key, inner in value.items() if isinstance(value, dict) else enumerate(value):
            yield f"{pointer}/{key}", inner
            yield from _places(inner, f"{pointer}/{key}")


def _operations(document: Object, random: Random) -> list[Object]:
    """Return a JSON patch for the upper levels of an object that is like ``document``."""
    places = sorted(_places(document), key=lambda place: place[0].count("/") + 3 * random.random())[:4]
    operations = []
    for pointer, value in random.sample(places, min(len(places), random.randint(1, 2))):
        kind = random.choice(("add", "add", "add", "replace", "replace", "remove", "test", "copy", "move"))
        operation = {"op": kind, "path": pointer}
        if pointer[-1].isdigit():
            operation["path"] = pointer[:-1] + random.choice((pointer[-1], "-", "-1"))
        if kind in ("copy", "move"):
            operation["from"] = random.choice((pointer, random.choice(places)[0]))
        elif kind != "remove":
            operation["value"] = value if random.random() < 0.95 else None
        operations.append(operation | ({"note": 1} if random.random() < 0.03 else {}))
    return [operation for operation in operations if "/metadata" not in (operation["path"], operation.get("from"))]


def _add_nulls_and_directives(patch: Object, random: Random, *, is_strategic: bool) -> None:
    maps = [value for _, value in _places(patch) if isinstance(value, dict) and value is not patch.get("metadata")]
    for part in random.sample(maps, min(len(maps), random.randint(0, 2))):
        names = [name for name in part if not name.startswith("$")]
        match random.choice(("null", "null", "$patch", "$retainKeys") if is_strategic else ("null",)):
            case "null" if names:
                part[random.choice(names)] = None
            case "$patch":
                part["$patch"] = random.choice(("delete", "delete", "replace", "replace", "merge"))
            case "$retainKeys":
                part["$retainKeys"] = names[random.random() < 0.1 :]
    for part in [patch.get("metadata", {}), *maps] if is_strategic else ():
        for name, items in list(part.items()):
            if isinstance(items, list) and not name.startswith("$") and random.random() < 0.25:
                _add_list_directive(part, name, random)


def _add_list_directive(parent: Object, name: str, random: Random) -> None:
    items = parent[name]
    if all(isinstance(item, str) for item in items) and random.random() < 0.5:
        parent[f"$deleteFromPrimitiveList/{name}"] = parent.pop(name)
        return
    if random.random() < 0.15:
        items.append({"$patch": "replace"})
        return
    order = [
        {key: item[key] for key in _MERGE_KEYS if key in item} if isinstance(item, dict) else item for item in items
    ]
    parent[f"$setElementOrder/{name}"] = order[:: random.choice((1, 1, 1, 1, -1))]
    parent[name] = items[random.randint(0, 1) :]
    if not parent[name]:
        del parent[name]


class _Writer:
    """Draws the steps for one object."""

    def __init__(self, random: Random) -> None:
        self._random = random
        self._kind = random.choice(list(BUILT_IN)) if random.random() < 0.4 else random.randrange(CUSTOM_KINDS)
        self._fields = random.sample("abcdefgh", 3)
        self._earlier: list[Object] = []

    def _document(self, part: str) -> Object:
        random = self._random
        if isinstance(self._kind, str):
            if self._earlier and random.random() < 0.35:
                return copy.deepcopy(random.choice(self._earlier))
            self._earlier.append(_drawn({"metadata": _METADATA, **BUILT_IN[self._kind][2]}, random))
            return copy.deepcopy(self._earlier[-1])
        schema = schemas(self._kind)["v1"]["properties"][part]
        if part == "status":
            return {part: _value(schema, random)}
        schema = schema | {"properties": {name: schema["properties"][name] for name in self._fields}}
        return _drawn({"metadata": _METADATA}, random) | {part: _value(schema, random)}

    def step(self, *verbs: str) -> Step:
        random = self._random
        step: Step = {"kind": self._kind, "verb": random.choice(verbs), "manager": random.choice(_MANAGERS)}
        part = "spec"
        if isinstance(self._kind, int):
            step["version"] = random.choice(("v1", "v2"))
            step["verb"] = step["verb"].replace("strategic", "merge")
            if "create" not in verbs and step["verb"] != "replace" and random.random() < 0.2:
                part = "status"
                step |= {"subresource": part} if has_status(self._kind) and random.random() < 0.8 else {}
        body: Any = self._document(part)
        if step["verb"] == "json":
            body = _operations(body, random)
        elif step["verb"] in ("merge", "strategic"):
            _add_nulls_and_directives(body, random, is_strategic=step["verb"] == "strategic")
        if step["verb"] == "apply" and random.random() < 0.4:
            step["force"] = True
        if random.random() < 0.05:
            step["validation"] = random.choice(("Strict", "Ignore"))
        if random.random() < 0.12:
            step["mutation"] = _operations(self._document(part), random)
        return step | {"body": body}


def generate(random: Random) -> Script:
    """Return the steps of a script. A ``replace`` is a PUT of the body; an ``update`` puts it into the stored object."""
    writer = _Writer(random)
    verbs = ("apply", "apply", "apply", "apply", "merge", "strategic", "strategic", "json", "update", "replace")
    return [writer.step("create", "apply"), writer.step("apply"), *(writer.step(*verbs) for _ in range(10))]
