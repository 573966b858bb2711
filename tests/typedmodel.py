"""Finds code that asks what a cluster is by a stored key, and not through ``spec.config`` or the variants."""

import ast
from collections.abc import Iterator

from minik8s.cluster.state.settings import Settings

_STORED_FIELDS = {"settings", "bridged", "rootless"}
#: The usual spellings of attributes that have such a name on another type.
_NAMESAKES = {"plane.bridged", "held.settings", "record.settings"}
#: The keys that are no ordinary words.
_DISTINCT_KEYS = {key for key in Settings.__annotations__ if "-" in key}
_CONSTRUCTORS = {"Spec", "UpOptions", "replace"}


def _last_name(node: ast.expr) -> str:
    """Return ``c`` for ``a.b.c`` and for ``a.b.c()``."""
    match node:
        case ast.Call(func=function):
            return _last_name(function)
        case ast.Attribute(attr=name) | ast.Name(id=name):
            return name
    return ""


def old_spellings(source: str) -> Iterator[tuple[int, str]]:
    """Yield the line number and the text of each old spelling in a module."""
    nodes = list(ast.walk(ast.parse(source)))
    functions = {node.func for node in nodes if isinstance(node, ast.Call)}
    for node in nodes:
        match node:
            case ast.Attribute(attr=name) if name in _STORED_FIELDS and node not in functions:
                if f"{_last_name(node.value)}.{name}" not in _NAMESAKES:
                    yield node.lineno, ast.unparse(node)
            case ast.Attribute(value=owner) | ast.Subscript(value=owner) if _last_name(owner) == "as_stored":
                yield node.lineno, ast.unparse(node)
            case ast.Constant(value=str(text)) if text in _DISTINCT_KEYS:
                yield node.lineno, ast.unparse(node)
            case ast.AnnAssign(annotation=ast.Name(id="Settings"), value=ast.Dict()):
                yield node.lineno, ast.unparse(node)
            case ast.Call() if _last_name(node) in _CONSTRUCTORS:
                for keyword in node.keywords:
                    if keyword.arg in _STORED_FIELDS and _last_name(keyword.value) != "as_stored":
                        yield keyword.lineno, ast.unparse(keyword)
