"""The AST traversal that sums up an expression's estimated cost."""

from collections.abc import Callable, Container, Iterable
from dataclasses import replace
from typing import Any, Final

from minik8s.apimachinery.cel.costs.bounds import EMPTY, MOST, ONE, UNKNOWN, ZERO, Bounds, exactly
from minik8s.apimachinery.cel.costs.calls import estimate_call_cost
from minik8s.apimachinery.cel.costs.estimates import NO_ESTIMATE, Entries, Estimate, Path, union_entries
from minik8s.apimachinery.cel.costs.sizes import Shape
from minik8s.apimachinery.cel.environment import Dialect
from minik8s.apimachinery.cel.program import Variables, check
from minik8s.apimachinery.cel.tree import Call, Comprehension, Constant, ListOf, MapOf, Node, Select, StructOf, Variable
from minik8s.apimachinery.cel.types import OPTIONAL, CelType

_LIST_CREATE_COST: Final = exactly(10)
_MAP_CREATE_COST: Final = exactly(30)
_STRUCT_CREATE_COST: Final = exactly(40)


def estimate_cost(expression: str, variables: Variables, schema: Shape, dialect: Dialect = Dialect.BASE) -> int:
    """Return the worst-case cost of a valid CEL expression in upstream's cost units, or ``MOST`` (the largest uint64)
    if it is unbounded.

    ``schema`` has the size limits that apply to each of the variables.
    """
    tree = check(expression, variables, dialect, stored=True)
    try:
        return _CostEstimator(schema, variables if dialect is Dialect.DEVICES else None).estimate(tree).cost.most
    except RecursionError:
        return MOST


class _CostEstimator:
    """Estimates each kind of AST node, like cel-go's ``coster``.

    The schema applies to paths that start with one of ``roots``. For a CRD's rules, upstream applies it to all paths.
    """

    def __init__(self, schema: Shape, roots: Container[str] | None) -> None:
        self._schema = schema
        self._roots = roots
        self._locals: dict[str, Estimate] = {}

    def estimate(self, node: Node) -> Estimate:
        return _ESTIMATORS[type(node)](self, node)

    def _schema_size(self, path: Path) -> Bounds | None:
        """Return the size bounds that the schema gives the value at ``path``, whose first element is the variable."""
        is_described = path and (self._roots is None or path[0] in self._roots)
        limits = self._schema.at(path[1:]) if is_described else None
        return None if limits is None else Bounds(0, limits.most)

    def _estimate_at(self, node: Node, cost: Bounds = ZERO, *, path: Path = (), size: Bounds | None = None) -> Estimate:
        """Build the estimate for a node. ``size`` is the fallback if neither the schema nor the type gives one."""
        return Estimate(cost, node.type, path, self._schema_size(path) or (ONE if _is_fixed(node.type) else size))

    def constant(self, node: Constant) -> Estimate:
        size = len(node.value) if isinstance(node.value, str | bytes) else 1
        return Estimate(ZERO, node.type, size=exactly(size), literal=node.value)

    def variable(self, node: Variable) -> Estimate:
        local = self._locals.get(node.name)
        if local is None:
            return self._estimate_at(node, ONE, path=(node.name,))
        return replace(self._estimate_at(node, ONE, path=local.path, size=local.size), entries=local.entries)

    def select(self, node: Select) -> Estimate:
        operand = self.estimate(node.operand)
        if node.test:
            return self._estimate_at(node, operand.cost)
        cost = operand.cost + (ONE if operand.type.name == "map" or operand.type.field_type else ZERO)
        return self._estimate_at(node, cost, path=(*operand.path, node.identifier))

    def list_of(self, node: ListOf) -> Estimate:
        elements = [self.estimate(element) for element in node.elements]
        entries = Entries(is_list=True, keys=ONE, values=_union(element.length for element in elements))
        cost = sum((element.cost for element in elements), _LIST_CREATE_COST)
        return Estimate(cost, node.type, size=exactly(len(elements)), entries=entries)

    def map_of(self, node: MapOf) -> Estimate:
        keys = [self.estimate(key) for key, _, _ in node.entries]
        values = [self.estimate(value) for _, value, _ in node.entries]
        key_sizes = _union(key.length for key in keys)
        value_sizes = _union(value.length for value in values)
        entries = Entries(is_list=False, keys=key_sizes, values=value_sizes)
        cost = sum((part.cost for part in (*keys, *values)), _MAP_CREATE_COST)
        return Estimate(cost, node.type, size=exactly(len(keys)), entries=entries)

    def struct(self, node: StructOf) -> Estimate:
        costs = (self.estimate(value).cost for _, value, _ in node.fields)
        return self._estimate_at(node, sum(costs, _STRUCT_CREATE_COST))

    # --- calls --------------------------------------------------------------------------------------------------------

    def call(self, node: Call) -> Estimate:
        arguments = [self.estimate(argument) for argument in node.arguments]
        if node.function == "dyn":
            inner = arguments[0]
            return Estimate(inner.cost + ONE, node.type, size=inner.size, entries=inner.entries)
        overloads = [overload.id for overload in node.overloads]
        if not overloads:
            return NO_ESTIMATE
        if estimate_operator := _SHORT_CIRCUITING.get(node.function):
            return replace(estimate_operator(*arguments), type=node.type)
        return self._call_overloads(node, arguments, overloads)

    def _call_overloads(self, node: Call, arguments: list[Estimate], overloads: list[str]) -> Estimate:
        """Estimate a call as the most expensive of its candidate overloads."""
        first = arguments[0] if arguments else NO_ESTIMATE
        item_size = (self._schema_size((*first.path, "@items")) if first.path else None) or UNKNOWN
        cost = EMPTY
        size = None
        entries = None
        path: Path = ()
        for overload in overloads:
            call_cost, result_size = estimate_call_cost(node.function, overload, arguments, item_size)
            cost |= call_cost
            if result_size:
                size = size | result_size if size else result_size
            if overload in _INDEX_PATHS:
                path = (*first.path, _INDEX_PATHS[overload])
                size = first.entries.values if first.entries else None
            if node.function == "_+_":
                entries = union_entries(first.entries, arguments[1].entries) or entries
            size = size or self._estimate_at(node, path=path).size
        total_cost = sum((argument.cost for argument in arguments), cost)
        return Estimate(total_cost, node.type, path, size, entries)

    # --- macros -------------------------------------------------------------------------------------------------------

    def comprehension(self, node: Comprehension) -> Estimate:
        """Estimate a loop, whose condition and step run once for each item of its range."""
        values = self.estimate(node.range)
        start = self.estimate(node.start)
        outer = self._locals
        self._locals = {**outer, node.accumulator: start}
        is_binding = node.range == ListOf([], set()) and node.condition == Constant(False)  # the macro ``cel.bind``
        if is_binding:
            result = self.estimate(node.result)
            self._locals = outer
            return replace(result, cost=values.cost + start.cost + result.cost, path=())

        with_accumulator = self._locals
        self._locals = {**with_accumulator, **_loop_variables(node, values)}
        condition = self.estimate(node.condition)
        step = self.estimate(node.step)
        self._locals = with_accumulator
        result = self.estimate(node.result)
        self._locals = outer

        cost = values.cost + start.cost + result.cost + values.length * (step.cost + condition.cost)
        if isinstance(node.start, ListOf | MapOf):
            return replace(self._estimate_at(node, cost), size=values.length, entries=step.entries)
        return self._estimate_at(node, cost, size=start.size)


