"""``mk8s test``: its options. The runner is in a checkout's ``tests/runner/``, and no part of the wheel."""

import importlib
import sys

from minik8s.checkout import ROOT
from minik8s.cli import flags
from minik8s.cli.command import declare_local
from minik8s.cli.flags import Options


class TestOptions(Options):
    no_skips: bool = flags.boolean("fail instead of leaving out a test that cannot run here")
    quick: bool = flags.boolean(
        "run a minute of tests from every package, with one real cluster; needs no root, apt or Docker"
    )
    all: bool = flags.boolean(
        "also check types and run the long tests, such as Compose's; as root, install what they need"
    )
    long: bool = flags.boolean("run only what --all adds, without the checks")
    shard: str | None = flags.optional(
        str, "run one part of what CI runs (tests/shards.txt); as root, install what it needs", placeholder="NAME"
    )
    changed: bool = flags.boolean("run the tests that uncommitted changes and this branch's commits can affect")
    since: str | None = flags.optional(str, "like --changed, for all changes since COMMIT", placeholder="COMMIT")
    guest: str | None = flags.choice(
        ("full", "short"),
        "instead, run the tests in an emulated Debian 13 with systemd and cgroup v2; needs root",
        implied="full",
    )
    checks: bool = flags.boolean("only check format, lint, import layers and types")
    coverage: bool = flags.boolean(
        "measure branch coverage, also in the processes that tests start, and print it by package"
    )


@declare_local(
    "test",
    TestOptions,
    "Check format, lint and import layers, then run the tests. Other arguments go to pytest.",
    keeps_unknown_flags=True,
    flag_error_code=2,
)
def test(options: TestOptions) -> int:
    if not (ROOT / "tests/runner/command.py").exists():
        print("error: the tests are not installed; run ./mk8s test in a clone of the project", file=sys.stderr)
        return 1
    sys.path.insert(0, str(ROOT))  # the current directory may have a package tests too
    return int(importlib.import_module("tests.runner.command").main(options))
