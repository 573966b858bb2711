"""Compile a CEL AST to closures.

A closure takes a frame: a list with the budget first, then the variables at fixed slots. The unconditional cost of a
subexpression is summed at compile time and charged once on entry: at the start, at the right operand of ``&&``, and
in each iteration of a comprehension. Only functions whose work grows with their arguments charge at run time.

Errors are ``Failure`` exceptions. ``&&``, ``||``, ``all`` and ``exists`` ignore them if another operand determines
the result.
"""

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from functools import cache, partial
from operator import itemgetter
from typing import Any, NamedTuple

from minik8s.apimachinery.cel.environment import dispatch
from minik8s.apimachinery.cel.errors import Budget, Failure, NoSuchKey, StepBudget
from minik8s.apimachinery.cel.functions import Dispatch
from minik8s.apimachinery.cel.tree import Call, Comprehension, Constant, ListOf, MapOf, Node, Select, StructOf, Variable
from minik8s.apimachinery.cel.types import OPTIONAL
from minik8s.apimachinery.cel.values import (
    NAMES,
    NO_SUCH_OVERLOAD,
    EscapedFields,
    InputMap,
    Invalid,
    Optional,
    Struct,
    Type,
    UInt,
    find,
    has_key,
    list_index,
)
from minik8s.util.preemption import checkpoint

type Frame = list[Any]
type Run = Callable[[Frame], Any]

#: A closure and its minimum cost.
type Piece = tuple[Run, int]

_LIST_COST = 10
_MAP_COST = 30
_STRUCT_COST = 40
_FAILURE_STEPS = 5
#: What an iteration of ``all`` and of ``exists`` costs upstream, which reads and tests an accumulator.
_ITERATION_COSTS = {"_&&_": 3, "_||_": 4}
_CONVERSIONS = ("bool", "double", "duration", "int", "timestamp", "uint")
#: Upstream knows the cost of these only if the checker found a single overload, which a ``dyn`` operand may prevent.
_COSTED_BY_OVERLOAD = ("@in", "_+_", "_<_", "_<=_", "_>_", "_>=_", "bytes", "string")
_SET_TYPES = (str, int, UInt, float)
_TYPES = {name: Type(name) for name in {*NAMES.values()}}

#: Fills the frame slot of an unbound variable.
MISSING = object()


class Compiled(NamedTuple):
    """A CEL expression compiled to a closure.

    ``run`` evaluates it on a frame: a list of ``size`` slots, with the cost budget in slot 0. ``used`` maps each
    variable that the expression reads to its slot.
    """

    run: Run
    size: int
    used: dict[str, int]


def build(node: Node, variables: Collection[str]) -> Compiled:
    """Compile an AST that may read the given variables."""
    builder = _Builder(variables)
    run = _with_cost(builder.compile(node))
    return Compiled(run, builder.size, builder.used)


def _with_cost(piece: Piece) -> Run:
    """Return a closure that charges the piece's minimum cost to the budget, then runs it."""
    run, cost = piece
    if not cost:
        return run

    def charge_and_run(frame: Frame) -> Any:
        budget = frame[0]
        budget.left -= cost
        if budget.left < 0:
            budget.exhausted()
        return run(frame)

    return charge_and_run


