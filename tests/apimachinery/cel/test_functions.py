"""Every CEL function, called with edge-case arguments."""

from contextlib import suppress
from itertools import product
from typing import Any

import pytest

from minik8s.apimachinery.cel import Budget, EvaluationError, Program
from minik8s.apimachinery.cel.functions import Overload
from minik8s.apimachinery.cel.library import BASE, PATCHES
from minik8s.apimachinery.cel.values import (
    MAX_INT,
    MIN_INT,
    NONE,
    Duration,
    Optional,
    Timestamp,
    Type,
    UInt,
    UnorderedList,
)
from minik8s.apimachinery.quantity import parse

_TEXTS = [
    "",
    "a",
    "é%",
    "%.999f%s",
    "-1",
    "1:99999999999",
    "../../etc/passwd",
    "[",
    "9" * 5000,
    "1.2.3-",
    "::/999",
    "http://[::",
]
_NUMBERS = [0, 1, -1, MAX_INT, MIN_INT]
_DOUBLES = [0.0, -0.0, 1e308, float("inf"), float("nan")]
_LISTS: list[Any] = [
    [],
    [1, 2.5, "a", None],
    [[1], {"a": 1}],
    [float("nan")],
    UnorderedList(["a", 1]),
    [Optional(1), NONE],
]
VALUES: dict[str, list[Any]] = {
    "string": _TEXTS,
    "int": _NUMBERS,
    "uint": [UInt(0), UInt(2**64 - 1)],
    "double": _DOUBLES,
    "bool": [True, False],
    "bytes": [b"", b"\xff"],
    "null": [None],
    "timestamp": [Timestamp(-62135596800 * 10**9), Timestamp(253402300799 * 10**9), Timestamp(0)],
    "duration": [Duration(MIN_INT), Duration(MAX_INT), Duration(1)],
    "list": _LISTS,
    "map": [{}, {"a": 1, 2: "b"}],
    "type": [Type("int")],
    "optional_type": [NONE, Optional(1), Optional({"a": 1})],
    "dyn": [None, True, "a", 1, 1e308, float("nan"), float("inf"), *_LISTS, {"a": []}, NONE, Timestamp(0)],
    "kubernetes.Quantity": [parse("0"), parse("1e100"), parse("-1n"), parse("9" * 90)],
}


def _values(parameter: str) -> list[Any]:
    kind = "dyn" if parameter in ("A", "B") else parameter.partition("<")[0]
    if kind in VALUES:
        return VALUES[kind]
    made = {"net.IP": "ip('::1')", "net.CIDR": "cidr('10.0.0.1/8')", "kubernetes.URL": "url('/a?b=c')"}
    made |= {"kubernetes.Semver": "semver('1.2.3')", "kubernetes.NamedFormat": "format.uri()"}
    return [Program(made[parameter], {}).evaluate({}, Budget())] if parameter in made else []


@pytest.mark.parametrize("overload", [*BASE, *PATCHES], ids=lambda overload: overload.id)
def test_functions_return_a_value_or_raise_evaluation_error(overload: Overload) -> None:
    for arguments in product(*map(_values, overload.parameters)):
        given = (Budget(), *arguments) if overload.metered else arguments
        with suppress(EvaluationError):
            overload.run(*given)
