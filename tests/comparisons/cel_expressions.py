"""Generates CEL expressions over one fixed object. Most are well typed; some have a part of another type."""

from random import Random

from minik8s.apimachinery.cel.library import BASE
from minik8s.apimachinery.cel.library.authorization import authorization
from minik8s.apimachinery.cel.library.sequences import sequences
from minik8s.apimachinery.cel.types import CelType, generic, parse_type

#: The name that expressions use for the object.
SELF = "SELF"
_MISTAKES = 0.02


def _fields(**properties):
    return {"type": "object", "properties": properties}


def _list(items, **more):
    return {"type": "array", "maxItems": 4, "items": items, **more}


def _map(values):
    return {"type": "object", "maxProperties": 4, "additionalProperties": values}


_TEXT = {"type": "string", "maxLength": 40}
_INTEGER = {"type": "integer"}
_ITEM = _fields(name=_TEXT, **{"max-age": _INTEGER, "if": {"type": "boolean"}})
SCHEMA = _fields(
    text=_TEXT, absent=_TEXT, void={**_TEXT, "nullable": True}, count=_INTEGER, ratio={"type": "number"},
    whole={"type": "number"}, on={"type": "boolean"}, port={"x-kubernetes-int-or-string": True},
    period={**_TEXT, "format": "duration"}, since={**_TEXT, "format": "date-time"}, day={**_TEXT, "format": "date"},
    data={**_TEXT, "format": "byte"}, slashed={**_TEXT, "format": "byte"}, words=_list(_TEXT), numbers=_list(_INTEGER),
    spans=_list({**_TEXT, "format": "duration"}), grid=_list(_list(_INTEGER)), labels=_map(_TEXT), item=_ITEM,
    routes=_map(_list(_ITEM)), free={"x-kubernetes-preserve-unknown-fields": True},
)  # fmt: skip
VALUE = {
    "text": "Héllo, a-b", "void": None, "count": 3, "ratio": 0.5, "whole": 2, "on": True, "port": "http", "period": "7d",
    "since": "2024-02-29T23:30:00.25-05:00", "day": "2024-03-01", "data": "aGk=", "slashed": "aGk/", "words": ["b", "a"],
    "numbers": [2, -7, 2], "spans": [], "grid": [[1], []], "labels": {"a": "b"}, "item": {"name": "a", "max-age": 5},
    "routes": {"a": [{"max-age": 1, "if": False}]}, "free": 1,
}  # fmt: skip

_STRINGS = (
    "", "a", "b", "l", "é", " a b ", "12", "-3", "+1", "1.5", "1e3", "1_0", "true", "T", "NaN", "a*", "[a-z]+", "(", "(?!a)",
    "1h", "1d", "2024-01-01T00:00:00+01:00", "2024-01-01", "UTC", "+05:30", "1Gi", "100m", "1.0", "1.2.3", "v1.02",
    "1.0.0-rc.1", "10.0.0.1", "::1", "10.0.0.0/8", "https://a.b:80/c d?e=f&e=g#h", "/a%2Fb", "dns1123Label", "a-",
)  # fmt: skip
_LEAVES = {
    "string": (*map(repr, _STRINGS), *(f"{SELF}.{path}" for path in ("text", "absent", "void", "item.name", "labels.a") * 2)),
    "int": ("0", "1", "2", "-1", "40", "9223372036854775807", f"{SELF}.count", f"{SELF}.item.max__dash__age",
            f"{SELF}.routes['a'][0].max__dash__age", f"{SELF}.grid[0][0]", f"{SELF}.item.nmae"),
    "uint": ("0u", "3u", "18446744073709551615u"),
    "double": ("0.0", "-0.5", "2.0", "1234567.891", "1e300", "double('NaN')", f"{SELF}.ratio", f"{SELF}.whole"),
    "bool": ("true", "false", f"{SELF}.on", f"{SELF}.routes.a[0].__if__", f"has({SELF}.void)", f"has({SELF}.absent)",
             f"has({SELF}.labels.z)", f"has({SELF}.port.t)", f"has({SELF}.?item.name)", f"{SELF}.item == null"),
    "bytes": ("b''", "b'ab'", f"{SELF}.data", f"{SELF}.slashed"),
    "duration": ("duration('0s')", "duration('-90m')", "duration('1.5s')", f"{SELF}.period"),
    "timestamp": ("timestamp(0)", "timestamp('0001-01-01T00:00:00Z')", f"{SELF}.since", f"{SELF}.day"),
    "dyn": (f"{SELF}.port", "dyn(1)", "dyn('a')", "dyn(null)", "dyn([1])", f"{SELF}.free"),
    "list(string)": (f"{SELF}.words",),
    "list(int)": (f"{SELF}.numbers", f"{SELF}.grid[1]"),
    "list(duration)": (f"{SELF}.spans",),
    "list(list(int))": (f"{SELF}.grid",),
    "map(string, string)": (f"{SELF}.labels",),
    "optional_type(string)": (f"{SELF}.?void", f"{SELF}.?item.name", f"{SELF}.labels[?'z']"),
    "optional_type(int)": (f"{SELF}.item.?max__dash__age", f"{SELF}.?grid[0][?3]"),
    "optional_type(dyn)": (f"{SELF}.port.?a", "dyn(null).?a"),
    "kubernetes.Quantity": tuple(f"quantity('{text}')" for text in ("1Gi", "-100m", "1.0", "1000m", "5e18", "9Ei")),
    "kubernetes.URL": tuple(f"url('{text}')" for text in ("https://u@[::1]:80/a b?c=d;e&f", "/a%2fb", "HTTP://A.b#c")),
    "kubernetes.Semver": ("semver('1.2.3')", "semver('1.2.3-a.1+b')"),
    "kubernetes.NamedFormat": ("format.uri()", "format.dns1035LabelPrefix()"),
    "net.IP": ("ip('10.1.2.3')", "ip('ff02::1')", "ip('0.0.0.0')"),
    "net.CIDR": ("cidr('10.1.0.1/8')", "cidr('::/0')"),
}  # fmt: skip
_PRINTABLE = ("bool", "bool", "int", "string", "string", "double", "uint", "bytes", "duration", "timestamp", "dyn")
_TYPES = [*map(parse_type, (*_PRINTABLE, "list<int>", "list<string>", "list<list<int>>", "map<string,string>"))]
#: Version 1.34 has the lists extension only for stored expressions.
_OVERLOADS = [
    overload
    for overload in BASE
    if overload.is_declared
    and overload not in (*sequences.overloads, *authorization.overloads)
    and not overload.name.startswith(("@not", "cel.", "_?."))
]
_OPERATORS = {
    "_?_:_": "({} ? {} : {})",
    "_[_]": "{}[{}]",
    "_[?_]": "{}[?{}]",
    "@in": "({} in {})",
    "!_": "!({})",
    "-_": "(-({}))",
}


