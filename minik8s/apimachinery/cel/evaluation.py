"""Compile a CEL AST to closures.

A closure takes a frame: a list with the budget first, then the variables at fixed slots. The unconditional cost of a
subexpression is summed at compile time and charged once on entry: at the start, at the right operand of ``&&``, and
in each iteration of a comprehension. Only functions whose work grows with their arguments charge at run time.

Errors are ``Failure`` exceptions. ``&&``, ``||``, ``all`` and ``exists`` ignore them if another operand determines
the result.
"""

from collections.abc import Callable, Collection, Iterable
from operator import itemgetter
from typing import Any, NamedTuple

from minik8s.apimachinery.cel.environment import dispatch
from minik8s.apimachinery.cel.errors import Failure
from minik8s.apimachinery.cel.tree import Call, Comprehension, Constant, ListOf, MapOf, Node, Select, StructOf, Variable
from minik8s.apimachinery.cel.values import NAMES, NO_SUCH_OVERLOAD, Optional, Struct, Type

Frame = list[Any]
Run = Callable[[Frame], Any]

#: A closure and its minimum cost.
Piece = tuple[Run, int]

_LIST_COST = 10
_MAP_COST = 30
_STRUCT_COST = 40
_FAILURE_COST = 5
_TYPES = {name: Type(name) for name in {*NAMES.values()}}

#: Fills the frame slot of an unbound variable.
MISSING = object()


class Built(NamedTuple):
    """A CEL expression compiled to a closure.

    ``run`` evaluates it on a frame: a list of ``size`` slots, with the cost budget in slot 0. ``used`` maps each
    variable that the expression reads to its slot.
    """

    run: Run
    size: int
    used: dict[str, int]


def build(node: Node, variables: Collection[str]) -> Built:
    builder = _Builder(variables)
    run = _with_cost(builder.piece(node))
    return Built(run, builder.size, builder.used)


def _with_cost(piece: Piece) -> Run:
    run, cost = piece
    if not cost:
        return run

    def paid(frame: Frame) -> Any:
        budget = frame[0]
        budget.left -= cost
        if budget.left < 0:
            budget.exhausted()
        return run(frame)

    return paid


