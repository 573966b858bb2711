"""What an expression may use, told to the type checker: variables and the functions of every library."""

import re
from collections.abc import Collection, Mapping
from functools import cache
from typing import Any, NamedTuple

from minik8s.apimachinery.cel.complaints import bare, told
from minik8s.apimachinery.cel.errors import CompileError
from minik8s.apimachinery.cel.functions import Dispatch, Overload
from minik8s.apimachinery.cel.library import DECLARED, KNOWN, PATCHES
from minik8s.apimachinery.cel.tree import Node, Reader, parts
from minik8s.apimachinery.cel.values import NAMES
from minik8s.componentbase import optional

#: What the checker brings along. Upstream has these since 1.28 (optional), 1.29 (sets), 1.32 (two variables) and 1.34 (lists).
#: Its ``string`` makes room for one that takes addresses, too.
_CONFIGURATION = """
stdlib:
  exclude_functions: [{{name: string}}]
extensions: [{{name: optional}}, {{name: sets}}, {{name: two-var-comprehensions}}, {{name: lists}}{more}]
"""

#: How the names of Kubernetes' own types begin.
_OURS = ("kubernetes.", "net.")

Declared = tuple[tuple[str, str], ...]


class Checked(NamedTuple):
    """``data`` is the tree as the checker hands it back, ``type`` that of the value, ``around``: see ``Pool.together``."""

    data: bytes
    type: str
    around: int = 0


class Pool:
    """The messages that variables may have as types, a pool of protobuf descriptors, and the environments with these.

    An environment takes some milliseconds, and a schema may have rules at a hundred places, where ``self`` is of another type each
    time. So those of the ``types`` have one environment together.
    """

    def __init__(
        self, descriptors: Any = None, types: Collection[str] = (), making: str = "", *, bindings: bool = False
    ) -> None:
        """``making``: expressions may make objects, whose types are in this package and those around it. ``bindings``: they have
        ``cel.bind``, which upstream gives to those about devices alone."""
        self._descriptors = descriptors
        self._making, self._more = making, ", {name: bindings}" if bindings else ""
        self._environments: dict[tuple[Declared, bool], Any] = {}
        self._names = {text: f"_{place}" for place, text in enumerate(dict.fromkeys((*types, "dyn")))} if types else {}

    def environment(self, variables: Declared, fast: bool) -> Any:
        found = self._environments.get((variables, fast))
        if found is None:
            if missing := optional.missing("cel_expr_python"):
                raise CompileError(missing)
            from cel_expr_python import cel

            options = _options(variables, fast, self._making, self._more)
            found = cel.NewEnv(**options) if self._descriptors is None else cel.NewEnv(self._descriptors, **options)
            self._environments[variables, fast] = found
        return found

    def together(self, expression: str, variables: Declared) -> Checked | None:
        """Checks ``[_1].map(self, expression)``, where ``_1`` has the type that ``self`` should have. None for whatever is wrong."""
        if not all(text in self._names for _, text in variables):
            return None
        environment = self.environment(tuple((name, text) for text, name in self._names.items()), True)
        whole = f"{expression}\n"  # it may end in a comment
        for name, text in variables:
            whole = f"[{self._names[text]}].map({name}, {whole})"
        try:
            environment.compile(expression, disable_check=True)  # so that no parenthesis of its own closes ours
            found = _checked(environment, whole)
        except RuntimeError:
            return None
        depth = len(variables)
        return Checked(found.data, found.type.removeprefix("list<" * depth).removesuffix(">" * depth), depth)


_COMMON = Pool()


@cache
def dispatch() -> dict[str, Dispatch]:
    """Each function's overloads, by its name."""
    table: dict[str, Dispatch] = {}
    for overload in (*KNOWN, *DECLARED, *PATCHES):
        table.setdefault(overload.name, Dispatch()).overloads.append(overload)
    return table


def check(expression: str, variables: Mapping[str, str], pool: Pool | None = None) -> Checked:
    """Raises CompileError."""
    declared = tuple(sorted(variables.items()))
    if pool is not None and (found := pool.together(expression, declared)) is not None:
        return found
    # The fast parser has words of its own for what it does not understand; the slow one has upstream's.
    environment = (pool or _COMMON).environment(declared, True)
    try:
        return _checked(environment, expression)
    except RuntimeError:
        environment = (pool or _COMMON).environment(declared, False)
    try:
        return _checked(environment, expression)
    except RuntimeError as error:
        text = str(error)
    if not text.startswith(("INVALID_ARGUMENT: ", "CANCELLED: ")):
        raise RuntimeError(text)  # our own declarations do not fit together
    raise CompileError(told(text, expression))


def parse(expression: str) -> Node | None:
    """The tree before anything of it was checked; None for what is no expression."""
    try:
        parsed = _COMMON.environment((), True).compile(expression, disable_check=True)
    except RuntimeError:
        return None
    return Reader().node(next(value for number, value in parts(parsed.serialize()) if number == 2))


def _checked(environment: Any, expression: str) -> Checked:
    checked = environment.compile(expression)
    return Checked(checked.serialize(), bare("".join(map(_lower, _WORDS(checked.return_type().name())))))


def _lower(word: str) -> str:
    """``LIST<STRING>``; messages have small letters, too."""
    return word.lower() if word.isupper() and word.replace("_", "").isalpha() else word


_WORDS = re.compile(r"(\W)").split


def _options(variables: Declared, fast: bool, making: str, more: str) -> dict[str, Any]:
    from cel_expr_python import cel

    return {
        "container": making,
        "config": cel.NewEnvConfigFromYaml(_CONFIGURATION.format(more=more)),
        "variables": {name: type_of(text) for name, text in variables} | _type_names(),
        "functions": _declarations(bool(making)),
        "options": cel.Options(enable_pratt_parser=fast),
    }


@cache
def _type_names() -> dict[str, Any]:
    """``net.IP`` and its like, so that ``type(x)`` can be compared with them."""
    return {name: type_of("dyn") for name in NAMES.values() if name.startswith(_OURS)}


@cache
def _declarations(making: bool) -> list[Any]:
    from cel_expr_python import cel

    by_name: dict[str, list[Overload]] = {}
    for overload in (*DECLARED, *(PATCHES if making else ())):
        by_name.setdefault(overload.name, []).append(overload)
    return [cel.FunctionDecl(name, [_declaration(overload) for overload in found]) for name, found in by_name.items()]


def _declaration(overload: Overload) -> Any:
    from cel_expr_python import cel

    identity = "_".join([overload.name, *overload.parameters])
    parameters = [type_of(parameter) for parameter in overload.parameters]
    return cel.Overload(identity, type_of(overload.result), parameters, overload.member)


def type_of(text: str) -> Any:
    """``list<string>`` -> the checker's type. Dotted names are Kubernetes' types, which have no fields.

    It cannot be told of functions that give optional values, so these give anything.
    """
    from cel_expr_python import cel

    outer, _, inner = text.partition("<")
    if outer == "list":
        return cel.Type.List(type_of(inner[:-1]))
    if outer == "optional_type":
        return cel.Type.DYN
    if outer.startswith(_OURS):
        return cel.Type.AbstractType(text, [])
    return {"timestamp": cel.Type.TIMESTAMP, "duration": cel.Type.DURATION}.get(text) or cel.Type(text)
