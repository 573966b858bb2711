"""The AST traversal that sums up an expression's estimated cost."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from minik8s.apimachinery.cel.costs.bounds import MOST, NONE_YET, NOTHING, ONE, UNKNOWN, Bounds, exactly
from minik8s.apimachinery.cel.costs.calls import price
from minik8s.apimachinery.cel.costs.estimates import VOID, Entries, Estimate, Path, either
from minik8s.apimachinery.cel.costs.sizes import Shape
from minik8s.apimachinery.cel.costs.typed import Typed
from minik8s.apimachinery.cel.environment import Pool, check
from minik8s.apimachinery.cel.tree import Call, Comprehension, Constant, ListOf, MapOf, Node, Select, StructOf, Variable

_LIST: Final = exactly(10)
_MAP: Final = exactly(30)
_STRUCT: Final = exactly(40)


def estimate_cost(expression: str, variables: Mapping[str, str], pool: Pool, schema: Shape) -> int:
    """Return the worst-case cost of a valid CEL expression in upstream's cost units, or ``MOST`` (the largest uint64)
    if it is unbounded.

    ``variables`` maps names to types in ``pool``. ``schema`` has the size limits that apply to each of the
    variables.
    """
    tree = Typed(check(expression, variables, pool))
    try:
        return _CostEstimator(tree, schema).known(tree.tree).cost.most
    except RecursionError:
        return MOST


class _CostEstimator:
    def __init__(self, tree: Typed, schema: Shape) -> None:
        self._tree = tree
        self._schema = schema
        self._locals: dict[str, Estimate] = {}

    def known(self, node: Node) -> Estimate:
        return _KINDS[type(node)](self, node)

    def _size(self, path: Path) -> Bounds | None:
        """Return the size bounds that the schema gives the value at ``path``, whose first element is the variable."""
        found = self._schema.at(path[1:]) if path else None
        return None if found is None else Bounds(0, found.most)

    def _found(self, node: Node, cost: Bounds = NOTHING, *, path: Path = (), size: Bounds | None = None) -> Estimate:
        """Build the estimate for a node. ``size`` is the fallback if neither the schema nor the type gives one."""
        kind = self._tree.type_of(node)
        return Estimate(cost, kind, path, self._size(path) or (ONE if kind.is_fixed else size))

    def constant(self, node: Constant) -> Estimate:
        size = len(node.value) if isinstance(node.value, str | bytes) else 1
        return Estimate(NOTHING, self._tree.type_of(node), size=exactly(size), literal=node.value)

    def variable(self, node: Variable) -> Estimate:
        local = self._locals.get(node.name)
        if local is None:
            return self._found(node, ONE, path=(node.name,))
        return replace(self._found(node, ONE, path=local.path, size=local.size), entries=local.entries)

    def select(self, node: Select) -> Estimate:
        operand = self.known(node.operand)
        if node.test:
            return self._found(node, operand.cost)
        cost = operand.cost + (ONE if operand.type.has_fields else NOTHING)
        return self._found(node, cost, path=(*operand.path, node.field))

    def list_of(self, node: ListOf) -> Estimate:
        elements = [self.known(element) for element in node.elements]
        entries = Entries(True, ONE, _span(element.length for element in elements))
        cost = sum((element.cost for element in elements), _LIST)
        return Estimate(cost, self._tree.type_of(node), size=exactly(len(elements)), entries=entries)

    def map_of(self, node: MapOf) -> Estimate:
        keys = [self.known(key) for key, _, _ in node.entries]
        values = [self.known(value) for _, value, _ in node.entries]
        entries = Entries(False, _span(key.length for key in keys), _span(value.length for value in values))
        cost = sum((each.cost for each in (*keys, *values)), _MAP)
        return Estimate(cost, self._tree.type_of(node), size=exactly(len(keys)), entries=entries)

    def struct(self, node: StructOf) -> Estimate:
        return self._found(node, sum((self.known(value).cost for _, value, _ in node.fields), _STRUCT))

    # --- calls --------------------------------------------------------------------------------------------------------

    def call(self, node: Call) -> Estimate:
        arguments = [self.known(argument) for argument in node.arguments]
        if node.function == "dyn":
            inner = arguments[0]
            return Estimate(inner.cost + ONE, self._tree.type_of(node), size=inner.size, entries=inner.entries)
        overloads = self._tree.overloads(node)
        if not overloads:
            return VOID
        if special := _SPECIAL.get(node.function):
            return replace(special(*arguments), type=self._tree.type_of(node))
        return self._called(node, arguments, overloads)

    def _called(self, node: Call, arguments: list[Estimate], overloads: list[str]) -> Estimate:
        """Estimate a call as the most expensive of its candidate overloads."""
        first = arguments[0] if arguments else VOID
        items = (self._size((*first.path, "@items")) if first.path else None) or UNKNOWN
        cost = NONE_YET
        size = None
        entries = None
        path: Path = ()
        for overload in overloads:
            paid, result = price(node.function, overload, arguments, items)
            cost |= paid
            size = size | result if size and result else result or size
            if overload in _INDEX:
                path = (*first.path, _INDEX[overload])
                size = first.entries.values if first.entries else None
            if overload.startswith("add_"):
                entries = either(first.entries, arguments[1].entries) or entries
            size = size or self._found(node, path=path).size
        return Estimate(sum((each.cost for each in arguments), cost), self._tree.type_of(node), path, size, entries)

    # --- macros -------------------------------------------------------------------------------------------------------

    def fold(self, node: Comprehension) -> Estimate:
        values = self.known(node.range)
        start = self.known(node.start)
        outer = self._locals
        self._locals = {**outer, node.accumulator: start}
        if node.range == ListOf([], set()) and node.condition == Constant(False):  # a variable binding
            result = self.known(node.result)
            self._locals = outer
            return replace(result, cost=values.cost + start.cost + result.cost, path=())
        accumulating = self._locals
        self._locals = {**accumulating, **_rounds(node, values)}
        condition = self.known(node.condition)
        step = self.known(node.step)
        self._locals = accumulating
        result = self.known(node.result)
        self._locals = outer
        cost = values.cost + start.cost + result.cost + values.length * (step.cost + condition.cost)
        if isinstance(node.start, ListOf | MapOf):
            return replace(self._found(node, cost), size=values.length, entries=step.entries)
        return self._found(node, cost, size=start.size)


def _span(sizes: Iterable[Bounds]) -> Bounds:
    found = NONE_YET
    for size in sizes:
        found |= size
    return NOTHING if found == NONE_YET else found


def _rounds(node: Comprehension, values: Estimate) -> dict[str, Estimate]:
    """Return size estimates for the loop variables of a comprehension over ``values``, by variable name.

    A single variable is a list's item or a map's key. Two variables are the index or key, and the value.
    """
    entries = values.entries
    is_list = entries.is_list if entries else values.type.name == "list"
    keys, inner = (entries.keys, entries.values) if entries else (None, None)
    key = Estimate(path=(*values.path, "@indices" if is_list else "@keys"), size=keys)
    value = Estimate(path=(*values.path, "@items" if is_list else "@values"), size=inner)
    if node.second:
        return {node.variable: key, node.second: value}
    return {node.variable: value if is_list else key}


def _logical(left: Estimate, right: Estimate) -> Estimate:
    """Estimate ``&&`` or ``||``, whose right operand may be skipped."""
    return Estimate(Bounds(left.cost.least, (left.cost + right.cost).most), size=ONE)


def _choice(condition: Estimate, yes: Estimate, no: Estimate) -> Estimate:
    entries = either(yes.entries, no.entries)
    return Estimate(condition.cost + (yes.cost | no.cost), size=yes.length | no.length, entries=entries)


_INDEX: Final = {"index_list": "@items", "index_map": "@values"}
_SPECIAL: Final[dict[str, Callable[..., Estimate]]] = {"_&&_": _logical, "_||_": _logical, "_?_:_": _choice}
_KINDS: Final[dict[type, Callable[[_CostEstimator, Any], Estimate]]] = {
    Constant: _CostEstimator.constant,
    Variable: _CostEstimator.variable,
    Select: _CostEstimator.select,
    Call: _CostEstimator.call,
    ListOf: _CostEstimator.list_of,
    MapOf: _CostEstimator.map_of,
    StructOf: _CostEstimator.struct,
    Comprehension: _CostEstimator.fold,
}
