"""A pytest plugin that makes property tests and simulations the same in every run, unless ``--explore`` is given."""

import os

import hypothesis
import pytest
from hypothesis.internal.conjecture import providers

# On a busy machine, the time that an example takes says nothing about the code.
_ANY_SPEED = hypothesis.settings(suppress_health_check=[hypothesis.HealthCheck.too_slow], deadline=None, database=None)
hypothesis.settings.register_profile("seeded", _ANY_SPEED, derandomize=True)
hypothesis.settings.register_profile("exploring", _ANY_SPEED, derandomize=False)

# Hypothesis mixes in the literals of every project module that happens to be imported. A test's examples would then
# depend on the selection, on the worker's earlier tests, and on edits to unrelated files.
providers.is_local_module_file = lambda path: False
providers.constants_from_imports = lambda modules: providers._EMPTY_CONSTANTS


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--explore",
        action="store_true",
        help="give property and fuzz tests a new seed; --hypothesis-seed=SEED repeats such a run",
    )


@pytest.hookimpl(tryfirst=True)  # before Hypothesis's own plugin reads its option
def pytest_configure(config: pytest.Config) -> None:
    # Hypothesis blames the strategy when any thread of the worker uses `random` during a draw.
    config.addinivalue_line("filterwarnings", "ignore:Do not use the `random` module inside strategies")
    # It looks for the owner of its own generator with gc.get_referrers, which does not see frozen objects.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random` was passed an object")
    if config.getoption("--explore") and config.option.hypothesis_seed is None:
        # Workers inherit the variable, so that all use one seed.
        config.option.hypothesis_seed = os.environ.get("FUZZ_SEED") or str(int.from_bytes(os.urandom(4)))
    if config.option.hypothesis_seed is None:
        hypothesis.settings.load_profile("seeded")
    else:
        os.environ["FUZZ_SEED"] = config.option.hypothesis_seed
        hypothesis.settings.load_profile("exploring")


@pytest.hookimpl(optionalhook=True)  # of pytest-xdist
def pytest_xdist_setupnodes(config: pytest.Config) -> None:
    """Give the workers a hash seed: the order of sets decides the order of events in a simulation."""
    os.environ.setdefault("PYTHONHASHSEED", str(config.option.hypothesis_seed or config.option.hostile or 0))


def pytest_sessionstart(session: pytest.Session) -> None:
    if hasattr(session.config, "workerinput"):
        os.environ.pop("PYTHONHASHSEED", None)  # the processes that tests start each draw their own, as a user's do


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if config.option.hypothesis_seed is not None:
        terminalreporter.line(f"to draw the same examples again: --hypothesis-seed={config.option.hypothesis_seed}")
