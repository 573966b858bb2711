"""The layout rules of CONTRIBUTING.md, which ruff does not check, on all source."""

import ast
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s import TOP_LEVEL
from tests.conftest import REPOSITORY

MAX_COLUMNS = 120
#: Their job is to reach into other packages.
MAY_IMPORT_PRIVATE_NAMES = ("compat", "benchmarks", "tests")


def checked_files() -> list[Path]:
    """Return the hand-written source, and the test helpers that a contributor reads first."""
    folders = [REPOSITORY / name for name in ("minik8s", "benchmarks", *TOP_LEVEL)]
    source = [path for folder in folders for path in folder.rglob("*.py") if "_pb2" not in path.name]
    helpers = [path for path in (REPOSITORY / "tests/security").glob("*.py") if not path.name.startswith("test_")]
    return [path.relative_to(REPOSITORY) for path in sorted([*source, *helpers, REPOSITORY / "tests/conftest.py"])]


def is_tuple_literal(value: ast.expr) -> bool:
    if isinstance(value, ast.IfExp):
        return is_tuple_literal(value.body) and is_tuple_literal(value.orelse)
    return isinstance(value, ast.Tuple)


def is_multiple_assignment(node: ast.Assign) -> bool:
    """Whether this is ``a = b = 1`` or ``a, b = 1, 2``. Unpacking one value, as in ``a, b = f()``, is not."""
    return len(node.targets) > 1 or (isinstance(node.targets[0], ast.Tuple) and is_tuple_literal(node.value))


def imports_foreign_private_name(node: ast.Import | ast.ImportFrom, package: str) -> bool:
    """Whether the statement imports a name with a leading underscore from a package of ours other than ``package``."""
    prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
    for alias in node.names:
        root, *path = f"{prefix}{alias.name}".split(".")
        is_foreign = root == "minik8s" and path[:1] != [package]
        if is_foreign and any(part.startswith("_") and not part.startswith("__") for part in path[1:]):
            return True
    return False


def layout_violations(source: str, package: str) -> Iterator[tuple[int, str]]:
    """Yield a line number and a fix for each violation in a module of ``package``."""
    for number, line in enumerate(source.splitlines(), 1):
        if len(line) > MAX_COLUMNS:
            yield number, f"wrap at {MAX_COLUMNS} columns"
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Assign() if is_multiple_assignment(node):
                yield node.lineno, "write one assignment a line"
            case ast.IfExp() if sum(isinstance(inner, ast.IfExp) for inner in ast.walk(node)) > 1:
                yield node.lineno, "replace the nested conditional expression with if statements"
            case ast.Import() | ast.ImportFrom() if package not in MAY_IMPORT_PRIVATE_NAMES:
                if imports_foreign_private_name(node, package):
                    yield node.lineno, "this name is private to its package: give it a public home"


def test_all_source_follows_the_layout_rules():
    violations = []
    for path in checked_files():
        package = path.as_posix().removeprefix("minik8s/").partition("/")[0]
        source = (REPOSITORY / path).read_text()
        violations += [f"{path}:{number}: {fix}" for number, fix in layout_violations(source, package)]
    assert not violations, "\n".join(violations)


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("a, b = 1, 2", 1),
        ("a = b = 1", 1),
        ("a, b = (1, 2) if c else (3, 4)", 1),
        ("a = 1 if b else f(2 if c else 3)", 1),
        ("#" * (MAX_COLUMNS + 1), 1),
        ("from minik8s.cluster import _upstream", 1),
        ("from minik8s.cluster._upstream import plan", 1),
        ("import minik8s.cluster._upstream", 1),
        ("#" * MAX_COLUMNS, 0),
        ("a, b = f()", 0),
        ("a = (1, 2) if b else ()", 0),
        ("from minik8s.cli.util import _warnings", 0),
        ("from minik8s.cluster.__main__ import main", 0),
    ],
    ids=lambda value: str(value)[:48],
)
def test_layout_violations_are_recognized(source, count):
    assert len(list(layout_violations(source, "cli"))) == count