class _Builder:
    """Compiles each kind of AST node, and allocates frame slots for the variables."""

    def __init__(self, variables: Collection[str]) -> None:
        self._variables = variables
        self._slots: dict[str, int] = {}
        self.size = 1
        self.used: dict[str, int] = {}

    def compile(self, node: Node) -> Piece:
        return _COMPILERS[type(node)](self, node)

    def variable(self, node: Variable) -> Piece:
        name = node.name
        if name in self._slots:  # a comprehension variable
            return itemgetter(self._slots[name]), 1
        if name not in self._variables:
            value = _TYPES.get(name, Type(name))
            return (lambda _: value), 0
        if name not in self.used:
            self.used[name] = self.size
            self.size += 1
        slot = self.used[name]

        def run(frame: Frame) -> Any:
            value = frame[slot]
            if value is MISSING:
                raise Failure(f"no such attribute(s): {name}")
            return value

        return run, 1

    def select(self, node: Select) -> Piece:
        operand, cost = self.compile(node.operand)
        field = node.field
        if node.test:
            return _presence(operand, field), cost

        def run(frame: Frame) -> Any:
            value = operand(frame)
            try:
                selected = value[field]
            except KeyError, TypeError:
                if isinstance(value, list):
                    list_index(field)  # raises the error for lists
                raise NoSuchKey(f"no such key: {field}") from None
            if type(selected) is Invalid:
                raise Failure(selected.reason)
            return selected

        return run, cost + 1

    def list(self, node: ListOf) -> Piece:
        if (value := _literal(node)) is not MISSING:
            return (lambda _: value), 0
        pieces = [self.compile(element) for element in node.elements]
        runs = [run for run, _ in pieces]
        cost = _LIST_COST + sum(cost for _, cost in pieces)
        if not node.optional:
            return (lambda frame: [run(frame) for run in runs]), cost
        optional = node.optional

        def run_with_optionals(frame: Frame) -> Any:
            values = []
            for index, run in enumerate(runs):
                element = run(frame)
                if index not in optional:
                    values.append(element)
                elif _is_present(element):
                    values.append(element.value)
            return values

        return run_with_optionals, cost

    def map(self, node: MapOf) -> Piece:
        cost = _MAP_COST
        runs = []
        for key_node, value_node, optional in node.entries:
            run_key, key_cost = self.compile(key_node)
            run_value, value_cost = self.compile(value_node)
            cost += key_cost + value_cost
            runs.append((run_key, run_value, optional))

        def run(frame: Frame) -> Any:
            frame[0].count_steps(len(runs))
            mapping: dict[Any, Any] = {}
            for key, value, optional in runs:
                item = value(frame)
                if optional and not _is_present(item):
                    continue
                mapping[_new_key(mapping, key(frame))] = item.value if optional else item
            return mapping

        return run, cost if _literal(node) is MISSING else 0

    def struct(self, node: StructOf) -> Piece:
        """Compile an object construction like a map literal with constant keys."""
        run, cost = self.map(MapOf([(Constant(name), value, optional) for name, value, optional in node.fields]))
        return (lambda frame: Struct(node.name, run(frame))), max(cost - _MAP_COST, 0) + _STRUCT_COST

    def call(self, node: Call) -> Piece:
        if compile_operator := _SHORT_CIRCUITING.get(node.function):
            return compile_operator(self, *node.arguments)
        if node.function == "@in" and node.arguments[1] == ListOf([], set()):
            return (lambda _: False), 0  # upstream does not evaluate the left operand
        if node.function == "@in" and (members := _literal_set(node.arguments[1])):
            operand, cost = self.compile(node.arguments[0])
            return (lambda frame: type(value := operand(frame)) in _SET_TYPES and value in members), cost
        if (converted := _literal(node)) is not MISSING:
            return (lambda _: converted), 0
        table = _implementations(node)
        pieces = [self.compile(argument) for argument in node.arguments]
        runs = [run for run, _ in pieces]
        cost = 1 + sum(cost for _, cost in pieces)
        steps = table.base_cost - 1
        if len(runs) == 2 and not steps:
            return _binary(table, *runs), cost

        def run(frame: Frame) -> Any:
            arguments = [argument(frame) for argument in runs]
            function, takes_budget = table[tuple(map(type, arguments))]
            if steps:
                frame[0].count_steps(steps)
            if not takes_budget:
                return function(*arguments)
            frame[0].left += 1  # it charges its whole cost
            return function(frame[0], *arguments)

        return run, cost

    def logical_and(self, left: Node, right: Node) -> Piece:
        return self._logical(left, right, decisive=False)

    def logical_or(self, left: Node, right: Node) -> Piece:
        return self._logical(left, right, decisive=True)

    def _logical(self, left: Node, right: Node, decisive: bool) -> Piece:
        """Compile ``&&`` or ``||``. ``decisive`` is the operand value that alone determines the result."""
        run_left, cost = self.compile(left)
        run_right = _with_cost(self.compile(right))

        def run(frame: Frame) -> bool:
            try:
                value = run_left(frame)
                if value is decisive:
                    return decisive
                if type(value) is not bool:
                    raise Failure(NO_SUCH_OVERLOAD)
            except Failure as failure:
                frame[0].count_steps(_FAILURE_STEPS)
                if _decides(run_right, frame, decisive):
                    return decisive
                raise failure.with_traceback(None) from None
            value = run_right(frame)
            if type(value) is not bool:
                raise Failure(NO_SUCH_OVERLOAD)
            return value

        return run, cost

    def optional_or(self, left: Node, right: Node) -> Piece:
        return self._fallback(left, right, unwrap=False)

    def or_value(self, left: Node, right: Node) -> Piece:
        return self._fallback(left, right, unwrap=True)

    def _fallback(self, left: Node, right: Node, unwrap: bool) -> Piece:
        """Compile ``or`` or ``orValue``, whose argument is evaluated only if the optional is empty."""
        run_left, cost = self.compile(left)
        run_right = _with_cost(self.compile(right))

        def run(frame: Frame) -> Any:
            optional = run_left(frame)
            if type(optional) is not Optional:
                raise Failure(NO_SUCH_OVERLOAD)
            if not optional.present:
                return run_right(frame)
            return optional.value if unwrap else optional

        return run, cost

    def choose(self, condition: Node, if_true: Node, if_false: Node) -> Piece:
        test, cost = self.compile(condition)
        then = _with_cost(self._branch(if_true))
        otherwise = _with_cost(self._branch(if_false))

        def run(frame: Frame) -> Any:
            value = test(frame)
            if type(value) is not bool:
                raise Failure(NO_SUCH_OVERLOAD)
            return then(frame) if value else otherwise(frame)

        return run, cost

    def _branch(self, node: Node) -> Piece:
        """Compile a branch of a conditional. There, upstream's ``has(a.?b.c)`` gives an optional and no boolean."""
        if not (isinstance(node, Select) and node.test and _is_optional_path(node.operand)):
            return self.compile(node)
        operand, cost = self.compile(node.operand)
        field = node.field
        return (lambda frame: find(operand(frame), field)), cost

    def comprehension(self, node: Comprehension) -> Piece:
        values, cost = self.compile(node.range)
        start, start_cost = self._initial_value(node.start)
        outer = dict(self._slots)
        accumulator = self._allocate_slot(node.accumulator)
        slots = (self._allocate_slot(node.variable), self._allocate_slot(node.second) if node.second else 0)

        step = node.step
        if isinstance(step, Call) and step.function in _DECISIVE and step.arguments[0] == Variable(node.accumulator):
            # The macro is ``all`` or ``exists``.
            decisive = _DECISIVE[step.function]
            test, test_cost = self.compile(step.arguments[1])
            run = _quantifier(values, slots, _with_cost((test, test_cost + _ITERATION_COSTS[step.function])), decisive)
            self._slots = outer
            return run, cost + 1

        condition = None if node.condition == Constant(True) else self.compile(node.condition)[0]
        body = _with_cost(self._step(step, node.accumulator))
        self._slots = {**outer, node.accumulator: accumulator}
        result, result_cost = self.compile(node.result)
        self._slots = outer
        run_body = _bind_loop_variables(body, slots)
        pairs = bool(node.second)

        def run_comprehension(frame: Frame) -> Any:
            items = values(frame)
            frame[accumulator] = start(frame)
            for item in _iterate(items, pairs):
                frame[0].count_steps(1)  # an iteration may cost nothing
                if condition is not None and condition(frame) is False:
                    break
                frame[accumulator] = run_body(frame, item)
            return result(frame)

        return run_comprehension, cost + start_cost + result_cost

    def _initial_value(self, node: Node) -> Piece:
        """Compile an accumulator's initial value. An empty list is new on each run, so it can grow in place."""
        if node == ListOf([], set()):
            return (lambda _: []), 0
        return self.compile(node)

    def _step(self, step: Node, accumulator: str) -> Piece:
        """Compile a comprehension step, turning ``accumulator + [value]`` into an append to avoid quadratic cost."""
        if isinstance(step, Call) and step.function == "_?_:_" and step.arguments[2] == Variable(accumulator):
            test, cost = self.compile(step.arguments[0])
            then = _with_cost(self._step(step.arguments[1], accumulator))
            slot = self._slots[accumulator]

            def choose(frame: Frame) -> Any:
                value = test(frame)
                if type(value) is not bool:
                    raise Failure(NO_SUCH_OVERLOAD)
                return then(frame) if value else frame[slot]

            return choose, cost
        if not isinstance(step, Call) or step.function != "_+_" or step.arguments[0] != Variable(accumulator):
            return self.compile(step)
        added = step.arguments[1]
        if not isinstance(added, ListOf) or len(added.elements) != 1:
            return self.compile(step)
        value, cost = self.compile(added.elements[0])
        slot = self._slots[accumulator]

        def append(frame: Frame) -> Any:
            frame[slot].append(value(frame))
            return frame[slot]

        return append, cost + _LIST_COST + 2

    def _allocate_slot(self, name: str) -> int:
        """Allocate a new frame slot, so that an inner variable does not overwrite an outer one of the same name."""
        self._slots = {**self._slots, name: self.size}
        self.size += 1
        return self.size - 1


