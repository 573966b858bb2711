"""The table columns of custom kinds, with the cells that upstream prints."""

from typing import Any

import pytest

from minik8s.apiserver.extensions.columns import columns


def test_columns_end_before_a_path_that_does_not_parse() -> None:
    definitions = [{"name": path, "type": "string", "jsonPath": path} for path in (".a", ".b[", ".c")]
    assert [column.name for column in columns({"additionalPrinterColumns": definitions})] == ["Name", ".a"]


@pytest.mark.parametrize(
    ("kind", "value", "cell"),
    [
        ("string", None, "<no value>"),
        ("integer", None, None),
        ("integer", 1.5, 1),
        ("integer", 1e21, None),
        ("number", 3, 3),
        ("date", "1970-01-01T00:00:00Z", "5s"),
        ("date", "1970-01-01", "<invalid>"),
        ("date", "", "<unknown>"),
    ],
)
def test_cell_shows_a_value_as_its_column_type(kind: str, value: Any, cell: Any) -> None:
    _, column = columns({"additionalPrinterColumns": [{"name": "A", "type": kind, "jsonPath": ".a"}]})
    assert repr(column.cell({"a": value}, 5.0)) == repr(cell)
