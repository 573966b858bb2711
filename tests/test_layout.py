"""The layout rules of CONTRIBUTING.md, which ruff does not check, on all source."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s import TOP_LEVEL
from minik8s.images import layout
from tests.conftest import REPOSITORY

MAX_COLUMNS = 120
#: Their job is to reach into other packages.
MAY_IMPORT_PRIVATE_NAMES = ("benchmarks", "tests")
#: Everything else runs programs through the first of these, which has a default timeout.
MAY_CALL_SUBPROCESS = (
    "minik8s/util/host/programs.py",
    "minik8s/installer/",  # it stands alone
    "minik8s/util/optional.py",  # the installer and the build load it alone
    "apiserver/openapi/descriptions.py",  # the build runs it before minik8s is installed
    "minik8s/cluster/host/scope.py",  # it starts a daemon in a session of its own
    "minik8s/cluster/operations/nodes/shell.py",  # likewise
    "minik8s/testing/cluster.py",  # its API has subprocess's CompletedProcess and TimeoutExpired
    "benchmarks/",
    "tests/",
)
DIRECT_CALL = re.compile(r"subprocess(\.| import .*\b)(run|call|check_call|check_output|get\w*output)\b|os\.system\(")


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


def is_implicit_alias(node: ast.Assign) -> bool:
    """Whether this is like ``Key = tuple[str, str]``, which ruff takes for a value. pydantic's types stay values."""
    generic = r"_?[A-Z]\w* = (Callable|Iterable|Mapping|Sequence|dict|list|set|tuple)\[(?!.*Annotated)"
    return isinstance(node.value, ast.Subscript) and re.match(generic, ast.unparse(node)) is not None


def imports_foreign_private_name(node: ast.Import | ast.ImportFrom) -> bool:
    """Whether a statement imports another module's private name."""
    prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
    return any(re.match(r"minik8s\b.*\._[^_]", f"{prefix}{alias.name}") for alias in node.names)


def layout_violations(source: str, folder: str) -> Iterator[tuple[int, str]]:
    """Yield a line number and a fix for each violation in a module of ``folder``."""
    for number, line in enumerate(source.splitlines(), 1):
        if len(line) > MAX_COLUMNS:
            yield number, f"wrap at {MAX_COLUMNS} columns"
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Assign() if is_multiple_assignment(node):
                yield node.lineno, "write one assignment a line"
            case ast.Assign() if is_implicit_alias(node):
                yield node.lineno, "write an alias as a type statement"
            case ast.IfExp() if sum(isinstance(inner, ast.IfExp) for inner in ast.walk(node)) > 1:
                yield node.lineno, "replace the nested conditional expression with if statements"
            case ast.BoolOp(values=[ast.Name(), ast.Attribute(value=ast.Call(), attr="__name__")]):
                yield node.lineno, "an exception is always true: test str() of it"
            case ast.Import() | ast.ImportFrom() if folder.partition("/")[0] not in MAY_IMPORT_PRIVATE_NAMES:
                if imports_foreign_private_name(node):
                    yield node.lineno, "this is private: use a plain name, in a module that you may import"


def test_all_source_follows_the_layout_rules():
    violations = []
    for path in checked_files():
        folder = path.parent.as_posix().removeprefix("minik8s/")
        source = (REPOSITORY / path).read_text()
        violations += [f"{path}:{number}: {fix}" for number, fix in layout_violations(source, folder)]
    assert not violations, "\n".join(violations)


def test_only_the_images_package_spells_the_names_on_disk():
    names = "|".join(re.escape(name) for key, name in vars(layout).items() if key.isupper() and isinstance(name, str))
    #: By a pattern of paths, what their files must not contain. Some names are common words.
    forbidden = {
        "": r"""["'/]\\?(\.images|images\.json|in-use|held-by\.|mk8s\.local/replaced)["'/]""",
        "imagestore/|(kubelet|minik8s)/images/|images.py|catalog.py|imagecommand": rf"""(/ |(Path|join)\(.*, )f?["']({names})["'/]""",
        "imagestore/|imagecache|layerholds": f'"(?!host")({names})"',
    }
    found = []
    for path in (path for path in checked_files() if not str(path).startswith(("minik8s/images/layout.py", "tests/"))):
        source = (REPOSITORY / path).read_text()
        patterns = [pattern for place, pattern in forbidden.items() if re.search(place, str(path))]
        found += [f"{path}: {match[0]}" for pattern in patterns for match in re.finditer(pattern, source)]
    assert not found, "use minik8s/images/layout.py:\n" + "\n".join(found)


def test_no_module_or_package_has_an_underscore():
    assert [str(path) for path in checked_files() if re.search(r"(^|/)_[^_]", str(path))] == []


def test_no_test_file_is_imported():
    statement = re.compile(r"^ *(from|import) tests\b.*\btest_", re.MULTILINE)
    importers = [path for path in (REPOSITORY / "tests").rglob("*.py") if statement.search(path.read_text())]
    assert not importers, "move what the tests share into a fixture or a support module"


def test_programs_are_run_in_one_way():
    callers = [str(path) for path in checked_files() if DIRECT_CALL.search((REPOSITORY / path).read_text())]
    assert MAY_CALL_SUBPROCESS[0] in callers
    assert not [path for path in callers if not path.startswith(MAY_CALL_SUBPROCESS)], f"use {MAY_CALL_SUBPROCESS[0]}"


def test_trees_are_removed_in_one_way():
    # These run before minik8s is installed, stand apart from it, or remove only the few files that they have written.
    exempt = (
        "minik8s/installer/",
        "minik8s/checkout.py",
        "etcd_raft/",
        "kubelet/images/host.py",
        "benchmarks/",
        "tests/",
    )
    callers = [str(path) for path in checked_files() if "rmtree" in (REPOSITORY / path).read_text()]
    assert not [path for path in callers if not path.startswith(exempt)], "use minik8s/util/host/trees.py"


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("a, b = 1, 2", 1),
        ("a = b = 1", 1),
        ("Key = tuple[str, str]", 1),
        ("type Key = tuple[str, str]", 0),
        ("error or type(error).__name__", 1),
        ("a, b = (1, 2) if c else (3, 4)", 1),
        ("a = 1 if b else f(2 if c else 3)", 1),
        ("#" * (MAX_COLUMNS + 1), 1),
        ("from minik8s.cluster import _upstream", 1),
        ("from minik8s.cluster._upstream import plan", 1),
        ("import minik8s.cluster._upstream", 1),
        ("#" * MAX_COLUMNS, 0),
        ("a, b = f()", 0),
        ("a = (1, 2) if b else ()", 0),
        ("from minik8s.cli.util import _warnings", 1),
        ("from minik8s.cli.util.flags import _seconds", 1),
        ("from minik8s.cli.cmd.get import _helper", 1),
        ("from minik8s.cluster.__main__ import main", 0),
    ],
    ids=lambda value: str(value)[:48],
)
def test_layout_violations_are_recognized(source, count):
    assert len(list(layout_violations(source, "cli/cmd"))) == count
