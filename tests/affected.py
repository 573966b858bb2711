"""Finds the test files that a change can affect, by reading the source. Where it cannot tell, it takes more.

A file depends on what it imports, at any place; on the modules that its strings name, which is how components are
started as processes; on the files that its strings name; and on the ``__init__.py`` and ``conftest.py`` above it.
"""

import ast
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path, PurePosixPath

import minik8s

#: Files that decide how every test runs.
_GLOBAL = ("dependencies.lock", "pyproject.toml", "setup.py")
#: These import the product's pytest plugin, which starts clusters only for tests that use its fixtures.
_LOADED_FOR_ALL = ("tests/conftest.py", "tests/cleanlogs.py")
_PLUGINS = ("minik8s/testing/plugin.py", "minik8s/simulation/plugin.py")
#: The root conftest loads these, but they act only on a test or a run that asks for them.
_ON_REQUEST = (*_PLUGINS, "tests/hostile.py")
#: Files whose strings name other files only to order, select, install or preload them.
_CATALOGUES = (
    "minik8s/cluster/processes/zygote.py",
    "minik8s/installer/program.py",
    "tests/affected.py",
    "tests/forks.py",
    "tests/selection.py",
    "tests/workers.py",
)
#: These check the names and paths that documents cite, which may be those of any file.
_ALWAYS = {"tests/docs/test_pages.py", "tests/test_week.py"}
_FIXTURE = re.compile(r"@pytest\.fixture.*\ndef (\w+)")
_DOTTED = re.compile(r"\b(?:minik8s|tests|benchmarks)(?:\.\w+)+\.?")
_READS_THE_SOURCE = re.compile(r'source_path\(|glob\("\*\.py"\)|ls-files|checkout\.link\(|_module\(f"minik8s')
_IMPORTS_SIBLINGS = re.compile(r'import_module\(.*f"\{')
_WORD = re.compile(r"[\w.-]+")


class GitError(Exception):
    """git cannot say what has changed."""


def changed_files(root: Path, since: str | None = None) -> tuple[str, list[str]]:
    """Return a commit, and the files that differ from it or are untracked.

    The commit is ``since``, or else where this branch left ``main``; on ``main``, where it left its upstream.
    """

    def git(*arguments: str) -> str:
        try:
            done = subprocess.run(["git", *arguments], cwd=root, capture_output=True, text=True, check=False)
        except FileNotFoundError:
            raise GitError("git is not installed") from None
        if done.returncode:
            raise GitError(done.stderr.strip())
        return done.stdout.rstrip("\n")

    if since is None:
        base = git("rev-parse", "HEAD")
        on_main = git("branch", "--show-current") == "main"
        for parent in ("@{upstream}",) if on_main else ("main", "origin/HEAD"):
            try:
                base = git("merge-base", "HEAD", parent)
                break
            except GitError:
                continue
    else:
        try:
            base = git("rev-parse", "--verify", "--end-of-options", f"{since}^{{commit}}")
        except GitError as error:
            raise GitError(f"{since!r} is not a commit: {error}") from None
    differing = git("diff", "--name-only", "--no-renames", "-z", base, "--")
    untracked = git("ls-files", "--others", "--exclude-standard", "-z")
    return base, sorted({*differing.split("\0"), *untracked.split("\0")} - {""})


def _module(path: str) -> str:
    name = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
    return f"minik8s.{name}" if name.partition(".")[0] in minik8s.TOP_LEVEL else name


def _is_test(path: str) -> bool:
    return path.startswith("tests/") and PurePosixPath(path).match("test_*.py")


