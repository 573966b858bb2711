"""Parse CEL with ``cel-expr-python``, which also expands the macros."""

import re
from functools import cache
from typing import Any, Final

from minik8s.apimachinery.cel.diagnostics import Issue, format_issues
from minik8s.apimachinery.cel.errors import CompileError
from minik8s.apimachinery.cel.tree import Node, read
from minik8s.util import optional
from minik8s.util.preemption import checkpoint

#: The extensions whose syntax and macros Kubernetes enables.
_EXTENSIONS: Final = ("optional", "two-var-comprehensions", "lists")
_LITERALS: Final = "|".join(rf"[rR]{q}.*?{q}|{q}(?:\\.|[^\\])*?{q}" for q in ("'''", '"""', "'", '"'))
#: A string literal, a comment, or one other character.
_PIECE = re.compile(rf"{_LITERALS}|//[^\n]*|.", re.DOTALL).match
_TOO_DEEP: Final = re.compile(r"^.*(Exceeded max recursion depth|Expression recursion limit exceeded)").match


def parse(expression: str, *, bindings: bool = False) -> Node:
    """Return an expression's AST, without types. ``bindings`` enables ``cel.bind``. Raises CompileError."""
    checkpoint()
    if missing := optional.missing("cel_expr_python"):
        raise CompileError(missing)
    for fast in (True, False):  # only the slow parser words syntax errors as upstream does
        try:
            return read(_parser(bindings, fast).compile(expression, disable_check=True).serialize())
        except RuntimeError as error:
            message = str(error)
    if _TOO_DEEP(message):
        raise CompileError("expression has more than 32 levels of nesting or of chained operators: split it")
    raise CompileError(message.partition(": ")[2].removesuffix(" [INVALID_ARGUMENT]").removesuffix(" [CANCELLED]"))


def refuse_quoted_identifiers(expression: str) -> None:
    """Raise CompileError if an expression, which must parse, has a field name in backticks."""
    if "`" not in expression:
        return
    backticks = []
    position = 0
    while piece := _PIECE(expression, position):
        if piece[0] == "`":
            backticks.append(position)
        position = piece.end()
    if issues := [Issue(opening, "unsupported syntax: '`'") for opening in backticks[::2]]:
        raise CompileError(format_issues(expression, issues))


@cache
def _parser(bindings: bool, fast: bool) -> Any:
    from cel_expr_python import cel  # noqa: PLC0415

    extensions = ", ".join(f"{{name: {name}}}" for name in (*_EXTENSIONS, *(("bindings",) if bindings else ())))
    configuration = cel.NewEnvConfigFromYaml(f"extensions: [{extensions}]")
    return cel.NewEnv(config=configuration, options=cel.Options(enable_pratt_parser=fast))
