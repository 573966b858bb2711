"""A pytest plugin for the suite's tiers: ``--quick``, the default, ``--all``, ``--changed``, and ``--matrix``."""

import argparse
import fnmatch
import functools
import re
from pathlib import Path

import pytest

from tests.runner import prerequisites

REPOSITORY = Path(__file__).resolve().parent.parent
_NOT_QUICK = ("root", "docker", "binary", "long")
#: Part of the matrix, though no mark can say so: on further providers the lockouts that lie in the API, and more seeds.
_REPETITIONS = re.compile(
    r"tests/e2e/test_lockouts\.py::.*\[(kubeadm|compose)-(dead webhook|denying policy|deleted system roles|missing key)"
    r"|tests/e2e/test_ownership\.py::.*\[1\]"
)
#: The test files to collect, relative to the repository. It is not set when all are.
_files = pytest.StashKey[list[str]]()
_paths = pytest.StashKey[set[Path]]()
_summary = pytest.StashKey[str]()
_FURTHER_PROGRAMS = prerequisites.SUITE.keys() - prerequisites._DEFAULT_TIER


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="run the files in tests/quick.txt")
    parser.addoption("--all", action="store_true", help="also run the long tests: see tests/long.txt")
    parser.addoption("--long", action="store_true", help="run only the long tests")
    parser.addoption("--changed", action="store_true", help="run the files that this branch's changes can affect")
    parser.addoption("--since", metavar="COMMIT", help="like --changed, for all changes since COMMIT")
    parser.addoption(
        "--matrix",
        action="store_true",
        help="also repeat tests in other setups: older kubectls, real etcd, another date",
    )


@functools.cache
def _quick_lines() -> list[str]:
    lines = [line.partition("#")[0].strip() for line in (REPOSITORY / "tests/quick.txt").read_text().splitlines()]
    return list(filter(None, lines))


@functools.cache
def quick_exceptions() -> list[str]:
    """Return the patterns, as FILE::NAME, of the tests that tests/quick.txt leaves out of its files."""
    return [line[1:] for line in _quick_lines() if line.startswith("!")]


def quick_files() -> dict[str, list[str]]:
    """Return each pattern of tests/quick.txt with the files that it matches."""
    return {
        pattern: sorted(path.relative_to(REPOSITORY).as_posix() for path in REPOSITORY.glob(f"tests/{pattern}"))
        for pattern in _quick_lines()
        if not pattern.startswith("!")
    }


@functools.cache
def long_patterns() -> dict[str, str]:
    """Return each pattern of tests/long.txt with its topic."""
    patterns = {}
    topic = ""
    for line in (REPOSITORY / "tests/long.txt").read_text().splitlines():
        if line.startswith("["):
            topic = line.strip("[]")
        elif line and not line.startswith("#"):
            patterns[line] = topic
    return patterns


@functools.cache
def _long_functions(file: str) -> list[str]:
    """Return the patterns of a file's tests that tests/long.txt lists."""
    rows = (f"tests/{pattern}".partition("::") for pattern in long_patterns())
    return [functions or "*" for files, _, functions in rows if fnmatch.fnmatchcase(file, files)]


def is_long(item: pytest.Item) -> bool:
    function = item.name.partition("[")[0]
    if any(fnmatch.fnmatchcase(function, pattern) for pattern in _long_functions(item.nodeid.partition("::")[0])):
        return True
    programs = {program for marker in item.iter_markers("binary") for program in marker.args}
    return bool(programs & _FURTHER_PROGRAMS or item.get_closest_marker("docker") or item.get_closest_marker("long"))


def _is_default_tier(config: pytest.Config) -> bool:
    return not (config.option.all or config.option.long or config.option.quick or _names_tests(config))


def _names_tests(config: pytest.Config) -> bool:
    """Whether the command line says which tests to run, so that they run whatever their tier."""
    options = config.option
    names_paths = config.args_source == pytest.Config.ArgsSource.ARGS
    filters = options.keyword or options.markexpr or getattr(options, "lf", False)
    injects_faults = getattr(options, "mk8s_fault_targets", "") == "components"
    return bool(names_paths or filters or injects_faults or options.changed or options.since is not None)


def _affected(options: argparse.Namespace) -> tuple[list[str], str]:
    """Return the test files that the changes can affect, and a line that says so."""
    from tests import affected

    try:
        base, changed = affected.changed_files(REPOSITORY, options.since)
    except affected.GitError as error:
        raise pytest.UsageError(f"cannot find out what has changed: {error}") from None
    if not changed:
        return [], f"nothing has changed since {base[:8]}; --since COMMIT compares with an earlier commit"
    files = affected.Graph(REPOSITORY, changed).tests(changed)
    return files, f"files changed since {base[:8]}: {len(changed)}; test files that they can affect: {len(files)}"


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "matrix: repeats a test in another setup; runs only with --matrix")
    files = getattr(config, "workerinput", {}).get("selected_files")
    if files is None:
        if config.option.changed or config.option.since is not None:
            files, config.stash[_summary] = _affected(config.option)
        if config.option.quick:
            quick = [file for matched in quick_files().values() for file in matched]
            files = quick if files is None else sorted({*files} & {*quick})
    if files is not None:
        config.stash[_files] = files
        config.stash[_paths] = {REPOSITORY / path for file in files for path in (file, *Path(file).parents)}


@pytest.hookimpl(optionalhook=True)  # of pytest-xdist
def pytest_configure_node(node) -> None:
    node.workerinput["selected_files"] = node.config.stash.get(_files, None)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if _is_default_tier(config) and collection_path.match("test_*.py"):
        return "*" in _long_functions(collection_path.relative_to(config.rootpath).as_posix()) or None
    return True if _paths in config.stash and collection_path not in config.stash[_paths] else None


def pytest_itemcollected(item: pytest.Item) -> None:
    if _REPETITIONS.match(item.nodeid):
        item.add_marker("matrix")


def _is_wanted(item: pytest.Item) -> bool:
    options = item.config.option
    markers = {marker.name for marker in item.iter_markers()}
    if options.quick and not markers.isdisjoint(_NOT_QUICK):
        return False
    if options.quick and any(fnmatch.fnmatchcase(item.nodeid, f"tests/{pattern}*") for pattern in quick_exceptions()):
        return False
    if options.long and not is_long(item):
        return False
    return options.matrix or "matrix" not in markers


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = [item for item in items if _is_wanted(item)]
    if _is_default_tier(config):
        wanted = [item for item in wanted if not is_long(item)]
    config.hook.pytest_deselected(items=list(set(items).difference(wanted)))
    items[:] = wanted


def pytest_sessionfinish(session: pytest.Session) -> None:
    """An empty selection is no error when the changes affect no test."""
    if _summary in session.config.stash and session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if _summary in config.stash:
        terminalreporter.line(config.stash[_summary])
    if _is_default_tier(config):
        terminalreporter.line(f"left to ./mk8s test --all: {', '.join(dict.fromkeys(long_patterns().values()))}")