def _implementations(node: Call) -> Dispatch:
    if node.function == "sum" and node.overloads:  # the sum of an empty list has the type that the checker found
        return Dispatch(node.overloads)
    if node.function in _COSTED_BY_OVERLOAD and len(node.overloads) > 1:
        return _at_unit_cost(node.function)
    return dispatch()[node.function]


@cache
def _at_unit_cost(function: str) -> Dispatch:
    """Return a function's implementations, changed to cost one unit and to count the rest of their work as steps."""

    def run(implementation: Callable[..., Any], budget: Budget, *arguments: Any) -> Any:
        budget.spend(1)
        return implementation(StepBudget(budget), *arguments)

    overloads = dispatch()[function].overloads
    return Dispatch(each._replace(run=partial(run, each.run)) if each.metered else each for each in overloads)


def _literal(node: Node) -> Any:
    """Return the value of a constant, or of a list, map or conversion of such values; else ``MISSING``.

    Upstream computes these at compile time too, so they cost nothing.
    """
    if isinstance(node, Constant):
        return node.value
    if isinstance(node, ListOf) and not node.optional:
        values = [_literal(element) for element in node.elements]
        return MISSING if any(value is MISSING for value in values) else values
    if isinstance(node, MapOf) and all(isinstance(key, Constant) and not optional for key, _, optional in node.entries):
        mapping = {_literal(key): _literal(value) for key, value, _ in node.entries}
        is_whole = len(mapping) == len(node.entries) and all(value is not MISSING for value in mapping.values())
        return mapping if is_whole else MISSING
    if isinstance(node, Call) and node.function in _CONVERSIONS:
        argument = _literal(node.arguments[0])
        with suppress(Failure):  # it is raised again if the call is evaluated
            convert, _ = dispatch()[node.function][type(argument),]
            return MISSING if argument is MISSING else convert(argument)
    return MISSING