def _fits(declared: CelType, wanted: CelType, bound: dict[str, CelType]) -> bool:
    if declared.is_variable:
        return bound.setdefault(declared.name, wanted) == wanted
    pairs = zip(declared.parameters, wanted.parameters, strict=False)
    return declared.name == wanted.name and all(_fits(one, other, bound) for one, other in pairs)


class Generator:
    def __init__(self, random: Random) -> None:
        self._random = random
        self._locals: list[tuple[str, CelType]] = []

    def expression(self) -> str:
        """Return an expression whose result ``format`` can print."""
        return self._of(self._random.choice(_TYPES), self._random.randint(1, 3))

    def _of(self, kind: CelType, depth: int) -> str:
        random = self._random
        if random.random() < _MISTAKES:
            kind = random.choice(_TYPES)
        if depth <= 0:
            return self._leaf(kind)
        return (random.random() < 0.25 and self._macro(kind, depth - 1)) or self._call(kind, depth - 1)

    def _leaf(self, kind: CelType) -> str:
        random = self._random
        names = [name for name, local in self._locals if local == kind]
        if names and random.random() < 0.7:
            return random.choice(names)
        if str(kind) in _LEAVES and (not kind.parameters or random.random() < 0.6):
            return f"({random.choice(_LEAVES[str(kind)])})"
        entries = [[self._of(part, 0) for part in kind.parameters] for _ in range(random.randint(0, 2))]
        if kind.name == "list":
            return "[" + ", ".join(entry[0] for entry in entries) + "]"
        if kind.name == "map":
            return "{" + ", ".join(": ".join(entry) for entry in entries[:1]) + "}"
        return f"optional.of({entries[0][0]})" if entries else "optional.none()"

    def _filled(self, declared: CelType, bound: dict[str, CelType]) -> CelType:
        if declared.is_variable:
            return bound.setdefault(declared.name, self._random.choice(_TYPES))
        if declared.name == "map" and declared.parameters[0].is_variable:
            bound.setdefault(declared.parameters[0].name, parse_type(self._random.choice(("string", "int"))))
        return generic(declared.name, *(self._filled(part, bound) for part in declared.parameters))

    def _call(self, kind: CelType, depth: int) -> str:
        fitting = [overload for overload in _OVERLOADS if _fits(parse_type(overload.result), kind, {})]
        name = self._random.choice(sorted({overload.name for overload in fitting}))
        overload = self._random.choice([overload for overload in fitting if overload.name == name])
        bound: dict[str, CelType] = {}
        _fits(parse_type(overload.result), kind, bound)
        types = [self._filled(parse_type(text), bound) for text in reversed(overload.parameters)][::-1]
        if any(part.name == "map" and part.parameters[0].name not in ("string", "int") for part in types):
            return self._leaf(kind)
        arguments = [self._of(part, self._random.randint(0, depth)) for part in types]
        if name in _OPERATORS:
            return _OPERATORS[name].format(*arguments)
        if name.startswith("_"):
            return f"({arguments[0]} {name.strip('_')} {arguments[1]})"
        if overload.member:
            return f"{arguments[0]}.{name}({', '.join(arguments[1:])})"
        return f"{name}({', '.join(arguments)})"

    def _macro(self, kind: CelType, depth: int) -> str:
        """Return a macro, or a call of ``format``, with this result. Return "" if there is none."""
        random = self._random
        item = random.choice(_TYPES)
        if kind.name == "string":
            verb = random.choice(("s", "s", "s", "d", "f", ".2f", "e", "b", "x", "o", "s %s", "", "z"))
            return f"'%{verb}'.format([{self._of(item, depth)}])"
        if kind.name == "bool":
            macro, body = random.choice(("all", "exists", "exists_one")), kind
        elif kind.name == "list":
            macro, body = random.choice(("map", "filter", "transformList")), kind.parameters[0]
        elif kind.name == "optional_type":
            macro, body = random.choice((("optMap", kind.parameters[0]), ("optFlatMap", kind)))
        else:
            return ""
        if macro == "filter":
            item, body = body, parse_type("bool")
        source = self._of(generic("optional_type" if macro.startswith("opt") else "list", item), depth)
        name = f"v{len(self._locals)}"
        self._locals.append((name, item))
        text = self._of(body, depth)
        self._locals.pop()
        return f"{source}.{macro}({'i, ' if macro == 'transformList' else ''}{name}, {text})"