def _is_fixed(kind: CelType) -> bool:
    """Report whether all values of a type have the same size."""
    if kind.name == OPTIONAL:
        return _is_fixed(kind.parameters[0])
    return kind.name in ("bool", "int", "uint", "double", "timestamp", "duration")


def _union(sizes: Iterable[Bounds]) -> Bounds:
    """Return the smallest interval that contains all sizes, or zero if there are none."""
    union = EMPTY
    for size in sizes:
        union |= size
    return ZERO if union == EMPTY else union


def _loop_variables(node: Comprehension, values: Estimate) -> dict[str, Estimate]:
    """Return size estimates for the loop variables of a comprehension over ``values``, by variable name.

    A single variable is a list's item or a map's key. Two variables are the index or key, and the value.
    """
    entries = values.entries
    is_list = entries.is_list if entries else values.type.name == "list"
    key_size = entries.keys if entries else None
    value_size = entries.values if entries else None
    key = Estimate(path=(*values.path, "@indices" if is_list else "@keys"), size=key_size)
    value = Estimate(path=(*values.path, "@items" if is_list else "@values"), size=value_size)
    if node.second:
        return {node.variable: key, node.second: value}
    return {node.variable: value if is_list else key}


def _logical(left: Estimate, right: Estimate) -> Estimate:
    """Estimate ``&&`` or ``||``, whose right operand may be skipped."""
    return Estimate(Bounds(left.cost.least, (left.cost + right.cost).most), size=ONE)


def _conditional(condition: Estimate, if_true: Estimate, if_false: Estimate) -> Estimate:
    """Estimate ``?:``, which evaluates the condition and one of the branches."""
    cost = condition.cost + (if_true.cost | if_false.cost)
    entries = union_entries(if_true.entries, if_false.entries)
    return Estimate(cost, size=if_true.length | if_false.length, entries=entries)


_INDEX_PATHS: Final = {"_[_](list<A>, int)": "@items", "_[_](map<A,B>, A)": "@values"}
_SHORT_CIRCUITING: Final[dict[str, Callable[..., Estimate]]] = {
    "_&&_": _logical,
    "_||_": _logical,
    "_?_:_": _conditional,
}
_ESTIMATORS: Final[dict[type, Callable[[_CostEstimator, Any], Estimate]]] = {
    Constant: _CostEstimator.constant,
    Variable: _CostEstimator.variable,
    Select: _CostEstimator.select,
    Call: _CostEstimator.call,
    ListOf: _CostEstimator.list_of,
    MapOf: _CostEstimator.map_of,
    StructOf: _CostEstimator.struct,
    Comprehension: _CostEstimator.comprehension,
}
