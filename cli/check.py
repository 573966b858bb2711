"""``mk8s test``: checks formatting, lint, types and import layers, and runs the tests, both locally and in CI."""

import argparse
import contextlib
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from minik8s import checkout
from minik8s.checkout import ROOT
from minik8s.cli import prerequisites

CHECKS = (
    ("format", ["ruff", "format", "--check", "--quiet"]),
    ("lint", ["ruff", "check", "--quiet"]),
    ("import layers", ["lint-imports", "--config", str(ROOT / "pyproject.toml")]),
)
#: The type check runs alongside the tests, because in a new clone it takes most of a minute on one core.
BESIDE_THE_TESTS = (
    "types",
    ["mypy", "--config-file", str(ROOT / "pyproject.toml"), "--cache-dir", str(ROOT / ".mypy_cache")],
)


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(
        prog="mk8s test",
        description="Check format, lint, types and import layers, then run the tests. Other arguments go to pytest.",
        allow_abbrev=False,
    )
    parser.add_argument(
        "--no-skips", action="store_true", help="fail instead of leaving out a test that cannot run here"
    )
    parser.add_argument(
        "--guest",
        nargs="?",
        const="full",
        choices=("full", "short"),
        help="instead, run the tests in an emulated Debian 13 with systemd and cgroup v2; needs root",
    )
    parser.add_argument("--checks", action="store_true", help="only check format, lint, import layers and types")
    options, rest = parser.parse_known_args(argv)
    if not (ROOT / "tests").is_dir():
        print("error: the tests are not installed; run ./mk8s test in a clone of the project", file=sys.stderr)
        return 1
    if options.guest and os.geteuid() != 0:
        print("error: building the guest needs root: sudo ./mk8s test --guest", file=sys.stderr)
        return 1
    os.chdir(ROOT)
    if options.checks:
        passed = [_passes(name, command) for name, command in (*CHECKS, BESIDE_THE_TESTS)]
        return 0 if all(passed) else 1
    os.environ["PATH"] = os.pathsep.join([str(prerequisites.TOOLS), os.environ.get("PATH", os.defpath)])
    # A selection of tests runs with what the machine has, and without the checks.
    whole = not rest and not options.guest
    advice = prerequisites.ensure(prerequisites.GUEST if options.guest else prerequisites.SUITE if whole else {})
    if advice:
        print(advice, flush=True)
    failed = [name for name, command in CHECKS if whole and not _passes(name, command)]
    began = time.monotonic()
    # Rewriting the tests' assertions takes half a minute: what one process has made, the next ones read.
    environment = {**os.environ, "PYTHONDONTWRITEBYTECODE": ""}
    with prerequisites.docker_engine() if whole else contextlib.nullcontext(), ThreadPoolExecutor() as pool:
        beside = pool.submit(_passes, *BESIDE_THE_TESTS, "\n") if whole else None
        code = subprocess.run(_pytest(options.no_skips, rest, options.guest), env=environment, check=False).returncode
    if beside and not beside.result():
        failed.append(BESIDE_THE_TESTS[0])
    if code:
        failed.append("tests")
    if advice:
        print(f"\n{advice}")
    print(f"\n{'failed: ' + ', '.join(failed) if failed else 'all passed'} (tests: {time.monotonic() - began:.0f} s)")
    return 1 if failed else 0


def _passes(name: str, command: list[str], before: str = "") -> bool:
    """Run one check, print its result and duration, and return whether it passed.

    The tool's output is printed only if it failed. ``before`` is printed first, such as a newline to end pytest's
    current line.
    """
    tool = Path(sys.executable).parent / command[0]
    began = time.monotonic()
    directory = ROOT if command[0] == "ruff" else checkout.link()
    done = subprocess.run([str(tool), *command[1:]], cwd=directory, capture_output=True, text=True, check=False)
    print(
        f"{before}{'ok  ' if done.returncode == 0 else 'FAIL'} {name:<14} {time.monotonic() - began:5.1f} s", flush=True
    )
    if done.returncode:
        print(checkout.with_repository_paths(done.stdout + done.stderr), flush=True)
    return done.returncode == 0


def _pytest(no_skips: bool, rest: list[str], guest: str | None = None) -> list[str]:
    command = [sys.executable, "-m", "pytest", *(["--no-skips"] if no_skips else [])]
    if guest:
        return [*command, "tests/guest", f"--guest={guest}", "--verbose", "--capture=no", "--durations=0", *rest]
    # Several workers, each with a file at a time: tests/workers.py says how. ``-n0`` behind it undoes that.
    return [*command, "-n", "auto", "--dist", "loadgroup", "--no-loadscope-reorder", *rest]
