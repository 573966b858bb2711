"""No module imports one that imports it, not even late or for its types only: each can be read and understood after what it imports."""

import ast
from collections.abc import Iterator
from pathlib import Path

import minik8s
from minik8s.checkout import ROOT, source_path

PACKAGES = (*minik8s.TOP_LEVEL, *sorted(path.parent.name for path in ROOT.glob("minik8s/*/__init__.py")))

#: Circles that are right as they are, and why.
ALLOWED = {
    frozenset({"etcd_raft.raft.core", "etcd_raft.raft.follower", "etcd_raft.raft.leader"}): (
        "one state machine: the core hands messages to its role, and the roles change the core"
    ),
}


def modules() -> dict[str, Path]:
    """Dotted name -> file, of everything but generated code."""
    found = {}
    for package in PACKAGES:
        for path in source_path(package).rglob("*.py"):
            if not path.stem.endswith("_pb2"):
                parts = path.relative_to(source_path(package).parent).with_suffix("").parts
                found[".".join(parts).removesuffix(".__init__")] = path
    return found


def imports(name: str, path: Path, known: dict[str, Path]) -> Iterator[str]:
    """The known modules that this one names in an import, wherever that stands. ``from a import b`` is about ``a.b`` if that is one."""
    package = name if path.stem == "__init__" else name.rpartition(".")[0]
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name.removeprefix("minik8s.") for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = (node.module or "").removeprefix("minik8s.")
            if node.level:
                above = package.split(".")[: len(package.split(".")) - node.level + 1]
                base = ".".join([*above, base] if base else above)
            for alias in node.names:
                yield f"{base}.{alias.name}" if f"{base}.{alias.name}" in known else base


def circles(graph: dict[str, set[str]]) -> list[frozenset[str]]:
    """Sets of modules that reach each other (Tarjan's algorithm)."""
    number: dict[str, int] = {}
    lowest: dict[str, int] = {}
    stack: list[str] = []
    found = []

    def visit(module: str) -> None:
        number[module] = lowest[module] = len(number)
        stack.append(module)
        for other in sorted(graph[module]):
            if other not in number:
                visit(other)
                lowest[module] = min(lowest[module], lowest[other])
            elif other in stack:
                lowest[module] = min(lowest[module], number[other])
        if lowest[module] == number[module]:
            circle = stack[stack.index(module) :]
            del stack[stack.index(module) :]
            if len(circle) > 1:
                found.append(frozenset(circle))

    for module in graph:
        if module not in number:
            visit(module)
    return found


def test_a_circle_is_found_however_long_it_is() -> None:
    graph = {"a": {"b"}, "b": {"c"}, "c": {"a", "d"}, "d": set(), "e": {"a"}}
    assert circles(graph) == [frozenset("abc")]


def test_no_module_imports_one_that_imports_it() -> None:
    known = modules()
    graph = {name: {m for m in imports(name, path, known) if m in known and m != name} for name, path in known.items()}
    found = set(circles(graph))
    assert not [sorted(circle) for circle in found - ALLOWED.keys()], "put what they share into a module below both"
    assert found == ALLOWED.keys(), "a circle that is gone needs no reason any more"
