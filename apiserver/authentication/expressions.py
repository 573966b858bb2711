"""The CEL expressions of an ``AuthenticationConfiguration``, over a token's ``claims`` or the resulting ``user``."""

from typing import Any, Final, override

from minik8s.apimachinery.cel import Budget, CompileError, Program
from minik8s.apimachinery.cel.escaping import unescape
from minik8s.apimachinery.cel.parsing import parse
from minik8s.apimachinery.cel.tree import Call, Constant, Select, Variable, walk
from minik8s.apimachinery.cel.types import BOOL, STRING, object_type, parse_type
from minik8s.apimachinery.cel.values import Struct, named
from minik8s.apimachinery.meta import Object

_USER: Final = {
    "username": STRING,
    "uid": STRING,
    "groups": parse_type("list<string>"),
    "extra": parse_type("map<string,list<string>>"),
}
_TYPES: Final = {"claims": parse_type("map<string,any>"), "user": object_type("kubernetes.UserInfo", _USER)}


class Expression:
    """A compiled expression over one variable. Raises CompileError, also for a rule that is not boolean."""

    def __init__(self, text: str, variable: str, *, is_rule: bool) -> None:
        self._variable = variable
        try:
            self._program = Program(text, {variable: _TYPES[variable]})
        except CompileError as error:
            if "type 'any' cannot be range" not in str(error):
                raise
            raise CompileError(f"to loop over a claim, write dyn(claims.NAME): {error}") from None
        if is_rule and self._program.type != BOOL:
            raise CompileError("must evaluate to bool")

    @override
    def __str__(self) -> str:
        return self._program.expression

    def evaluate(self, value: Object) -> Any:
        """Return the result for this value of the variable. Raises EvaluationError, which is a ValueError."""
        return self._program.evaluate({self._variable: _Variable(self._variable, _from_json(value))}, Budget())

    def selects(self, field: str) -> bool:
        """Return whether the expression has ``variable.field``, ``has(variable.field)`` or ``variable.?field``."""
        operand = Variable(self._variable)
        forms = (Select(operand, field, False), Select(operand, field, True), Call("_?._", [operand, Constant(field)]))
        return any(node in forms for node in walk(parse(str(self))))


@named("map")
class _EscapedKeys(dict[str, Any]):
    """A map in which the key ``a-b`` is also found as ``a__dash__b``."""

    @override
    def __getitem__(self, key: Any) -> Any:
        return super().__getitem__(unescape(key) if isinstance(key, str) else key)

    @override
    def __contains__(self, key: object) -> bool:
        return super().__contains__(unescape(key) if isinstance(key, str) else key)


@named("kubernetes.claims")
class _Variable(_EscapedKeys, Struct):
    """The value of ``claims`` or ``user``. As upstream's, it has fields and an index, but no ``in`` or ``size``.

    A loop fails too, because upstream's would get the values in place of the names.
    """


def _from_json(value: Any) -> Any:
    """Convert JSON as upstream does, where every number is a double."""
    if isinstance(value, dict):
        return _EscapedKeys({key: _from_json(item) for key, item in value.items()})
    if isinstance(value, list):
        return [_from_json(item) for item in value]
    return float(value) if type(value) is int else value
