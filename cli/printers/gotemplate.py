"""Executes Go templates on JSON data, for ``-o go-template``. Upstream: Go's ``text/template``.

The whole language is supported except complex numbers, along with kubectl's ``exists`` and ``base64decode``.
"""

from collections import ChainMap
from collections.abc import Sequence
from itertools import chain
from typing import Any

from minik8s.cli.printers.gofunctions import Missing, TemplateError, call, children, shown, truth
from minik8s.cli.printers.gosyntax import Node, Operand, Parser, Pipeline, Token

__all__ = ["Node", "Template", "Token"]

#: The variables, with one map for each enclosing block.
type _Scope = ChainMap[str, Any]


class _Jump(Exception):
    """Raised to implement ``{{break}}`` and ``{{continue}}``."""


class Template:
    """A parsed Go template. Parsing and :meth:`render` raise TemplateError with the line number."""

    def __init__(self, text: str) -> None:
        self._parsed = Parser(text)

    def render(self, data: Any, *, missing_ok: bool = True) -> str:
        execution = _Execution(self._parsed.named, missing_ok)
        try:
            execution.run(self._parsed.tree, data, ChainMap({"$": data}))
        except RecursionError:
            raise TemplateError("exceeded maximum template depth") from None
        return "".join(execution.output)


class _Execution:
    def __init__(self, named: dict[str, Sequence[Node]], missing_ok: bool) -> None:
        self.output: list[str] = []
        self._named = named
        self._missing_ok = missing_ok

    def run(self, nodes: Sequence[Node], dot: Any, scope: _Scope) -> None:
        for node in nodes:
            try:
                self._run_one(node, dot, scope)
            except TemplateError as error:
                error.line = error.line or node.line
                raise

    def _run_one(self, node: Node, dot: Any, scope: _Scope) -> None:
        if node.kind == "text":
            self.output.append(node.text)
        elif node.kind == "action":
            value = self._pipeline(node.pipeline, dot, scope)
            if not node.pipeline.variables:
                self.output.append(shown(value, top=True))
        elif node.kind == "template":
            if node.text not in self._named:
                raise TemplateError(f'template "{node.text}" not defined')
            value = self._pipeline(node.pipeline, dot, scope)
            self.run(self._named[node.text], value, ChainMap({"$": value}))
        elif node.kind in ("break", "continue"):
            raise _Jump(node.kind)
        elif node.kind == "range":
            self._range(node, dot, scope.new_child())
        else:
            inner = scope.new_child()
            if truth(value := self._pipeline(node.pipeline, dot, inner)):
                self.run(node.body, value if node.kind == "with" else dot, inner)
            else:
                self.run(node.otherwise, dot, inner)

    def _range(self, node: Node, dot: Any, scope: _Scope) -> None:
        """Run a ``range`` loop's body for each item, or its ``else`` part if there is none."""
        value = self._pipeline(node.pipeline, dot, scope)
        names = node.pipeline.variables
        pairs = children(value)
        if pairs is None:
            raise TemplateError(f"range can't iterate over {shown(value)}")
        if isinstance(value, int) and len(names) > 1:
            raise TemplateError(f"can't use {value} to iterate over more than one variable")
        if not pairs:
            self.run(node.otherwise, dot, scope)
        for key, item in pairs:
            for name, bound in zip(reversed(names), (item, key), strict=False):
                _owner(scope, name)[name] = bound
            try:
                self.run(node.body, item, scope.new_child())
            except _Jump as jump:
                if jump.args[0] == "break":
                    break

    def _pipeline(self, pipeline: Pipeline, dot: Any, scope: _Scope) -> Any:
        """Evaluate a pipeline and set its variables. Each command takes the previous result as its last argument."""
        value: Any = Missing
        for number, (first, *arguments) in enumerate(pipeline.commands):
            piped = [value] if number else []
            if first.kind == "function" and not first.fields:
                value = self._call(first.value, arguments, piped, dot, scope)
                continue
            if first == Operand("literal", None):
                raise TemplateError("nil is not a command")
            value = self._operand(first, dot, scope)
            if arguments or piped:
                raise TemplateError(f"can't give argument to non-function {shown(value)}")
        value = Missing if value is None else value
        for name in pipeline.variables:
            (scope if pipeline.declares else _owner(scope, name))[name] = value
        return value

    def _call(self, function: str, arguments: list[Operand], piped: list[Any], dot: Any, scope: _Scope) -> Any:
        """Call a function. ``and`` and ``or`` evaluate their arguments only until the result is known."""
        values = []
        for value in chain((self._operand(argument, dot, scope) for argument in arguments), piped):
            values.append(None if value is Missing else value)
            if function == ("or" if truth(value) else "and"):
                break
        return call(function, values)

    def _operand(self, operand: Operand, dot: Any, scope: _Scope) -> Any:
        match operand.kind:
            case "dot":
                value = dot
            case "variable":
                value = _owner(scope, operand.value)[operand.value]
            case "function":
                value = call(operand.value, [])
            case "pipeline":
                value = self._pipeline(operand.value, dot, scope)
            case _:
                value = operand.value
        for name in operand.fields:
            value = self._field(value, name)
        return value

    def _field(self, value: Any, name: str) -> Any:
        """Look up a field. A missing key gives no value, and so does any field of that. Only maps have fields."""
        if value is None:
            raise TemplateError(f"nil pointer evaluating interface {{}}.{name}")
        if value is not Missing and not isinstance(value, dict):
            raise TemplateError(f"can't evaluate field {name} in type interface {{}}")
        if isinstance(value, dict) and name in value:
            return value[name]
        if not self._missing_ok:
            raise TemplateError(f'map has no entry for key "{name}"')
        return Missing


def _owner(scope: _Scope, name: str) -> Any:
    """Return the innermost map that has this variable."""
    for variables in scope.maps:
        if name in variables:
            return variables
    raise TemplateError(f"undefined variable: {name}")
