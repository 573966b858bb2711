"""The type checker's environment: the variables and library functions that an expression may use."""

import re
from collections.abc import Collection, Mapping
from functools import cache
from typing import Any, NamedTuple

from minik8s.apimachinery.cel.diagnostics import format_checker_error, strip_packages
from minik8s.apimachinery.cel.errors import CompileError
from minik8s.apimachinery.cel.functions import Dispatch, Overload
from minik8s.apimachinery.cel.library import DECLARED, KNOWN, PATCHES
from minik8s.apimachinery.cel.tree import Node, Reader, parts
from minik8s.apimachinery.cel.values import NAMES
from minik8s.apimachinery.stringcache import expiring_cache
from minik8s.util import optional
from minik8s.util.preemption import checkpoint

#: The checker's built-in extensions. Upstream added them in 1.28 (optional), 1.29 (sets), 1.32 (two variables) and 1.34
#: (lists). The built-in ``string`` is replaced by one that also accepts IP addresses.
_CONFIGURATION = """
stdlib:
  exclude_functions: [{{name: string}}]
extensions: [{{name: optional}}, {{name: sets}}, {{name: two-var-comprehensions}}, {{name: lists}}{extra_extensions}]
"""

#: The field number of ``ParsedExpr.expr``.
_PARSED_EXPR = 2

#: How many placeholders are declared together. An environment cannot be created in time slices.
_GROUP_SIZE = 128

#: The name prefixes of Kubernetes' own types.
_KUBERNETES_TYPES = ("kubernetes.", "net.")

#: Variables as (name, type name) pairs.
Declared = tuple[tuple[str, str], ...]


class Checked(NamedTuple):
    """A type-checked CEL expression.

    ``data`` is the serialized AST and ``type`` the name of the result type. ``around`` is the number of ``map``
    calls that ``Pool.check_shared`` wrapped around the expression, which must be removed when the AST is read.
    """

    data: bytes
    type: str
    around: int = 0


