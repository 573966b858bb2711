"""The code of built-in kinds names their types, so that mypy finds a misspelt field."""

import ast
from collections.abc import Iterator

import pytest

from tests.conftest import REPOSITORY

PATTERNS = (
    "apiserver/registry/**/*.py",
    "apiserver/admission/*.py",
    "minik8s/api/validation/*.py",
    "minik8s/api/poddefaults.py",
    "minik8s/api/resourcequota.py",
)
#: These handle every kind, or documents that have no type.
MAY_BE_UNTYPED = {
    "apiserver/admission/chain.py",
    "apiserver/admission/compilation.py",
    "apiserver/admission/configuration.py",
    "apiserver/admission/expressions.py",
    "apiserver/admission/matching.py",
    "apiserver/admission/plugins.py",
    "apiserver/admission/reinvocation.py",
    "apiserver/registry/autoscaling/hpa_annotations.py",
    "apiserver/registry/customresource.py",
    "apiserver/registry/managedfields.py",
    "apiserver/registry/scale.py",
    "apiserver/registry/unstructured.py",
}


def untyped_lines(source: str) -> Iterator[int]:
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Name(id="Object"):
                yield node.lineno
            case ast.Subscript(value=ast.Name(id="dict"), slice=ast.Tuple([ast.Name(id="str"), ast.Name(id="Any")])):
                yield node.lineno
            case ast.ClassDef(bases=[ast.Name(id="Strategy" | "Workload")]):
                yield node.lineno
            case ast.FunctionDef() | ast.AsyncFunctionDef() if reads_object_of_no_kind(node):
                yield node.lineno


def reads_object_of_no_kind(function: ast.FunctionDef | ast.AsyncFunctionDef) -> bool:
    has_no_kind = any(getattr(argument.annotation, "id", "") == "Attributes" for argument in function.args.args)
    return has_no_kind and any(getattr(node, "attr", "") in ("obj", "old") for node in ast.walk(function))


def test_strategies_defaults_validation_and_admission_name_their_kinds():
    paths = {str(path.relative_to(REPOSITORY)) for pattern in PATTERNS for path in REPOSITORY.glob(pattern)}
    assert "apiserver/registry/core/pod.py" in paths
    sources = {path: (REPOSITORY / path).read_text() for path in sorted(paths - MAY_BE_UNTYPED)}
    found = [f"{path}:{line}" for path, source in sources.items() for line in untyped_lines(source)]
    assert not found, "name the type from v1, or for any kind ReadOnlyObject:\n" + "\n".join(found)


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ("def f(pod: Object, spec: dict[str, Any]): ...", 2),
        ("class PodStrategy(Strategy): ...", 1),
        ("def admit(self, attributes: Attributes): attributes.obj", 1),
        ("def admit(self, attributes: Attributes[v1.Pod]): attributes.obj", 0),
        ("def f(obj: ReadOnlyObject, attributes: Attributes): attributes.name", 0),
    ],
)
def test_untyped_code_is_recognized(source, count):
    assert len(list(untyped_lines(source))) == count
