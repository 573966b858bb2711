"""Finds the strings that a variable can hold, for ``mypy_plugin.py``.

mypy knows them only in the first loop that binds a name, and not if the loop unpacks pairs. This reads the source.
"""

import ast
from collections.abc import Iterator
from functools import lru_cache

#: Stands for the value of a parameter that names fields, which the plugin checks at each call.
FROM_CALLER = "*"
FIELD_PARAMETERS = ("field", "fields")

_COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)


def strings_of(source: str, name: str, line: int) -> list[str] | None:
    """Return the strings that ``name`` can hold on a line of a module, or None if they are computed."""
    values = list(_values(_parse(source), ast.Name(name, lineno=line)))
    strings = [value.value for value in values if isinstance(value, ast.Constant) and isinstance(value.value, str)]
    return strings if values and len(strings) == len(values) else None


@lru_cache(maxsize=1)
def _parse(source: str) -> ast.Module:
    return ast.parse(source)


def _values(module: ast.Module, node: ast.expr) -> Iterator[ast.expr]:
    """Yield the expressions that ``node`` can stand for."""
    match node:
        case ast.Name() if bound := _binding(module, node):
            for value in bound:
                yield from _values(module, value)
        case ast.Subscript(value=table) | ast.Call(func=ast.Attribute(value=table, attr="get")):
            for found in _values(module, table):
                yield from found.values if isinstance(found, ast.Dict) else [node]
        case ast.IfExp():
            yield from _values(module, node.body)
            yield from _values(module, node.orelse)
        case _:
            yield node


def _items(module: ast.Module, node: ast.expr) -> Iterator[ast.expr]:
    """Yield the expressions that a loop over ``node`` binds."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "items":
        for table in _values(module, node.func.value):
            is_literal = isinstance(table, ast.Dict)
            yield from map(ast.Tuple, zip(table.keys, table.values, strict=True)) if is_literal else [node]
        return
    for value in _values(module, node):
        for item in value.elts if isinstance(value, ast.Tuple | ast.List) else [value]:
            yield from _items(module, item.value) if isinstance(item, ast.Starred) else [item]


def _binding(module: ast.Module, name: ast.Name) -> list[ast.expr]:
    """Return what the innermost loop, assignment or parameter around a name binds to it."""
    for scope in reversed(list(_scopes(module, name.lineno))):
        for loop in scope.generators if isinstance(scope, _COMPREHENSIONS) else [scope]:
            if isinstance(loop, ast.For | ast.comprehension):
                targets = [getattr(target, "id", "") for target in getattr(loop.target, "elts", [loop.target])]
                if name.id in targets:
                    index = targets.index(name.id) if isinstance(loop.target, ast.Tuple) else None
                    items = _items(module, loop.iter)
                    return [
                        item.elts[index] if index is not None and isinstance(item, ast.Tuple) else item
                        for item in items
                    ]
        if isinstance(scope, ast.FunctionDef | ast.AsyncFunctionDef | ast.Module):
            if assigned := _assigned(scope, name.id):
                return assigned
            parameters = ast.walk(scope.args) if hasattr(scope, "args") else ()
            if any(isinstance(parameter, ast.arg) and parameter.arg == name.id for parameter in parameters):
                return [ast.Constant(FROM_CALLER)] if name.id in FIELD_PARAMETERS else []
    return []


def _assigned(scope: ast.AST, name: str) -> list[ast.expr]:
    nodes = scope.body if isinstance(scope, ast.Module) else ast.walk(scope)
    assignments = [node for node in nodes if isinstance(node, ast.Assign | ast.AnnAssign) and node.value]
    targets = [(node.targets[0] if isinstance(node, ast.Assign) else node.target, node.value) for node in assignments]
    values = [value for target, value in targets if getattr(target, "id", "") == name]
    is_circular = any(getattr(node, "id", "") == name for value in values for node in ast.walk(value))
    return [] if is_circular else values


def _scopes(node: ast.AST, line: int) -> Iterator[ast.AST]:
    """Yield the nodes that span a line, from the outside in."""
    yield node
    for child in ast.iter_child_nodes(node):
        if getattr(child, "lineno", line) <= line <= getattr(child, "end_lineno", line):
            yield from _scopes(child, line)
