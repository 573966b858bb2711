"""The promise of docs/design/week.md: every module that it lists exists, and is laid out to be read."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.checkout import source_path
from tests.conftest import REPOSITORY

MAX_COLUMNS = 120


def days() -> dict[str, list[str]]:
    """Heading -> the modules listed below it."""
    _, *sections = re.split(r"^## ", (REPOSITORY / "docs/design/week.md").read_text(), flags=re.MULTILINE)
    found = {}
    for section in sections:
        listed = [line for line in section.splitlines() if line.startswith("- `")]
        if listed:
            found[section.splitlines()[0]] = [m for line in listed for m in re.findall(r"`([\w/]+\.py)`", line)]
    return found


def week_modules() -> list[str]:
    return [module.removeprefix("minik8s/") for modules in days().values() for module in modules]


def reading_path() -> list[Path]:
    """The week's modules, and the test helpers that a contributor reads first."""
    helpers = [path for path in (REPOSITORY / "tests/security").glob("*.py") if not path.name.startswith("test_")]
    return [*map(source_path, week_modules()), REPOSITORY / "tests/conftest.py", *sorted(helpers)]


def is_tuple_literal(value: ast.expr) -> bool:
    if isinstance(value, ast.IfExp):
        return is_tuple_literal(value.body) and is_tuple_literal(value.orelse)
    return isinstance(value, ast.Tuple)


def is_multiple_assignment(node: ast.Assign) -> bool:
    """Whether this is ``a = b = 1`` or ``a, b = 1, 2``. Unpacking one value, as in ``a, b = f()``, is not."""
    return len(node.targets) > 1 or (isinstance(node.targets[0], ast.Tuple) and is_tuple_literal(node.value))


def layout_violations(source: str) -> Iterator[tuple[int, str]]:
    """Yield a line number and a fix for each violation. ruff's formatter leaves all three kinds alone."""
    for number, line in enumerate(source.splitlines(), 1):
        if len(line) > MAX_COLUMNS:
            yield number, f"wrap at {MAX_COLUMNS} columns"
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Assign) and is_multiple_assignment(node):
            yield node.lineno, "write one assignment a line"
        if isinstance(node, ast.IfExp) and sum(isinstance(inner, ast.IfExp) for inner in ast.walk(node)) > 1:
            yield node.lineno, "replace the nested conditional expression with if statements"


def test_every_listed_module_exists_and_is_listed_once():
    assert len(days()) == 5
    listed = week_modules()
    assert len(listed) == len(set(listed)) > 0
    assert [module for module in listed if not source_path(module).is_file()] == []


def test_the_reading_path_follows_the_layout_rules():
    violations = [
        f"{path.relative_to(REPOSITORY)}:{number}: {fix}"
        for path in reading_path()
        for number, fix in layout_violations(path.read_text())
    ]
    assert not violations, "\n".join(violations)


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("a, b = 1, 2", 1),
        ("a = b = 1", 1),
        ("a, b = (1, 2) if c else (3, 4)", 1),
        ("a = 1 if b else f(2 if c else 3)", 1),
        ("#" * (MAX_COLUMNS + 1), 1),
        ("#" * MAX_COLUMNS, 0),
        ("a, b = f()", 0),
        ("a = (1, 2) if b else ()", 0),
    ],
    ids=lambda value: str(value)[:32],
)
def test_layout_violations_are_recognized(source, count):
    assert len(list(layout_violations(source))) == count
