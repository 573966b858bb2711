"""``mk8s test --coverage``: measures branch coverage in pytest and in every Python process below it."""

import contextlib
import json
import os
import shutil
import sys
import sysconfig
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s import TOP_LEVEL
from minik8s.checkout import ROOT
from minik8s.util.host import programs, trees
from tests.runner import save_before_kill

_DIRECTORY = ROOT / "build/coverage"
_CONFIG = _DIRECTORY / "config"
_PLUGIN = Path(sysconfig.get_path("purelib"), "_mk8s_save_before_kill.py")
_SOURCES = [str(ROOT / name) for name in ("minik8s", *TOP_LEVEL)]
_SETTINGS = f"""
[run]
branch = true
parallel = true
concurrency = thread, greenlet
patch = _exit, execv, fork
plugins = {_PLUGIN.stem}
data_file = {_DIRECTORY}/data
include = {", ".join(f"{source}/*" for source in _SOURCES)}
omit = *_pb2*.py, */learn/exercises/*
disable_warnings = no-data-collected, already-imported, include-ignored, trace-changed
"""


@contextlib.contextmanager
def measured() -> Iterator[None]:
    """Measure the processes that start in the block, and then print the coverage of each package."""
    for directory in (_DIRECTORY, save_before_kill.UNSAVED):
        trees.remove(directory, ignore_errors=True)
        directory.mkdir(parents=True)
    shutil.copy(save_before_kill.__file__, _PLUGIN)
    _CONFIG.write_text(_SETTINGS)
    os.environ["COVERAGE_PROCESS_START"] = str(_CONFIG)
    try:
        yield
    finally:
        del os.environ["COVERAGE_PROCESS_START"]
    print("combining the coverage of all processes", flush=True)
    report = _DIRECTORY / "coverage.json"
    # An empty run adds the files that nobody imported. With ``source``, every process would search for them.
    empty_run = ["run", f"--source={','.join(_SOURCES)}", os.devnull]
    for verb, *flags in (empty_run, ["combine", "--quiet"], ["json", "--quiet", "--ignore-errors", "-o", str(report)]):
        if programs.run_attached([sys.executable, "-m", "coverage", verb, f"--rcfile={_CONFIG}", *flags]).code:
            sys.exit(f"error: coverage {verb} failed (its message is above)")
    for package, share in _by_package(json.loads(report.read_text())["files"]).items():
        print(f"{share:7.1%}  {package}")
    print(f"to see what was never executed: {sys.executable} -m coverage html --rcfile={_CONFIG}")


def _by_package(files: dict[str, Any]) -> dict[str, float]:
    """Return the share of each package's statements and branches that was executed."""
    covered = Counter[str]()
    total = Counter[str]()
    for path, file in files.items():
        package = next(iter(Path(path.removeprefix("minik8s/")).parent.parts), "minik8s")
        summary = file["summary"]
        for row in (package, "total"):
            covered[row] += summary["covered_lines"] + summary["covered_branches"]
            total[row] += summary["num_statements"] + summary["num_branches"]
    return {row: covered[row] / count for row, count in sorted(total.items()) if count}
