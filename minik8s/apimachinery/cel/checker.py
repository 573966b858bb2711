"""The type checker: gives each node of an AST its type, and each call its overloads. Upstream: cel-go's ``checker``."""

from collections.abc import Callable, Mapping
from typing import Any, Final

from minik8s.apimachinery.cel.diagnostics import Issue
from minik8s.apimachinery.cel.environment import TYPE_NAMES, Dialect, declarations
from minik8s.apimachinery.cel.escaping import unescape
from minik8s.apimachinery.cel.functions import Overload
from minik8s.apimachinery.cel.tree import (
    Call,
    Comprehension,
    Constant,
    ListOf,
    MapOf,
    Node,
    Select,
    StructOf,
    Variable,
    walk,
)
from minik8s.apimachinery.cel.types import (
    ANY,
    BOOL,
    BYTES,
    DOUBLE,
    DYN,
    ERROR,
    INT,
    NULL,
    OPTIONAL,
    STRING,
    UINT,
    CelType,
    Unifier,
    generic,
    most_general,
    parse_type,
)
from minik8s.apimachinery.cel.values import UInt
from minik8s.util.preemption import checkpoint

_CONSTANT_TYPES: Final = {type(None): NULL, bool: BOOL, int: INT, UInt: UINT, float: DOUBLE, str: STRING, bytes: BYTES}


