"""No text that a stranger writes keeps a regular expression busy for longer than it takes to read it."""

import ast
import importlib
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from minik8s.checkout import ROOT, source_path
from tests.security.ambiguity import superlinear

#: What meets texts from the API, from images and from containers.
_PACKAGES = (
    "api", "images", "net", "util", "apimachinery", "apiserver", "componentbase", "controllers", "etcd_raft", "kubeclient", "kubelet",
    "proxy", "scheduler",
)  # fmt: skip
#: Modules whose expressions only see what whoever runs the process, or develops it, has written.
_OWN_TEXTS = ("/flags.py", "/generate.py", "/gotypes.py", "openapi/values.py", "cel/functions.py", "/dockerignore.py")
_METHODS = ("findall", "finditer", "fullmatch", "match", "search", "split", "sub", "subn")
#: Patterns that are made while running, of which each was looked at: a tag's name, the parts of a fixed layout, and formats of a
#: fixed length.
_MADE = {
    "apiserver/audit/log.py",
    "apiserver/handlers/subresources/links.py",
    "apimachinery/schema/formats.py",
    "apimachinery/strfmt.py",
}


class Use(NamedTuple):
    """An expression, and a method by which it is used."""

    where: str
    pattern: str | bytes
    method: str
    flags: int


def _uses(path: Path) -> Iterator[Use]:
    text = path.read_text()
    if not re.search(r"\bre\.", text):
        return
    tree = ast.parse(text)
    above = {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}
    relative = Path(str(path.relative_to(ROOT)).removeprefix("minik8s/"))
    names = vars(importlib.import_module(".".join(("minik8s", *relative.with_suffix("").parts))))
    for call in ast.walk(tree):
        if not isinstance(call, ast.Call) or not isinstance(call.func, ast.Attribute) or call.func.attr == "escape":
            continue
        if not isinstance(call.func.value, ast.Name) or call.func.value.id != "re":
            continue
        try:
            pattern = _value(call.args[0], names)
        except NameError:
            assert str(relative) in _MADE, (
                f"{relative}:{call.lineno} is made while running: look at it, and name it here"
            )
            continue
        compiled = call.func.attr == "compile"
        flags = int(_value(call.args[1], names)) if compiled and len(call.args) > 1 else 0
        for method in _methods(call, above, tree) if compiled else (call.func.attr,):
            yield Use(f"{relative}:{call.lineno}", pattern, method, flags)


def _value(expression: ast.expr, names: dict[str, Any]) -> Any:
    return eval(compile(ast.Expression(expression), "pattern", "eval"), names)


def _methods(call: ast.Call, above: dict[ast.AST, ast.AST], tree: ast.AST) -> set[str]:
    """By which methods a compiled expression is used; when that cannot be seen, the one that asks most."""
    holder = above[call]
    if isinstance(holder, ast.Attribute):
        return {holder.attr}
    if not isinstance(holder, ast.Assign) or not isinstance(holder.targets[0], ast.Name):
        return {"search"}
    name = holder.targets[0].id
    found = {
        node.attr
        for node in ast.walk(tree)
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id == name
    }
    return found & set(_METHODS) or {"search"}


def test_every_regular_expression_takes_linear_time() -> None:
    files = [path for package in _PACKAGES for path in sorted(source_path(package).rglob("*.py"))]
    uses = [use for path in files if not str(path).endswith(_OWN_TEXTS) for use in _uses(path)]
    assert len(uses) > 40, "the expressions of the project were not found"
    slow = [f"{use.where} {use.method} {use.pattern!r}: {how}" for use in uses if (how := _how_slow(use))]
    assert not slow, "\n".join(slow)


def _how_slow(use: Use) -> str:
    return superlinear(use.pattern, use.method, use.flags)


@pytest.mark.parametrize(
    ("pattern", "method", "verdict"),
    [
        (r"a*b", "fullmatch", ""),
        (r"a*b", "search", "quadratic"),
        (r"^a*b", "search", ""),
        (r"[a-z]", "search", ""),
        (r"(a*)*b", "fullmatch", "exponential"),
        (r"(a|a)*b", "fullmatch", "exponential"),
        (r"(a?b?)*c", "fullmatch", "exponential"),
        (r"(a{0,9}a)?b", "fullmatch", ""),
        (r"(x+x+)+y", "match", "exponential"),
        (r"\d*\d*x", "fullmatch", "quadratic"),
        (r"\d*(\.\d*)?x", "fullmatch", ""),
        (r"(.*)\['(.*)'\]", "fullmatch", "quadratic"),
        (r"[a-z]([-a-z]*[a-z])?(\.[a-z]([-a-z]*[a-z])?)*", "fullmatch", ""),
    ],
)
def test_slow_regex_detector_finds_known_slow_patterns(pattern: str, method: str, verdict: str) -> None:
    assert superlinear(pattern, method) == verdict
    re.compile(pattern)