def _literal_set(node: Node) -> frozenset[Any]:
    """Return the elements of a literal list of strings or numbers, in which a lookup costs nothing; else none."""
    values = _literal(node)
    is_set = isinstance(values, list) and all(type(value) in _SET_TYPES for value in values)
    return frozenset(values if is_set else ())


def _is_present(entry: Any) -> bool:
    """Report whether the entry of a literal that is marked with ``?`` has a value."""
    if type(entry) is not Optional:
        raise Failure(f"cannot initialize optional entry from non-optional value {entry}")
    return entry.present


def _is_optional_path(node: Node) -> bool:
    """Report whether a chain of selections and indexes starts with an optional, or has an optional step."""
    if isinstance(node, Select):
        return _is_optional_path(node.operand)
    if isinstance(node, Call) and node.function == "_[_]":
        return _is_optional_path(node.arguments[0])
    return node.type.name == OPTIONAL


def _presence(operand: Run, field: str) -> Run:
    """Compile ``has(operand.field)``."""

    def run(frame: Frame) -> bool:
        value = operand(frame)
        return field in value if type(value) is dict or type(value) is InputMap else find(value, field).present

    return run


def _binary(table: Dispatch, left: Run, right: Run) -> Run:
    """Compile a call with two arguments, the common case, without building an argument list."""

    def run(frame: Frame) -> Any:
        left_value = left(frame)
        right_value = right(frame)
        function, takes_budget = table[type(left_value), type(right_value)]
        if not takes_budget:
            return function(left_value, right_value)
        budget = frame[0]
        budget.left += 1  # it charges its whole cost
        return function(budget, left_value, right_value)

    return run


