"""The CEL expressions of an ``AuthenticationConfiguration``, over a token's ``claims`` or the resulting ``user``."""

import dataclasses
from collections.abc import Iterator
from functools import cache
from typing import Any

from minik8s.apimachinery.cel import Budget, CompileError, Program
from minik8s.apimachinery.cel.environment import Pool, parse
from minik8s.apimachinery.cel.escaping import unescape
from minik8s.apimachinery.cel.schemas import Types
from minik8s.apimachinery.cel.tree import Call, Constant, Select, Variable
from minik8s.apimachinery.cel.values import named
from minik8s.apimachinery.meta import Object


@cache
def _declarations() -> tuple[dict[str, str], Pool]:
    """Return each variable's type, and the pool that declares them."""
    string = {"type": "string"}
    strings = {"type": "array", "items": string}
    extra = {"type": "object", "additionalProperties": strings}
    user = {"type": "object", "properties": {"username": string, "uid": string, "groups": strings, "extra": extra}}
    types = Types()
    return {"claims": "map<string,dyn>", "user": types.register(user)}, Pool(types.descriptors())


class Expression:
    """A compiled expression over one variable. Raises CompileError, also for a rule that is not boolean."""

    def __init__(self, text: str, variable: str, *, is_rule: bool) -> None:
        types, pool = _declarations()
        self._variable = variable
        self._program = Program(text, {variable: types[variable]}, pool)
        if is_rule and self._program.type != "bool":
            raise CompileError("must evaluate to bool")

    def __str__(self) -> str:
        return self._program.expression

    def evaluate(self, value: Object) -> Any:
        """Return the result for this value of the variable. Raises EvaluationError, which is a ValueError."""
        return self._program.evaluate({self._variable: _from_json(value)}, Budget())

    def selects(self, field: str) -> bool:
        """Return whether the expression has ``variable.field``, ``has(variable.field)`` or ``variable.?field``."""
        operand = Variable(self._variable)
        forms = (Select(operand, field, False), Select(operand, field, True), Call("_?._", [operand, Constant(field)]))
        return any(node in forms for node in _walk(parse(str(self))))


def _walk(tree: Any) -> Iterator[object]:
    if isinstance(tree, list | tuple):
        for child in tree:
            yield from _walk(child)
    elif dataclasses.is_dataclass(tree):
        yield tree
        yield from _walk([getattr(tree, field.name) for field in dataclasses.fields(tree)])


@named("map")
class _EscapedKeys(dict[str, Any]):
    """A map in which the key ``a-b`` is also found as ``a__dash__b``."""

    def __getitem__(self, key: Any) -> Any:
        return super().__getitem__(unescape(key) if isinstance(key, str) else key)

    def __contains__(self, key: object) -> bool:
        return super().__contains__(unescape(key) if isinstance(key, str) else key)


def _from_json(value: Any) -> Any:
    """Convert JSON as upstream does, where every number is a double."""
    if isinstance(value, dict):
        return _EscapedKeys({key: _from_json(item) for key, item in value.items()})
    if isinstance(value, list):
        return [_from_json(item) for item in value]
    return float(value) if type(value) is int else value