class _Builder:
    def __init__(self, variables: Collection[str]) -> None:
        self._known = variables
        self._places: dict[str, int] = {}
        self.size = 1
        self.used: dict[str, int] = {}

    def piece(self, node: Node) -> Piece:
        return _KINDS[type(node)](self, node)

    def variable(self, node: Variable) -> Piece:
        name = node.name
        if name in self._places:  # a comprehension variable
            return itemgetter(self._places[name]), 1
        if name not in self._known:
            value = _TYPES.get(name, Type(name))
            return (lambda _: value), 0
        if name not in self.used:
            self.used[name] = self.size
            self.size += 1
        place = self.used[name]

        def run(frame: Frame) -> Any:
            value = frame[place]
            if value is MISSING:
                raise Failure(f"no such attribute(s): {name}")
            return value

        return run, 1

    def select(self, node: Select) -> Piece:
        operand, cost = self.piece(node.operand)
        field = node.field
        if node.test:
            return _presence(operand, field), cost

        def run(frame: Frame) -> Any:
            try:
                return operand(frame)[field]
            except KeyError:
                raise Failure(f"no such key: {field}") from None
            except TypeError:
                raise Failure(NO_SUCH_OVERLOAD) from None

        return run, cost + 1

    def list(self, node: ListOf) -> Piece:
        if not node.optional and all(isinstance(element, Constant) for element in node.elements):
            value = [element.value for element in node.elements if isinstance(element, Constant)]
            return (lambda _: value), 0
        pieces = [self.piece(element) for element in node.elements]
        runs = [run for run, _ in pieces]
        cost = _LIST_COST + sum(cost for _, cost in pieces)
        if not node.optional:
            return (lambda frame: [run(frame) for run in runs]), cost
        optional = node.optional

        def some(frame: Frame) -> Any:
            values = ((run(frame), place in optional) for place, run in enumerate(runs))
            return [value.value if maybe else value for value, maybe in values if not maybe or value.present]

        return some, cost

    def map(self, node: MapOf) -> Piece:
        entries = [(self.piece(key), self.piece(value), optional) for key, value, optional in node.entries]
        cost = _MAP_COST + sum(key[1] + value[1] for key, value, _ in entries)
        runs = [(key[0], value[0], optional) for key, value, optional in entries]

        def run(frame: Frame) -> Any:
            found = {}
            for key, value, optional in runs:
                item = value(frame)
                if optional and not item.present:
                    continue
                found[_hashable(key(frame))] = item.value if optional else item
            return found

        return run, cost

    def struct(self, node: StructOf) -> Piece:
        """Compile an object construction like a map literal with constant keys."""
        run, cost = self.map(MapOf([(Constant(name), value, optional) for name, value, optional in node.fields]))
        return (lambda frame: Struct(node.name, run(frame))), cost - _MAP_COST + _STRUCT_COST

    def call(self, node: Call) -> Piece:
        if special := _SPECIAL.get(node.function):
            return special(self, *node.arguments)
        table = dispatch()[node.function]
        pieces = [self.piece(argument) for argument in node.arguments]
        runs = [run for run, _ in pieces]
        cost = table.price + sum(cost for _, cost in pieces)
        if len(runs) == 2:
            return _binary(table, *runs), cost

        def run(frame: Frame) -> Any:
            arguments = [argument(frame) for argument in runs]
            function, paid = table[tuple(map(type, arguments))]
            return function(frame[0], *arguments) if paid else function(*arguments)

        return run, cost

    def both(self, left: Node, right: Node) -> Piece:
        return self._logical(left, right, decisive=False)

    def either(self, left: Node, right: Node) -> Piece:
        return self._logical(left, right, decisive=True)

    def _logical(self, left: Node, right: Node, decisive: bool) -> Piece:
        one, cost = self.piece(left)
        other = _with_cost(self.piece(right))

        def run(frame: Frame) -> bool:
            try:
                value = one(frame)
                if value is decisive:
                    return decisive
                if type(value) is not bool:
                    raise Failure(NO_SUCH_OVERLOAD)
            except Failure as failure:
                frame[0].spend(_FAILURE_COST)
                if _decides(other, frame, decisive):
                    return decisive
                raise failure.with_traceback(None) from None
            value = other(frame)
            if type(value) is not bool:
                raise Failure(NO_SUCH_OVERLOAD)
            return value

        return run, cost

    def choose(self, condition: Node, yes: Node, no: Node) -> Piece:
        test, cost = self.piece(condition)
        then = _with_cost(self.piece(yes))
        otherwise = _with_cost(self.piece(no))

        def run(frame: Frame) -> Any:
            value = test(frame)
            if type(value) is not bool:
                raise Failure(NO_SUCH_OVERLOAD)
            return then(frame) if value else otherwise(frame)

        return run, cost

    def fold(self, node: Comprehension) -> Piece:
        values, cost = self.piece(node.range)
        start, first = self._start(node.start)
        outer = dict(self._places)
        accumulator = self._place(node.accumulator)
        places = (self._place(node.variable), self._place(node.second) if node.second else 0)
        step = node.step
        if isinstance(step, Call) and step.function in _DECISIVE and step.arguments[0] == Variable(node.accumulator):
            decisive = _DECISIVE[step.function]
            run = _quantifier(values, places, _with_cost(self.piece(step.arguments[1])), decisive)
            self._places = outer
            return run, cost + 1
        condition = None if node.condition == Constant(True) else self.piece(node.condition)[0]
        body = _with_cost(self._growing(step, node.accumulator))
        self._places = {**outer, node.accumulator: accumulator}
        result, last = self.piece(node.result)
        self._places = outer
        enter = _entering(body, places)
        pairs = bool(node.second)

        def run_fold(frame: Frame) -> Any:
            items = values(frame)
            frame[accumulator] = start(frame)
            for item in _rounds(items, pairs):
                if condition is not None and condition(frame) is False:
                    break
                frame[accumulator] = enter(frame, item)
            return result(frame)

        return run_fold, cost + first + last

    def _start(self, node: Node) -> Piece:
        """Compile an accumulator's initial value. An empty list is created on each run, so that it can grow in place."""
        if node == ListOf([], set()):
            return (lambda _: []), _LIST_COST
        return self.piece(node)

    def _growing(self, step: Node, accumulator: str) -> Piece:
        """Compile a comprehension step, turning ``accumulator + [value]`` into an append to avoid quadratic cost."""
        if isinstance(step, Call) and step.function == "_?_:_" and step.arguments[2] == Variable(accumulator):
            test, cost = self.piece(step.arguments[0])
            then = _with_cost(self._growing(step.arguments[1], accumulator))
            place = self._places[accumulator]

            def choose(frame: Frame) -> Any:
                value = test(frame)
                if type(value) is not bool:
                    raise Failure(NO_SUCH_OVERLOAD)
                return then(frame) if value else frame[place]

            return choose, cost + 1
        if not isinstance(step, Call) or step.function != "_+_" or step.arguments[0] != Variable(accumulator):
            return self.piece(step)
        added = step.arguments[1]
        if not isinstance(added, ListOf) or len(added.elements) != 1:
            return self.piece(step)
        value, cost = self.piece(added.elements[0])
        place = self._places[accumulator]

        def append(frame: Frame) -> Any:
            frame[place].append(value(frame))
            return frame[place]

        return append, cost + _LIST_COST + 1

    def _place(self, name: str) -> int:
        """Allocate a new frame slot, so that an inner variable does not overwrite an outer one of the same name."""
        self._places = {**self._places, name: self.size}
        self.size += 1
        return self.size - 1