def _decides(run: Run, frame: Frame, decisive: bool) -> bool:
    """Report whether ``run`` evaluates to ``decisive``, ignoring its errors."""
    try:
        return run(frame) is decisive
    except Failure:
        return False


def _new_key(mapping: dict[Any, Any], key: Any) -> Any:
    if isinstance(key, list | dict):
        raise Failure("unsupported key type")
    if key in mapping and not has_key(mapping, key):
        raise Failure("a map cannot have both true and 1, or both false and 0, as keys")
    return key


def _iterate(items: Any, pairs: bool) -> Iterable[Any]:
    """Iterate over a list's values or a map's keys; with ``pairs``, over (index, value) or (key, value)."""
    if isinstance(items, list):
        return enumerate(items) if pairs else items
    if type(items) is EscapedFields:
        return zip(items.escaped_names(), items.values(), strict=True) if pairs else items.escaped_names()
    if isinstance(items, dict) and not isinstance(items, Struct):
        return items.items() if pairs else items
    raise Failure(NO_SUCH_OVERLOAD)


def _bind_loop_variables(body: Run, slots: tuple[int, int]) -> Callable[[Frame, Any], Any]:
    """Wrap the compiled body of a comprehension in a function of (frame, item) that first stores the item in the loop
    variable's slot. ``slots`` has the slots of the two loop variables; the second is 0 if there is only one.
    """
    first_slot, second_slot = slots

    def single(frame: Frame, item: Any) -> Any:
        frame[first_slot] = item
        return body(frame)

    def pair(frame: Frame, item: Any) -> Any:
        frame[first_slot], frame[second_slot] = item
        return body(frame)

    return pair if second_slot else single


def _quantifier(values: Run, slots: tuple[int, int], test: Run, decisive: bool) -> Run:
    """Compile the macro ``all`` (``decisive`` is False) or ``exists`` (True).

    Evaluation stops at the first element for which ``test`` gives ``decisive``. An error from another element is
    raised only if there is no such element.
    """
    run_body = _bind_loop_variables(test, slots)
    pairs = bool(slots[1])

    def run(frame: Frame) -> bool:
        failure: Failure | None = None
        for item in _iterate(values(frame), pairs):
            checkpoint()
            try:
                value = run_body(frame, item)
                if value is decisive:
                    return decisive
                if type(value) is not bool:
                    raise Failure(NO_SUCH_OVERLOAD)
            except Failure as error:
                frame[0].count_steps(_FAILURE_STEPS)
                failure = failure or error
        if failure:
            raise failure.with_traceback(None)
        return not decisive

    return run


_DECISIVE = {"_&&_": False, "_||_": True}
_SHORT_CIRCUITING: dict[str, Callable[..., Piece]] = {
    "_&&_": _Builder.logical_and,
    "_||_": _Builder.logical_or,
    "_?_:_": _Builder.choose,
    "or": _Builder.optional_or,
    "orValue": _Builder.or_value,
}
_COMPILERS: dict[type, Callable[[_Builder, Any], Piece]] = {
    Constant: lambda _, node: ((lambda _, value=node.value: value), 0),
    Variable: _Builder.variable,
    Select: _Builder.select,
    Call: _Builder.call,
    ListOf: _Builder.list,
    MapOf: _Builder.map,
    StructOf: _Builder.struct,
    Comprehension: _Builder.comprehension,
}
