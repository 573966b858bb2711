"""The core CEL language: values, error handling in logical operators, comprehensions and compile errors."""

from typing import Any

import pytest

from minik8s.apimachinery.cel import Budget, CompileError, EvaluationError, Program
from minik8s.apimachinery.cel.values import NONE, Optional

SELF = {"a": 1, "l": [1, 2, 3], "s": "x", "m": {"k": 2}, "f": 1.5}


def evaluate(expression: str, **values: Any) -> Any:
    values = values or {"self": SELF}
    return Program(expression, dict.fromkeys(values, "dyn")).evaluate(values, Budget())


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("1 + 2 * 3", 7),
        ("-7 / 2 == -3 && -7 % 2 == -1", True),
        ("dyn(1) == 1.0 && dyn(1u) == 1 && dyn([1]) == [1.0]", True),
        ("dyn(1) == dyn(true)", False),
        ("dyn([1]) == dyn([true])", False),
        ("dyn(true) in {1: 'a'} || dyn(0) in {false: 'a'}", False),
        ("1 in {1: 'a'} && dyn(1.0) in {1: 'a'} && true in {true: 'a'}", True),
        ("dyn({1: 'a'}) == dyn({true: 'a'})", False),
        ("dyn({1: 'a'})[?true]", NONE),
        ("self.a > 0 ? 'p' : 'n'", "p"),
        ("has(self.a) && !has(self.b)", True),
        ("'a' in self && 2 in self.l", True),
        ("self.b == 1 || true", True),
        ("false && self.b == 1", False),
        ("self.b == 1 && false", False),
        ("self.l.all(x, x > 0)", True),
        ("self.l.exists(x, 1 / (x - 1) > 0 || x == 3)", True),
        ("self.l.exists_one(x, x > 2)", True),
        ("self.l.map(x, x * 2)", [2, 4, 6]),
        ("self.l.map(x, x > 1, x * 2)", [4, 6]),
        ("self.l.filter(x, x > 1)", [2, 3]),
        ("self.l.all(x, self.l.exists(x, x == 3) && x > 0)", True),
        ("self.m.all(k, k == 'k')", True),
        ("self.l.all(i, v, v == i + 1)", True),
        ("self.l.transformList(i, v, i > 0, i * v)", [2, 6]),
        ("self.m.transformMap(k, v, v + 1)", {"k": 3}),
        ("self.m.transformMapEntry(k, v, {v: k})", {2: "k"}),
        ("self.?b.orValue(5)", 5),
        ("self.?b.c[?0]", NONE),
        ("self.?a.optMap(x, x + 1)", Optional(2)),
        ("[?self.?b, ?self.?a]", [1]),
        ("{?'q': self.?b, 'r': dyn(2)}", {"r": 2}),
        ("type(1) == int && type('a') != int", True),
        ("size('äb') + self.l.size()", 5),
        ("string(1.5) + ' ' + string(1000000.0) + ' ' + string(duration('90s'))", "1.5 1e+06 90s"),
        ("string(timestamp('2024-02-29T12:00:00.5+01:00'))", "2024-02-29T12:00:00.5+01:00"),
        ("timestamp('2024-02-29T23:30:00Z').getDate('+01:00')", 1),
        ("timestamp('2024-02-29T12:00:00Z') - timestamp('2024-02-29T11:00:00Z') == duration('1h')", True),
        ("duration('1h30m').getMinutes()", 90),
    ],
)
def test_expressions_evaluate_to_the_expected_value(expression: str, expected: Any) -> None:
    found = evaluate(expression)
    if isinstance(expected, Optional):
        assert (found.present, found.value) == (expected.present, expected.value)
    else:
        assert found == expected
        assert type(found) is type(expected)


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        ("self.b", "no such key: b"),
        ("self.l[5]", "index out of bounds: 5"),
        ("self.m['z']", "no such key: z"),
        ("self.s + 1", "no such overload"),
        ("self.s && true", "no such overload"),
        ("self.b == 1 && true", "no such key: b"),
        ("self.l.all(x, 1 / (x - 1) < 5)", "division by zero"),
        ("9223372036854775807 + self.a", "integer overflow"),
        ("int('x' + '')", "type conversion error from 'string' to 'int'"),
        ("timestamp('9999-12-31T23:59:59Z') + duration('1h')", "timestamp overflow"),
    ],
)
def test_evaluation_errors_have_upstreams_messages(expression: str, message: str) -> None:
    with pytest.raises(EvaluationError) as error:
        evaluate(expression)
    assert str(error.value) == message


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        ("nope", "ERROR: <input>:1:1: undeclared reference to 'nope' (in container '')\n | nope\n | ^"),
        (
            "1 + 'a'",
            "ERROR: <input>:1:3: found no matching overload for '_+_' applied to '(int, string)'\n | 1 + 'a'\n | ..^",
        ),
        ("i.x", "ERROR: <input>:1:2: type 'int' does not support field selection\n | i.x\n | .^"),
        (
            "i == null",
            "ERROR: <input>:1:3: found no matching overload for '_==_' applied to '(int, null)'\n | i == null\n | ..^",
        ),
        (
            "{'a': 1}.matches('b')",
            "ERROR: <input>:1:17: found no matching overload for 'matches' applied to 'map(string, int).(string)'\n"
            " | {'a': 1}.matches('b')\n | ................^",
        ),
        (
            "size(1)",
            "ERROR: <input>:1:5: found no matching overload for 'size' applied to '(int)'\n | size(1)\n | ....^",
        ),
        (
            "self.a >=",
            "ERROR: <input>:1:10: Syntax error: mismatched input '<EOF>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', "
            "'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}\n | self.a >=\n | .........^",
        ),
    ],
)
def test_compile_errors_report_their_location(expression: str, message: str) -> None:
    with pytest.raises(CompileError) as error:
        Program(expression, {"self": "dyn", "i": "int"})
    assert str(error.value) == message
