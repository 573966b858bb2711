"""An expression cannot take more time or memory than its budget, whatever it does."""

import tracemalloc

import pytest

from minik8s.apimachinery.cel import Budget, CompileError, OutOfBudget, Program
from minik8s.apimachinery.cel.errors import REQUEST_LIMIT

LARGE = {"l": list(range(1_000_000)), "s": "a" * 1_000_000}

HOSTILE = [
    "self.l.all(x, self.l.all(y, x + y >= 0))",
    "self.l.map(x, self.l.map(y, [x, y])).size() > 0",
    "self.l.filter(x, x in self.l).size() > 0",
    "self.l.all(x, self.l == self.l)",
    "self.l.exists(x, string(x).matches('z'))",
    "self.s.matches('(a*)*b')",
    "self.l.map(x, self.s + self.s).size() > 0",
    "[self.s].map(x, x + x).map(x, x + x).map(x, x + x).map(x, x + x).map(x, x + x).map(x, x + x).map(x, x + x).size() > 0",
    "self.l.all(x, self.l.all(y, y in {}) || true)",
    "self.s.findAll('a').size() > 0",
    "self.s.replace('', self.s).size() > 0",
    "self.l.map(x, self.s).join().size() > 0",
    "'%s%s%s%s'.format([self.s, self.s, self.s, self.s]).size() > 0",
    "self.l.all(x, timestamp('2020-01-01T00:00:00Z').getHours('America/New_York') > 0)",
    "self.l.max() > 0",
]


@pytest.mark.parametrize("expression", HOSTILE)
def test_budget_stops_an_expensive_expression_early(expression: str) -> None:
    program = Program(expression, {"self": "dyn"})
    tracemalloc.start()
    try:
        with pytest.raises(OutOfBudget, match="operation cancelled: actual cost limit exceeded"):
            program.evaluate({"self": LARGE}, Budget(20_000))
        assert tracemalloc.get_traced_memory()[1] < 6_000_000
    finally:
        tracemalloc.stop()


def test_expressions_share_one_cost_budget() -> None:
    budget = Budget()
    Program("self.l.size() > 0", {"self": "dyn"}).evaluate({"self": LARGE}, budget)
    assert REQUEST_LIMIT - budget.left == 4  # self, l, size, >


@pytest.mark.parametrize(
    "expression", ["(" * 50_000, "[" * 5000 + "]" * 5000, "1" + "+1" * 60_000, "self" + ".a" * 10_000]
)
def test_parser_rejects_huge_or_deeply_nested_expressions(expression: str) -> None:
    with pytest.raises(CompileError):
        Program(expression, {"self": "dyn"})


@pytest.mark.parametrize(
    ("expression", "cost"),
    [
        ("self.name == 'abc'", 3),
        ("self.name in ['a', 'b', 'c']", 2),
        ("self.name.matches('^[a-z]+$')", 4),
        ("self.items == self.items", 5),
        ("self.items.all(x, true)", 9),
        ("isIP(self.name)", 3),
        ("duration('1s') < duration('2s')", 1),
        ("self.name in {'a': [1], 'b': [2]}", 3),
    ],
)
def test_cost_is_in_upstreams_units(expression: str, cost: int) -> None:
    budget = Budget()
    Program(expression, {"self": "dyn"}).evaluate({"self": {"name": "abc", "items": [{"a": 1}, {"a": 2}]}}, budget)
    assert REQUEST_LIMIT - budget.left == cost


@pytest.mark.parametrize(
    ("expression", "kind", "cost"),
    [
        ("'a' in v.l", "map<string,list<string>>", 22),
        ("'a' in v.l", "dyn", 3),
        ("v.s + v.s", "map<string,string>", 64),
        ("v.s + v.s", "dyn", 5),
        ("v.s < v.s", "dyn", 5),
        ("v.s.lastIndexOf('')", "dyn", 32),
        ("[v.l].indexOf([])", "dyn", 52),
        ("isURL(v.s)", "dyn", 3),
        ("optional.of(v.s) == optional.of(v.s)", "dyn", 36),
        ("format.uuid().validate(v.s)", "dyn", 561),
    ],
)
def test_cost_depends_on_sizes_only_where_upstreams_does(expression: str, kind: str, cost: int) -> None:
    budget = Budget()
    Program(expression, {"v": kind}).evaluate({"v": {"s": "a" * 300, "l": ["b" * 25] * 20}}, budget)
    assert REQUEST_LIMIT - budget.left == cost


def test_one_expression_may_cost_a_million_and_a_request_ten_million() -> None:
    search = Program("s.contains(part)", {"s": "string", "part": "string"})
    affordable = {"s": "a" * 9990, "part": "a" * 10_000}
    budget = Budget()
    with pytest.raises(OutOfBudget):
        search.evaluate({"s": "a" * 10_000, "part": "a" * 10_000}, budget)
    for _ in range(9):
        search.evaluate(affordable, budget)
    with pytest.raises(OutOfBudget):
        search.evaluate(affordable, budget)


def test_work_that_upstream_hardly_charges_for_is_bounded_too() -> None:
    with pytest.raises(OutOfBudget):
        Program("self.s.replace('', self.s)", {"self": "dyn"}).evaluate({"self": LARGE}, Budget())