class Graph:
    """Which Python files of a checkout depend on which. ``deleted`` are files that others may still name."""

    def __init__(self, root: Path, deleted: Iterable[str] = ()) -> None:
        folders = (*minik8s.TOP_LEVEL, "minik8s", "tests", "benchmarks")
        self._sources = {
            path.relative_to(root).as_posix(): path.read_text(errors="replace")
            for folder in folders
            for path in (root / folder).rglob("*.py")
        }
        self._files = set(self._sources)
        self._paths = {_module(path): path for path in (*self._files, *deleted) if path.endswith(".py")}
        self._dependents: defaultdict[str, set[str]] = defaultdict(set)
        #: For each word of a string, the files that have it.
        self._mentions: defaultdict[str, set[str]] = defaultdict(set)
        #: Test files that read the product's files instead of importing them.
        self._readers: set[str] = set()
        self._fixtures = {name: path for path in _PLUGINS for name in _FIXTURE.findall(self._sources.get(path, ""))}
        for path in self._files:
            for needed in self._dependencies(path):
                self._dependents[needed].add(path)

    def tests(self, changed: Iterable[str]) -> list[str]:
        """Return the test files that changes to these files can affect."""
        found = {user for path in changed for user in self._users(path)}
        pending = list(found)
        while pending:
            new = self._dependents[pending.pop()] - found
            found |= new
            pending += new
        return sorted(filter(_is_test, found & self._files))

    def _users(self, path: str) -> set[str]:
        """Return the Python files that a change to this file affects directly."""
        if path in _GLOBAL or path in _PLUGINS:
            return self._files
        file = PurePosixPath(path)
        users = _ALWAYS | self._readers if file.parts[0] in (*minik8s.TOP_LEVEL, "minik8s") else _ALWAYS
        if file.suffix == ".py" and _module(path) in self._paths:
            return users | {path}
        if file.suffix:
            users = users | self._mentions[file.name]
        packages = [folder for folder in file.parents[:-1] if f"{folder}/__init__.py" in self._files]
        if packages:  # the data of a package
            return users | {other for other in self._files if PurePosixPath(other).parent == packages[0]}
        # A wheel has no other files, so only tests read them: by name, or by listing their folder.
        return {user for user in users | self._mentions[file.parts[0]] if user.startswith("tests/")}

    def _dependencies(self, path: str) -> Iterator[str]:
        for folder in PurePosixPath(path).parents[:-1]:
            yield f"{folder}/__init__.py"
            if _is_test(path):
                yield f"{folder}/conftest.py"
        yield "minik8s/__init__.py"
        source = self._sources[path]
        try:
            nodes = list(ast.walk(ast.parse(source)))
        except SyntaxError, ValueError:
            return  # it has changed, so its dependents run and fail
        package = _module(f"{PurePosixPath(path).parent}/__init__.py")
        in_tests = path.startswith("tests/")
        catalogue = path in _CATALOGUES
        if in_tests and not catalogue and _READS_THE_SOURCE.search(source):
            self._readers.add(path)
        if not catalogue and _IMPORTS_SIBLINGS.search(source):
            yield from self._below(package)
        # Docstrings, and names that the product only looks for, start nothing.
        inert = {node.value for node in nodes if isinstance(node, ast.Expr)}
        inert |= {node.left for node in nodes if isinstance(node, ast.Compare) and not in_tests}
        for node in nodes:
            if isinstance(node, ast.Import):
                yield from self._imported(path, (alias.name for alias in node.names))
            elif isinstance(node, ast.ImportFrom):
                above = package.rsplit(".", node.level - 1)[0] if node.level else ""
                base = ".".join(filter(None, (above, node.module)))
                yield from self._imported(path, (f"{base}.{alias.name}" for alias in node.names))
            elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and in_tests:
                yield from self._plugins(path, node)
            elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in inert:
                yield from self._named(path, node.value)

    def _imported(self, path: str, names: Iterable[str]) -> Iterator[str]:
        for name in names:
            while name and name not in self._paths:
                name = name.rpartition(".")[0]
            if name and not (path in _LOADED_FOR_ALL and self._paths[name] in _ON_REQUEST):
                yield self._paths[name]

    def _plugins(self, path: str, function: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[str]:
        """Yield the product's plugins whose fixtures a test or a fixture requests."""
        if not function.name.startswith("test_") and not function.decorator_list:
            return
        for name in {argument.arg for argument in function.args.args} & self._fixtures.keys():
            nearer = [path, *(f"{folder}/conftest.py" for folder in PurePosixPath(path).parents)]
            overridden = any(f"def {name}(" in self._sources.get(file, "") for file in nearer)
            if name == function.name or not overridden:
                yield self._fixtures[name]

    def _named(self, path: str, text: str) -> Iterator[str]:
        if path in _CATALOGUES:
            return
        words = text.split()
        for word in words:
            if len(words) == 1 or "/" in word or "." in word[:-1]:  # not prose
                for part in _WORD.findall(word):
                    self._mentions[part].add(path)
        if path.startswith("tests/") and re.fullmatch(r"(\S*/)?mk8s|minik8s", text):  # the launcher
            yield "cli/__main__.py"
        for name in _DOTTED.findall(text):
            if name.endswith("."):  # the start of an f-string
                yield from self._below(name[:-1])
            elif not name.startswith("minik8s.io"):  # the prefix of our labels
                yield from self._imported(path, [f"{name}.__main__"])
        if path.startswith("tests/anyday/") and text.startswith("tests/"):  # it runs other tests
            yield from self._below(_module(text))

    def _below(self, package: str) -> list[str]:
        return [path for name, path in self._paths.items() if f"{name}.".startswith(f"{package}.")]
