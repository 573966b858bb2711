"""Helps a learner's or a teacher's Python file whose imports are those of an earlier version of minik8s."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import minik8s
from minik8s.checkout import ROOT

#: What a handed-out file imported under a name that is gone -> today's import of it.
RENAMED = {
    "from minik8s.kubeclient.informer import key_of": "from minik8s.apimachinery.meta import key as key_of",  # <= 0.7.0
}
_MOST_CANDIDATES = 3


def advice(error: BaseException, path: Path) -> str:
    """Return, for an ImportError, a line for each import in a file that this version lacks, with what to write."""
    if not isinstance(error, ImportError):
        return ""
    modules = _modules()
    lines = []
    for number, module, name in _imports(ast.parse(path.read_bytes())):
        if f"{module}.{name}" in modules or (module in modules and re.search(rf"\b{name}\b", _text(modules[module]))):
            continue
        renamed = RENAMED.get(f"from {module} import {name}")
        found = [renamed] if renamed else _candidates(modules, module, name)
        remedy = f"Write instead: {', or: '.join(found)}" if found else "Do without it."
        lines.append(f"\nLine {number} of {path}: this version of minik8s has no {module}.{name}. {remedy}")
    return "".join(lines)


def _imports(tree: ast.Module) -> Iterator[tuple[int, str, str]]:
    """Yield the line, the module and the name of everything that is imported from minik8s."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            for alias in node.names:
                module, _, name = f"{prefix}{alias.name}".removesuffix(".*").rpartition(".")
                if module.partition(".")[0] == "minik8s":
                    yield node.lineno, module, name


def _modules() -> dict[str, Path]:
    """Return the file of each of our modules, in a checkout or a wheel."""
    package = Path(minik8s.__path__[0])
    folders = {package: package, **{ROOT / name: ROOT for name in minik8s.TOP_LEVEL if not (package / name).is_dir()}}
    return {
        ".".join(["minik8s", *path.relative_to(top).with_suffix("").parts]).removesuffix(".__init__"): path
        for folder, top in folders.items()
        for path in folder.rglob("*.py")
        if "exercises" not in path.relative_to(top).parts
    }


def _candidates(modules: dict[str, Path], module: str, name: str) -> list[str]:
    """Return the imports of the modules and definitions of that name whose paths are most like the old one."""
    plain = name.lstrip("_")
    definition = re.compile(rf"^(?:(?:async def|def|class) {name}\b|{name} ?[:=])", re.MULTILINE)
    found = [(each, name) for each, path in modules.items() if definition.search(_text(path))]
    found += [(each.rpartition(".")[0], plain) for each in modules if each.endswith(f".{plain}")]
    old_parts = {part.lstrip("_") for part in module.split(".")}
    likeness = {(each, new): len(old_parts & set(each.split("."))) for each, new in found}
    best = sorted(place for place in found if likeness[place] == max(likeness.values()))[:_MOST_CANDIDATES]
    return [f"from {each} import {new}" + (f" as {name}" if new != name else "") for each, new in best]


def _text(path: Path) -> str:
    return path.read_text("utf-8")
