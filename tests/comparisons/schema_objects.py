"""Generates custom resources that nearly fit a CRD's schema, so that its defaults, patterns and rules are reached."""

from random import Random
from typing import Any

from minik8s.apimachinery.meta import Object

_STRINGS = ("a", "web-1", "", "10s", "1Gi", "a.example.com", "https://a.example.com/b", "10.0.0.1", "1.2.3", "É b", "7")
_FORMATS = {"date-time": "2020-01-02T03:04:05Z", "byte": "aGk=", "duration": "1h", "date": "2020-01-02"}
_NUMBERS = (1, 1, 2, 0, 80, -1, 70000)
_WRONG: tuple[Any, ...] = (None, None, "a", 1, 1.5, True, [], {}, [None], {"unknown": 1})


def nearly_fitting(schema: Object, random: Random, mistakes: float, depth: int = 0) -> Any:
    """Return a value for a schema. ``mistakes`` is the share of its parts that ignore their schema."""
    if depth and random.random() < mistakes:
        return random.choice(_WRONG)
    if "default" in schema and random.random() < 0.5:
        return schema["default"]
    if schema.get("enum"):
        return random.choice(schema["enum"])

    def part(inner: object) -> Any:
        return nearly_fitting(inner if isinstance(inner, dict) else {}, random, mistakes, depth + 1)

    match schema.get("type"):
        case "object":
            properties = schema.get("properties") or {}
            optional = random.sample(sorted(properties), min(len(properties), max(0, 6 - depth)))
            names = dict.fromkeys([*(schema.get("required") or ()), *optional])
            entries = {"key": part(schema["additionalProperties"])} if schema.get("additionalProperties") else {}
            return entries | {name: part(properties.get(name)) for name in names}
        case "array":
            return [part(schema.get("items")) for _ in range(schema.get("minItems") or random.choice((0, 1, 1, 2)))]
        case "string":
            return _FORMATS.get(schema.get("format", "")) or random.choice(_STRINGS if mistakes else _STRINGS[:1])
        case "integer" | "number":
            return random.choice(_NUMBERS) if mistakes else schema.get("minimum", 1)
        case "boolean":
            return random.random() < 0.5
    return random.choice((1, "1"))