class Pool:
    """The message types that CEL variables may have (a protobuf descriptor pool), with a cache of the type checker
    environments that use them.

    Creating an environment takes milliseconds, and a schema may have rules in a hundred places, each with another
    type of ``self``. Expressions whose variable types are all listed in ``types`` therefore share a few environments.
    """

    def __init__(
        self, descriptors: Any = None, types: Collection[str] = (), container: str = "", *, bindings: bool = False
    ) -> None:
        """Create a pool. ``container`` is the package of the object types that expressions may construct. ``bindings``
        enables ``cel.bind``, which upstream offers only to device selectors.
        """
        self._descriptors = descriptors
        self._container = container
        self._extra_extensions = ", {name: bindings}" if bindings else ""
        self._environments: dict[tuple[Declared, bool], Any] = {}
        self._types = list(dict.fromkeys(("dyn", *types))) if types else []
        self._placeholders = {type_name: number for number, type_name in enumerate(self._types)}
        self._shared: dict[frozenset[int], Any] = {}

    def environment(self, variables: Declared, fast: bool) -> Any:
        """Return the cached checker environment that declares ``variables``. ``fast`` selects the Pratt parser."""
        environment = self._environments.get((variables, fast))
        if environment is None:
            if missing := optional.missing("cel_expr_python"):
                raise CompileError(missing)
            from cel_expr_python import cel  # noqa: PLC0415

            options = _options(variables, fast, self._container, self._extra_extensions)
            environment = (
                cel.NewEnv(**options) if self._descriptors is None else cel.NewEnv(self._descriptors, **options)
            )
            self._environments[variables, fast] = environment
        return environment

    def _shared_environment(self, placeholders: list[int]) -> Any:
        """Return an environment that declares the placeholders with these numbers, and the rest of their groups."""
        groups = frozenset(number // _GROUP_SIZE for number in placeholders)
        if groups not in self._shared:
            numbers = (number for number in range(len(self._types)) if number // _GROUP_SIZE in groups)
            declared = tuple((f"_{number}", self._types[number]) for number in numbers)
            self._shared[groups] = self.environment(declared, True)
        return self._shared[groups]

    def check_shared(self, expression: str, variables: Declared) -> Checked | None:
        """Type-check an expression in a shared environment, which declares placeholder variables for the pool's
        types. Return None if it is invalid or one of its ``variables`` has another type.

        To give a variable its type, the expression is wrapped as ``[_1].map(self, expression)``, where the
        placeholder ``_1`` has the type that ``self`` should have.
        """
        variables = tuple((name, type_name) for name, type_name in variables if name.partition(".")[0] in expression)
        if not self._placeholders or not all(type_name in self._placeholders for _, type_name in variables):
            return None
        environment = self._shared_environment([self._placeholders[type_name] for _, type_name in variables])
        wrapped = f"{expression}\n"  # it may end in a comment
        for name, type_name in variables:
            wrapped = f"[_{self._placeholders[type_name]}].map({name}, {wrapped})"
        try:
            # reject unbalanced parentheses, which could close the wrapper
            environment.compile(expression, disable_check=True)
            checked = _compile(environment, wrapped)
        except RuntimeError:
            return None
        depth = len(variables)
        return Checked(checked.data, checked.type.removeprefix("list<" * depth).removesuffix(">" * depth), depth)


_DEFAULT_POOL = Pool()


@cache
def dispatch() -> dict[str, Dispatch]:
    """Return the overloads of every function, by name."""
    table: dict[str, Dispatch] = {}
    for overload in (*KNOWN, *DECLARED, *PATCHES):
        table.setdefault(overload.name, Dispatch()).overloads.append(overload)
    return table


def check(expression: str, variables: Mapping[str, str], pool: Pool | None = None) -> Checked:
    """Parse and type-check an expression. Raises CompileError."""
    checkpoint()
    return _check(expression, tuple(sorted(variables.items())), pool)


@expiring_cache(16)  # the cost of a CRD's rule is estimated right after the rule is compiled
def _check(expression: str, declared: Declared, pool: Pool | None) -> Checked:
    if pool is not None and (checked := pool.check_shared(expression, declared)) is not None:
        return checked
    # Only the slow parser's syntax errors match upstream's, so retry with it on failure.
    environment = (pool or _DEFAULT_POOL).environment(declared, True)
    try:
        return _compile(environment, expression)
    except RuntimeError:
        environment = (pool or _DEFAULT_POOL).environment(declared, False)
    try:
        return _compile(environment, expression)
    except RuntimeError as error:
        message = str(error)
    if not message.startswith(("INVALID_ARGUMENT: ", "CANCELLED: ")):
        raise RuntimeError(message)  # our own declarations are inconsistent
    raise CompileError(format_checker_error(message, expression))


def parse(expression: str) -> Node | None:
    """Parse an expression without type checking. Return None on a syntax error."""
    try:
        parsed = _DEFAULT_POOL.environment((), True).compile(expression, disable_check=True)
    except RuntimeError:
        return None
    root = next(value for number, value in parts(parsed.serialize()) if number == _PARSED_EXPR)
    return Reader().node(root)


def _compile(environment: Any, expression: str) -> Checked:
    checkpoint()
    checked = environment.compile(expression)
    type_name = "".join(map(_lower, _WORDS(checked.return_type().name())))
    return Checked(checked.serialize(), strip_packages(type_name))


def _lower(word: str) -> str:
    """Lowercase a built-in type name as in ``LIST<STRING>``, leaving message names unchanged."""
    return word.lower() if word.isupper() and word.replace("_", "").isalpha() else word


_WORDS = re.compile(r"(\W)").split


def _options(variables: Declared, fast: bool, container: str, extra_extensions: str) -> dict[str, Any]:
    from cel_expr_python import cel  # noqa: PLC0415

    return {
        "container": container,
        "config": cel.NewEnvConfigFromYaml(_CONFIGURATION.format(extra_extensions=extra_extensions)),
        "variables": {name: type_of(text) for name, text in variables} | _type_names(),
        "functions": _declarations(bool(container)),
        "options": cel.Options(enable_pratt_parser=fast),
    }


@cache
def _type_names() -> dict[str, Any]:
    """Declare type names such as ``net.IP`` as variables, so that ``type(x)`` can be compared with them."""
    return {name: type_of("dyn") for name in NAMES.values() if name.startswith(_KUBERNETES_TYPES)}


@cache
def _declarations(with_patches: bool) -> list[Any]:
    from cel_expr_python import cel  # noqa: PLC0415

    by_name: dict[str, list[Overload]] = {}
    for overload in (*DECLARED, *(PATCHES if with_patches else ())):
        by_name.setdefault(overload.name, []).append(overload)
    return [
        cel.FunctionDecl(name, [_declaration(overload) for overload in overloads])
        for name, overloads in by_name.items()
    ]


def _declaration(overload: Overload) -> Any:
    from cel_expr_python import cel  # noqa: PLC0415

    overload_id = "_".join([overload.name, *overload.parameters])
    parameters = [type_of(parameter) for parameter in overload.parameters]
    return cel.Overload(overload_id, type_of(overload.result), parameters, overload.member)


def type_of(text: str) -> Any:
    """Convert a type name such as ``list<string>`` to the checker's type. Dotted names are Kubernetes' opaque types.

    The checker's API cannot declare optional results, so those are ``dyn``.
    """
    from cel_expr_python import cel  # noqa: PLC0415

    outer, _, inner = text.partition("<")
    if outer == "list":
        return cel.Type.List(type_of(inner[:-1]))
    if outer == "optional_type":
        return cel.Type.DYN
    if outer.startswith(_KUBERNETES_TYPES):
        return cel.Type.AbstractType(text, [])
    return {"timestamp": cel.Type.TIMESTAMP, "duration": cel.Type.DURATION}.get(text) or cel.Type(text)