def _presence(operand: Run, field: str) -> Run:
    def run(frame: Frame) -> bool:
        value = operand(frame)
        if type(value) is Optional:
            return value[field].present
        try:
            return field in value
        except TypeError:
            raise Failure(NO_SUCH_OVERLOAD) from None

    return run


def _binary(table: Any, left: Run, right: Run) -> Run:
    def run(frame: Frame) -> Any:
        a = left(frame)
        b = right(frame)
        function, paid = table[type(a), type(b)]
        return function(frame[0], a, b) if paid else function(a, b)

    return run


def _decides(run: Run, frame: Frame, decisive: bool) -> bool:
    try:
        return run(frame) is decisive
    except Failure:
        return False


def _hashable(key: Any) -> Any:
    if isinstance(key, list | dict):
        raise Failure("unsupported key type")
    return key


def _rounds(items: Any, pairs: bool) -> Iterable[Any]:
    """Iterate over a list's values or a map's keys; with ``pairs``, over (index, value) or (key, value)."""
    if isinstance(items, list):
        return enumerate(items) if pairs else items
    if isinstance(items, dict) and type(items) is not Struct:
        return items.items() if pairs else items
    raise Failure(NO_SUCH_OVERLOAD)


def _entering(body: Run, places: tuple[int, int]) -> Callable[[Frame, Any], Any]:
    """Wrap the compiled body of a comprehension in a function of (frame, item) that first stores the item in the loop
    variable's slot. ``places`` has the slots of the two loop variables; the second is 0 if there is only one.
    """
    one, other = places

    def single(frame: Frame, item: Any) -> Any:
        frame[one] = item
        return body(frame)

    def pair(frame: Frame, item: Any) -> Any:
        frame[one], frame[other] = item
        return body(frame)

    return pair if other else single


def _quantifier(values: Run, places: tuple[int, int], test: Run, decisive: bool) -> Run:
    """Compile the macro ``all`` (``decisive`` is False) or ``exists`` (True).

    Evaluation stops at the first element for which ``test`` gives ``decisive``. An error from another element is
    raised only if there is no such element.
    """
    enter = _entering(test, places)
    pairs = bool(places[1])

    def run(frame: Frame) -> bool:
        failure: Failure | None = None
        for item in _rounds(values(frame), pairs):
            try:
                value = enter(frame, item)
                if value is decisive:
                    return decisive
                if type(value) is not bool:
                    raise Failure(NO_SUCH_OVERLOAD)
            except Failure as error:
                frame[0].spend(_FAILURE_COST)
                failure = failure or error
        if failure:
            raise failure.with_traceback(None)
        return not decisive

    return run


_DECISIVE = {"_&&_": False, "_||_": True}
_SPECIAL: dict[str, Callable[..., Piece]] = {"_&&_": _Builder.both, "_||_": _Builder.either, "_?_:_": _Builder.choose}
_KINDS: dict[type, Callable[[_Builder, Any], Piece]] = {
    Constant: lambda _, node: ((lambda _, value=node.value: value), 0),
    Variable: _Builder.variable,
    Select: _Builder.select,
    Call: _Builder.call,
    ListOf: _Builder.list,
    MapOf: _Builder.map,
    StructOf: _Builder.struct,
    Comprehension: _Builder.fold,
}
