"""A pytest plugin for ``--shard``, which selects tests by tests/shards.txt, and ``--check-shards``."""

import functools
import re
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests import selection

RUNS = ("run", "repeat")
_TABLE = Path(__file__).with_suffix(".txt")


@dataclass(frozen=True)
class Rule:
    """A line of the table. ``run`` is the script in .ci that runs its shard."""

    run: str
    shard: str
    pattern: str

    def matches(self, item: pytest.Item) -> bool:
        if self.pattern == "default tier":
            return not selection.is_long(item)
        if self.pattern.startswith("marked "):
            return item.get_closest_marker(self.pattern.removeprefix("marked ")) is not None
        return _expression(self.pattern).match(item.nodeid) is not None


@functools.cache
def _expression(pattern: str) -> re.Pattern[str]:
    """Only ``*`` is special, because the names of parametrized tests have brackets."""
    return re.compile("tests/" + ".*".join(map(re.escape, pattern.split("*"))), re.DOTALL)


def parse(text: str) -> list[Rule]:
    found = []
    heading = None
    for line in text.splitlines():
        line = line.partition(" #")[0].strip()
        if not line or line.startswith("#"):
            continue
        if line.startswith("["):
            heading = re.fullmatch(rf"\[({'|'.join(RUNS)}): ([\w-]+)\]", line)
        if heading is None:
            raise ValueError(f"{line!r}: expected a heading such as [run: NAME] or [repeat: NAME]")
        if not line.startswith("["):
            found.append(Rule(heading[1], heading[2], line))
    return found


@functools.cache
def rules() -> list[Rule]:
    return parse(_TABLE.read_text())


def names(run: str) -> list[str]:
    return sorted({rule.shard for rule in rules() if rule.run == run})


def rule_of(item: pytest.Item) -> Rule | None:
    return next((rule for rule in rules() if rule.matches(item)), None)


def _requested(config: pytest.Config) -> set[str]:
    shard = config.option.shard
    return set(names(shard)) if shard in RUNS else {shard}


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shard", metavar="NAME", help="run a shard of tests/shards.txt, or all those of run or repeat")
    parser.addoption(
        "--check-shards",
        action="store_true",
        help="run nothing, and fail unless each test has a shard and each line of tests/shards.txt takes a test",
    )


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    known = [*RUNS, *(name for run in RUNS for name in names(run))]
    if config.option.shard not in (None, *known):
        raise pytest.UsageError(f"there is no shard {config.option.shard!r}: choose from {', '.join(known)}")
    if config.option.shard or config.option.check_shards:
        config.option.all = True
        config.option.matrix = True
    if config.option.check_shards:
        config.option.guest = "full"


@pytest.hookimpl(tryfirst=True)  # before pytest-xdist appends its groups to the names
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.shard is None:
        return
    requested = _requested(config)
    wanted = [item for item in items if (rule := rule_of(item)) and rule.shard in requested]
    config.hook.pytest_deselected(items=list(set(items).difference(wanted)))
    items[:] = wanted


def problems(items: list[pytest.Item]) -> list[str]:
    """Return the tests of the whole suite that have no shard, and the lines that take no test."""
    assigned = {item.nodeid: rule_of(item) for item in items}
    used = set(assigned.values())
    homeless = [f"{name} is in no shard" for name, rule in assigned.items() if rule is None]
    return homeless + [
        f"{rule.pattern!r} of the shard {rule.shard} takes no test" for rule in rules() if rule not in used
    ]


def pytest_runtestloop(session: pytest.Session) -> bool | None:
    if not session.config.option.check_shards or session.testsfailed:  # pytest reports collection errors
        return None
    counts = Counter(f".ci/{rule.run} {rule.shard}" for rule in map(rule_of, session.items) if rule)
    print(*(f"{count:6} tests  {command}" for command, count in sorted(counts.items())), sep="\n")
    if found := problems(session.items):
        pytest.exit("\n".join([f"{_TABLE} does not fit the suite:", *found]), returncode=1)
    return True