class Checker:
    """Checks one expression, and collects its errors in ``issues``.

    After any of them but an undeclared name, which sets ``has_undeclared``, the AST can still be evaluated.
    """

    def __init__(self, variables: Mapping[str, CelType], dialect: Dialect) -> None:
        self.issues: list[Issue] = []
        self.has_undeclared = False
        self._variables = variables
        self._dialect = dialect
        self._functions = declarations(dialect)
        self._unifier = Unifier()

    def check(self, tree: Node) -> Node:
        """Annotate a parsed AST in place, resolve its qualified and escaped names, and return its new root."""
        tree = self._check(tree)
        for node in walk(tree):
            node.type = self._unifier.resolve(node.type, final=True)
        return tree

    def _check(self, node: Node) -> Node:
        checkpoint()
        if isinstance(node, Select) and (name := _qualified_name(node)) and self._lookup(name):
            node = Variable(name, position=node.position)
        node.type = _RULES[type(node)](self, node)
        return node

    def _report(self, position: int, message: str) -> CelType:
        self.issues.append(Issue(position, message))
        return ERROR

    def _undeclared(self, node: Node, name: str) -> CelType:
        self.has_undeclared = True
        return self._report(node.position, f"undeclared reference to '{name}' (in container '')")

    def _expect(self, node: Node, expected: CelType) -> bool:
        if self._unifier.unify([expected], [node.type]):
            return True
        self._report(node.position, f"expected type '{expected}' but found '{node.type}'")
        return False

    # --- names --------------------------------------------------------------------------------------------------------

    def _lookup(self, name: str) -> CelType | None:
        name = name.removeprefix(".")
        if name in self._variables:
            return self._variables[name]
        named = TYPE_NAMES.get(name) or self._dialect.object_type(name)
        return generic("type", named) if named else None

    def constant(self, node: Constant) -> CelType:
        return _CONSTANT_TYPES[type(node.value)]

    def variable(self, node: Variable) -> CelType:
        kind = self._lookup(node.name) or self._undeclared(node, node.name)
        node.name = node.name.removeprefix(".")
        return kind

    def select(self, node: Select) -> CelType:
        node.operand = self._check(node.operand)
        node.field, kind = self._field(node, node.operand, node.field, is_optional=False)
        return BOOL if node.test else kind

    def _field(self, node: Node, operand: Node, field: str, *, is_optional: bool) -> tuple[str, CelType]:
        """Return the name that a selected field has in values, and the type of the selection."""
        owner = self._unifier.resolve(operand.type)
        if owner.name == OPTIONAL:
            is_optional = True
            owner = owner.parameters[0]
        kind = DYN
        if owner.name == "map":
            kind = owner.parameters[1]
        elif owner.field_type is not None:
            kind = owner.field_type(field) or self._report(node.position, f"undefined field '{field}'")
            field = unescape(field) if owner.is_escaped else field
        elif owner.is_variable:
            self._unifier.unify([DYN], [owner])
        elif owner not in (DYN, ANY, ERROR):
            self._report(node.position, f"type '{owner}' does not support field selection")
        return field, generic(OPTIONAL, kind) if is_optional else kind

    # --- calls --------------------------------------------------------------------------------------------------------

    def call(self, node: Call) -> CelType:
        prefix = _qualified_name(node.arguments[0]) if node.is_member else ""
        if prefix and f"{prefix.removeprefix('.')}.{node.function}" in self._functions:  # such as ``sets.contains``
            node.function = f"{prefix}.{node.function}"
            node.is_member = False
            del node.arguments[0]
        node.arguments = [self._check(argument) for argument in node.arguments]
        if node.function == "_?._":
            operand, field = node.arguments
            assert isinstance(field, Constant), "the parser accepts only a name"
            field.value, kind = self._field(node, operand, field.value, is_optional=True)
            node.overloads = tuple(self._functions[node.function])
            return kind
        overloads = self._functions.get(node.function.removeprefix("."))
        if overloads is None:
            return self._undeclared(node, node.function)
        node.function = node.function.removeprefix(".")
        if node.function in ("_&&_", "_||_"):
            node.overloads = tuple(overloads)
            are_boolean = [self._expect(argument, BOOL) for argument in node.arguments]
            return BOOL if all(are_boolean) else ERROR
        return self._resolve_overloads(node, overloads)

    def _resolve_overloads(self, node: Call, overloads: list[Overload]) -> CelType:
        """Record the overloads that fit a call. Return their result type, or ``dyn`` if they differ in it."""
        arguments = [argument.type for argument in node.arguments]
        result: CelType | None = None
        for overload in overloads:
            if overload.member != node.is_member:
                continue
            variables: dict[str, CelType] = {}
            parameters = [self._unifier.instantiate(parse_type(text), variables) for text in overload.parameters]
            if self._unifier.unify(arguments, parameters):
                node.overloads += (overload,)
                kind = self._unifier.resolve(self._unifier.instantiate(parse_type(overload.result), variables))
                result = kind if result in (None, kind) else DYN
        if result is not None:
            return result
        names = [str(self._unifier.resolve(kind, final=True)) for kind in arguments]
        receiver = f"{names.pop(0)}." if node.is_member else ""
        signature = f"{receiver}({', '.join(names)})"
        return self._report(node.position, f"found no matching overload for '{node.function}' applied to '{signature}'")

    # --- literals -----------------------------------------------------------------------------------------------------

    def _entry_type(self, node: Node, is_optional: bool) -> CelType:
        """Return the type that an entry of a literal contributes. One marked with ``?`` must be an optional."""
        if is_optional and node.type.name == OPTIONAL:
            return node.type.parameters[0]
        if is_optional and node.type not in (DYN, ANY):
            self._report(node.position, f"expected type '{generic(OPTIONAL, node.type)}' but found '{node.type}'")
        return node.type

    def _join(self, types: list[CelType]) -> CelType:
        """Return the common type of a literal's entries. ``literals.py`` refuses most literals that have none."""
        if not types:
            return self._unifier.new_variable()
        joined = types[0]
        for kind in types[1:]:
            joined = most_general(joined, kind) if self._unifier.unify([joined], [kind]) else DYN
        return joined

    def list_of(self, node: ListOf) -> CelType:
        node.elements = [self._check(element) for element in node.elements]
        types = [self._entry_type(element, index in node.optional) for index, element in enumerate(node.elements)]
        return generic("list", self._join(types))

    def map_of(self, node: MapOf) -> CelType:
        node.entries = [(self._check(key), self._check(value), optional) for key, value, optional in node.entries]
        keys = self._join([key.type for key, _, _ in node.entries])
        values = self._join([self._entry_type(value, optional) for _, value, optional in node.entries])
        return generic("map", keys, values)

    def struct(self, node: StructOf) -> CelType:
        kind = self._dialect.object_type(node.name.removeprefix("."))
        if kind is None or kind.field_type is None:
            return self._undeclared(node, node.name)
        node.name = kind.name
        node.fields = [(name, self._check(value), optional) for name, value, optional in node.fields]
        for (name, value, optional), position in zip(node.fields, node.field_positions, strict=True):
            expected = kind.field_type(name) or self._report(position, f"undefined field '{name}'")
            found = self._entry_type(value, optional)
            if not self._unifier.unify([expected], [found]):
                self._report(
                    position, f"expected type of field '{name}' is '{expected}' but provided type is '{found}'"
                )
        return kind

    # --- macros -------------------------------------------------------------------------------------------------------

    def comprehension(self, node: Comprehension) -> CelType:
        node.range = self._check(node.range)
        node.start = self._check(node.start)
        outer = self._variables
        with_accumulator = {**outer, node.accumulator: node.start.type}
        self._variables = with_accumulator | self._loop_variables(node)
        node.condition = self._check(node.condition)
        self._expect(node.condition, BOOL)
        node.step = self._check(node.step)
        self._expect(node.step, node.start.type)
        self._variables = with_accumulator
        node.result = self._check(node.result)
        self._variables = outer
        return self._unifier.resolve(node.result.type)

    def _loop_variables(self, node: Comprehension) -> dict[str, CelType]:
        kind = self._unifier.resolve(node.range.type)
        if kind.name == "list":
            item = kind.parameters[0]
            return {node.variable: INT, node.second: item} if node.second else {node.variable: item}
        if kind.name == "map":
            return {node.variable: kind.parameters[0], node.second: kind.parameters[1]}
        if kind.is_variable or kind in (DYN, ERROR):
            self._unifier.unify([DYN], [kind])
            return {node.variable: DYN, node.second: DYN}
        why = "cannot be range of a comprehension (must be list, map, or dynamic)"
        self._report(node.range.position, f"expression of type '{kind}' {why}")
        return {node.variable: ERROR, node.second: ERROR}


def _qualified_name(node: Node) -> str:
    """Return the dotted name that a chain of selections spells, or "" if the node is anything else."""
    if isinstance(node, Variable):
        return node.name
    if isinstance(node, Select) and not node.test and (prefix := _qualified_name(node.operand)):
        return f"{prefix}.{node.field}"
    return ""


_RULES: Final[dict[type, Callable[[Checker, Any], CelType]]] = {
    Constant: Checker.constant,
    Variable: Checker.variable,
    Select: Checker.select,
    Call: Checker.call,
    ListOf: Checker.list_of,
    MapOf: Checker.map_of,
    StructOf: Checker.struct,
    Comprehension: Checker.comprehension,
}
