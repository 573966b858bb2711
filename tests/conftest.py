"""What the whole suite shares: its plugins, its environment, and the order and units in which workers take tests."""

import fcntl
import gc
import heapq
import os
import shutil
import tempfile
from collections import defaultdict
from collections.abc import Generator
from pathlib import Path

import pytest
from _pytest import runner

from minik8s.testing import plugin
from tests import kubectls, workers

pytest_plugins = [
    "tests.cleanlogs",
    "tests.cputime",
    "tests.deadlines",
    "tests.diskpressure",
    "tests.handlererrors",
    "tests.hostile",
    "tests.interrupts",
    "tests.needs",
    "tests.production",
    "tests.seeds",
    "tests.selection",
    "tests.shards",
    "tests.timeouts",
]

REPOSITORY = Path(__file__).resolve().parent.parent
# Our children only exec. With fork support, gRPC restarts its threads in a forked child, and they abort the child when
# its descriptors are closed.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# No test writes into the user's shared layers, or finds another test's there. Tests of them have their own $HOME.
os.environ.pop("XDG_DATA_HOME", None)
os.environ["MK8S_IMAGE_CACHE"] = "off"
# The machine's nameservers and proxy are not the suite's to ask.
os.environ["MK8S_DOCTOR_NETWORK"] = "no"
#: These need a kernel with IPVS or SCTP. tests/guest/test_ipvs.py runs them.
_INSIDE_THE_GUEST = {REPOSITORY / "tests/behaviour/test_sctp.py", REPOSITORY / "tests/proxy/ipvs/test_proxier.py"}
#: A run whose tests take more seconds than this in total ends with a list of its slowest files.
_SUMMARY_THRESHOLD = 120


def pytest_configure(config: pytest.Config) -> None:
    """Set the environment of every kubectl that the suite runs.

    kubectl caches discovery by server address, and successive test servers reuse addresses, so the run gets its own
    cache. kubectl is short-lived: garbage collection takes a third of its time, and extra threads another tenth.
    """
    os.environ.setdefault("GOMAXPROCS", "1")
    os.environ.setdefault("GOGC", "800")
    folder = tempfile.mkdtemp(prefix="mk8s-kubectl-cache-")
    os.environ["KUBECACHEDIR"] = folder
    config.add_cleanup(lambda: shutil.rmtree(folder, ignore_errors=True))
    if not hasattr(config, "workerinput") and (binary := kubectls.behind_dispatcher()):
        os.chmod(folder, 0o755)  # some tests run as another user
        os.symlink(binary, f"{folder}/kubectl")
        os.environ["PATH"] = os.pathsep.join([folder, os.environ["PATH"]])


@pytest.fixture(scope="session", autouse=True)
def _temporary_root_of_inner_runs(tmp_path_factory: pytest.TempPathFactory) -> Generator[None]:
    """Keep a pytest that a test starts from deleting the directories of earlier runs, which can take minutes."""
    tmp_path_factory.getbasetemp()  # ours stays where it is
    root = tempfile.mkdtemp(prefix="t", dir="/tmp")  # short, for the paths of sockets
    os.chmod(root, 0o1777)  # some run as another user
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PYTEST_DEBUG_TEMPROOT", root)
        yield
    shutil.rmtree(root, ignore_errors=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--guest", choices=("full", "short"), help="collect tests/guest, or only its tests marked short")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if collection_path in _INSIDE_THE_GUEST:
        return None if os.environ.get("MK8S_TEST_IN_GUEST") else True
    return True if collection_path == REPOSITORY / "tests/guest" and not config.getoption("--guest") else None


@pytest.hookimpl(optionalhook=True)  # of pytest-xdist
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    if config.getoption("--all") or config.getoption("--long") or config.getoption("--shard"):
        return workers.count(workers.PER_CORE_WITH_LONG_TESTS)
    return workers.count(per_core=1 if config.getoption("--quick") else workers.PER_CORE)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Collect with the garbage collector off, then freeze the result: those objects live until the end of the run."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(10_000)
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Lock a test file while importing it, so that one worker rewrites its assertions and the others use the cache."""
    if not isinstance(collector, pytest.Module) or not hasattr(collector.config, "workerinput"):
        return (yield)
    with collector.path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        try:
            return (yield)
        finally:
            fcntl.flock(file, fcntl.LOCK_UN)


def _cluster_key(item: pytest.Item) -> str:
    """Return a name for the shared cluster that a test runs in; empty if it uses none."""
    if not plugin.uses_cluster_fixture(item):
        return ""
    parameters = item.callspec.params.get("cluster", {}) if hasattr(item, "callspec") else {}
    return ",".join(["cluster", *(f"{key}={value}" for key, value in sorted(parameters.items()))])


def _moves_clock(item: pytest.Item) -> bool:
    """Whether a test must come last in its shared cluster: afterwards, new certificates are not valid yet."""
    return bool(_cluster_key(item)) and "clock" in getattr(item, "fixturenames", ())


def _takes_random_faults(item: pytest.Item) -> bool:
    """Whether a test runs in a shared cluster, and does not script its own faults."""
    return bool(_cluster_key(item)) and "faults=True" not in _cluster_key(item)


def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> object:
    """Tear a worker's shared cluster down after its last test, because an idle cluster still uses CPU."""
    if hasattr(item.config, "workerinput") and nextitem and _cluster_key(item) not in ("", _cluster_key(nextitem)):
        return runner.pytest_runtest_protocol(item, None)
    return None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("--mk8s-fault-targets") == "components":
        config.hook.pytest_deselected(items=[item for item in items if not _takes_random_faults(item)])
        items[:] = filter(_takes_random_faults, items)
    if hasattr(config, "workerinput"):  # all workers must compute the same order
        paths = {item: item.path.relative_to(REPOSITORY).as_posix() for item in items}
        cluster_keys = {item: _cluster_key(item) for item in items}
        items.sort(key=lambda item: (workers.rank(paths[item]), paths[item]))
        items.sort(key=lambda item: (not cluster_keys[item], _moves_clock(item)))
        for item in items:
            if item.get_closest_marker("xdist_group") is None:
                item.add_marker(pytest.mark.xdist_group(cluster_keys[item] or workers.unit(paths[item])))
    if config.option.hostile is not None:
        from tests.hostile import shuffled

        items[:] = shuffled(items, config.option.hostile, lambda item: _cluster_key(item) or str(item.path.parent))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """List the files that took longest, fixtures included, so that whoever slows the suite sees it."""
    durations: defaultdict[str, float] = defaultdict(float)
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                durations[report.nodeid.partition("::")[0]] += report.duration
    if sum(durations.values()) > _SUMMARY_THRESHOLD:
        terminalreporter.section("files that took longest")
        for seconds, path in heapq.nlargest(8, ((seconds, path) for path, seconds in durations.items())):
            terminalreporter.line(f"{seconds:5.0f} s  {path}")
