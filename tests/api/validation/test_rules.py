"""The declarative validation tables: the errors of each entry, and their order."""

from typing import Any

import pytest

from minik8s.api.validation.rules import Field, Items, Table
from minik8s.apimachinery import names
from minik8s.apimachinery.errors import FieldError, forbidden_field


def odd(holder: dict[str, Any], path: str) -> list[FieldError]:
    return [forbidden_field(f"{path}.odd", "is odd")] if "odd" in holder else []


PORT = Table(
    Field("name", need=True, form=names.dns1123_label),
    odd,
    Field("protocol", choices=("TCP", "UDP")),
    Field("number", within=(1, 9), why="must be a digit", unset=0),
)
HOLDER = Table(
    Items("ports", need="there must be one", rule=PORT, unique="name"),
    Items("kinds", choices=("a", "b"), unique=True),
    Field("inner", need=True, rule=Table(Field("text", need="say it"))),
)
RIGHT = {"ports": [{"name": "web", "number": 1}], "inner": {"text": "x"}}


@pytest.mark.parametrize(
    ("change", "found"),
    [
        ({}, []),
        ({"ports": []}, ["at.ports: Required value: there must be one"]),
        (
            {"ports": [{"name": ""}]},
            ["at.ports[0].name: Required value", "at.ports[0].number: Invalid value: 0: must be a digit"],
        ),
        (
            {"ports": [{"name": "web", "number": 1}, {"protocol": "ICMP", "odd": 1, "number": 10, "name": "web"}]},
            [
                "at.ports[1].odd: Forbidden: is odd",
                'at.ports[1].protocol: Unsupported value: "ICMP": supported values: "TCP", "UDP"',
                "at.ports[1].number: Invalid value: 10: must be a digit",
                'at.ports[1].name: Duplicate value: "web"',
            ],
        ),
        (
            {"kinds": ["a", "c", "a"]},
            ['at.kinds[1]: Unsupported value: "c": supported values: "a", "b"', 'at.kinds[2]: Duplicate value: "a"'],
        ),
        ({"inner": None}, ["at.inner: Required value"]),
        ({"inner": {}}, ["at.inner.text: Required value: say it"]),
    ],
)
def test_validation_errors_follow_the_order_of_table_entries(change: dict[str, Any], found: list[str]) -> None:
    assert [str(error) for error in HOLDER({**RIGHT, **change}, "at")] == found


def test_top_level_field_errors_have_no_path_prefix() -> None:
    assert [str(error) for error in Table(Field("type", need=True), Items("ports", need=True))({})] == [
        "type: Required value", "ports: Required value",
    ]  # fmt: skip
