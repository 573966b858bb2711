"""The pytest plugin. Every pytest run loads it, so it imports next to nothing until a test requests a cluster."""

# Older releases of pytest and pluggy evaluate the annotations of hooks and fixtures, so some are quoted.
# ruff: noqa: UP037

import copy
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack
from importlib.machinery import ModuleSpec, PathFinder
from typing import TYPE_CHECKING, Any

import pytest

from minik8s import USE_WSL
from minik8s.pytestversion import TOO_OLD, hookimpl, stash_key
from minik8s.testing import clients, timeouts

if TYPE_CHECKING:
    from minik8s.testing.clock import Clock
    from minik8s.testing.cluster import Cluster
    from minik8s.testing.environment import RunEnvironment
    from minik8s.testing.faultrun import FaultRun

#: The keyword arguments of ``@pytest.mark.cluster``.
_MARKER_ARGUMENTS = (
    "nodes",
    "runtime",
    "etcd",
    "apiservers",
    "config",
    "hollow_nodes",
    "faults",
    "layout",
    "provider",
    "kubernetes_version",
)
_MARKER = (
    "cluster(nodes=1, runtime=None, etcd=1, apiservers=1, config='', hollow_nodes=0, faults=False, layout=None, "
    "provider=None, kubernetes_version=None): the configuration of this test's cluster fixture"
)

_START_EARLY = "mk8s_start_before_collection"
#: The fixtures that provide a cluster, and the modules that define them.
_PROVIDERS = {"cluster": __name__, "simulated_cluster": "minik8s.simulation.plugin"}

#: The environment before any ``conftest.py`` has changed it.
_inherited: pytest.StashKey[dict[str, str]] = stash_key()
_run_environment: pytest.StashKey[RunEnvironment] = stash_key()
#: Why no test of this run may start.
_refusal: pytest.StashKey[str] = stash_key()
#: The cluster that was started before collection.
_early_cluster: pytest.StashKey[Cluster] = stash_key()
_fault_run: pytest.StashKey[FaultRun] = stash_key()


class _PlainFinder:
    """Finds our modules before pytest's import hook does.

    pytest rewrites the assertions in a plugin's whole package, and so would parse and compile each of them again.
    """

    @staticmethod
    def find_spec(name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        is_library = name.startswith("minik8s.") and name not in (__name__, "minik8s.simulation.plugin")
        return PathFinder.find_spec(name, path) if is_library else None


if _hook := next((finder for finder in sys.meta_path if hasattr(finder, "mark_rewrite")), None):
    sys.meta_path.insert(sys.meta_path.index(_hook), _PlainFinder)


def pytest_addoption(parser: "pytest.Parser") -> None:
    """Add the ``--mk8s-`` options. The prefix avoids a clash with options such as ``--cluster`` in a project's
    ``conftest.py``.
    """
    group = parser.getgroup("minik8s")
    group.addoption(
        "--mk8s-context",
        metavar="CONTEXT",
        default="",
        help="test on the cluster of this kubeconfig context, not on a new one",
    )
    group.addoption(
        "--mk8s-provider",
        choices=("supervisor", "compose"),
        help="what runs the clusters' components; compose gives a Mac real pods",
    )
    group.addoption(
        "--mk8s-kubernetes-version",
        metavar="VERSION",
        help="test on upstream's control plane of this version, with minik8s's nodes",
    )
    group.addoption(
        "--mk8s-faults",
        nargs="?",
        metavar="SEED",
        help="disturb the program under test with random faults; write a seed as --mk8s-faults=SEED",
    )
    group.addoption(
        "--mk8s-fault-targets",
        choices=("programs", "components"),
        default="programs",
        help="who gets the random faults: the programs under test, or the cluster's own components, "
        "which are also paused",
    )
    parser.addini(
        _START_EARLY,
        "start the cluster before any conftest.py or test is imported, for code that loads its kubeconfig at import",
        type="bool",
        default=False,
    )


def pytest_load_initial_conftests(args: list[str]) -> None:
    """Give a bare ``--mk8s-faults`` a seed, so that all workers agree and a following path is not taken for one."""
    if "--mk8s-faults" in args:
        seed = os.environ.setdefault("MK8S_FAULT_SEED", str(int.from_bytes(os.urandom(3))))
        args[:] = [f"--mk8s-faults={seed}" if word == "--mk8s-faults" else word for word in args]


@hookimpl(specname="pytest_load_initial_conftests")
def pytest_before_initial_conftests(args: list[str], early_config: "pytest.Config") -> None:
    """Note the developer's environment, and start the cluster if it is wanted before collection."""
    early_config.stash[_inherited] = dict(os.environ)
    options = copy.copy(early_config.known_args_namespace)
    if "--mk8s-faults" in args:  # the hook above gives it a seed
        options.mk8s_faults = ""
    if early_config.getini(_START_EARLY) and not options.help:
        _start_early(early_config, options)


def _start_early(config: pytest.Config, options: Any) -> None:
    if sys.platform == "win32":
        raise pytest.UsageError(USE_WSL)
    if getattr(options, "mk8s_simulate", False):
        raise pytest.UsageError(f"--mk8s-simulate cannot go with {_START_EARLY}; pass -o {_START_EARLY}=false")
    from minik8s.testing.cluster import Cluster  # noqa: PLC0415
    from minik8s.util.errors import ClusterError  # noqa: PLC0415

    _environment(config).is_for_all_tests = True
    try:
        running = Cluster(**_arguments(options, {}))
    except ClusterError as error:
        raise pytest.UsageError(f"{_START_EARLY}: {error}") from None
    config.stash[_early_cluster] = running
    stack = ExitStack()
    stack.enter_context(running)
    stack.enter_context(providing(config, running))
    config.add_cleanup(stack.close)


def _arguments(options: Any, shape: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments of ``Cluster`` for a marker's arguments and the command line's options."""
    if options.mk8s_context:
        return {"context": options.mk8s_context}
    if options.mk8s_provider:
        shape = {"provider": options.mk8s_provider, **shape}
    if options.mk8s_kubernetes_version is not None:
        shape = {"kubernetes_version": options.mk8s_kubernetes_version, **shape}
    return shape if options.mk8s_faults is None else {**shape, "faults": True}


def pytest_report_header(config: "pytest.Config") -> list[str]:
    """Show the seed of the faults, and the versions if one was chosen, at the start of a run."""
    lines = [] if (seed := _seed(config)) is None else [f"minik8s: injecting faults with --mk8s-faults={seed}"]
    if version := config.getoption("--mk8s-kubernetes-version"):
        from minik8s.apimachinery.release import VERSION  # noqa: PLC0415

        lines.append(f"minik8s: the control plane is upstream's {version}; minik8s's nodes are {VERSION}")
    return lines


def pytest_terminal_summary(terminalreporter: Any, config: "pytest.Config") -> None:
    """Say how many faults struck in a run with ``--mk8s-faults``, and why if none did. On macOS, say that pods were
    hollow.
    """
    reports = [report for category in terminalreporter.stats.values() for report in category]
    if any(getattr(report, "mk8s_hollow", False) for report in reports):
        terminalreporter.write_line(
            "minik8s: containers need Linux, so the nodes were hollow: their pods ran no program"
        )
    if (seed := _seed(config)) is None:
        return
    fault_counts = [count for report in reports if (count := getattr(report, "mk8s_faults", 0))]
    outcome = f"faults injected: {sum(fault_counts)}; tests that got any: {len(fault_counts)}"
    if not fault_counts:
        outcome = "no fault was injected; they strike only other programs that use the cluster fixture's cluster"
    terminalreporter.write_line(f"minik8s: --mk8s-faults={seed}: {outcome}")


def _seed(config: pytest.Config) -> int | None:
    seed = config.getoption("--mk8s-faults")
    if seed is not None and not (seed.isascii() and seed.isdigit()):
        raise pytest.UsageError(f"--mk8s-faults: the seed must be a whole number, not {seed!r}")
    return None if seed is None else int(seed)


def pytest_configure(config: "pytest.Config") -> None:
    config.addinivalue_line("markers", _MARKER)
    try:
        timeouts.scaled(1)
    except ValueError as error:
        raise pytest.UsageError(str(error)) from None
    if TOO_OLD and config.getini(_START_EARLY):
        raise pytest.UsageError(f"{_START_EARLY}: {TOO_OLD}")
    if config.getoption("--mk8s-kubernetes-version") and config.getoption("--mk8s-context"):
        raise pytest.UsageError("--mk8s-kubernetes-version cannot change the version of the cluster of --mk8s-context")
    if _seed(config) is not None and config.getoption("--mk8s-context"):
        raise pytest.UsageError(
            "--mk8s-faults needs a cluster that the tests start, so it cannot go with --mk8s-context"
        )


def pytest_generate_tests(metafunc: "pytest.Metafunc") -> None:
    """Parametrize the ``cluster`` fixture with the marker's arguments, so that pytest groups tests that need the same
    cluster.
    """
    marker = metafunc.definition.get_closest_marker("cluster")
    if marker is None or not marker.kwargs or not uses_cluster_fixture(metafunc.definition):
        return
    unknown = set(marker.kwargs) - set(_MARKER_ARGUMENTS)
    if unknown:
        raise pytest.UsageError(
            f"{metafunc.definition.nodeid}: @pytest.mark.cluster takes {', '.join(_MARKER_ARGUMENTS)}, "
            f"not {', '.join(unknown)}"
        )
    name = ",".join(f"{key}={os.path.basename(str(value))}" for key, value in sorted(marker.kwargs.items()))
    metafunc.parametrize("cluster", [marker.kwargs], ids=[name], indirect=True, scope="session")


@pytest.fixture(scope="session")
def _clusters(request: pytest.FixtureRequest) -> "Iterator[Callable[[dict[str, Any]], Cluster]]":
    """Provide a function that returns the cluster for given marker arguments, started on first use. All stop with the
    session.
    """
    if sys.platform == "win32":
        pytest.fail(USE_WSL, pytrace=False)
    if TOO_OLD:
        pytest.fail(TOO_OLD, pytrace=False)
    from minik8s.installer import program  # noqa: PLC0415
    from minik8s.testing.cluster import Cluster  # noqa: PLC0415

    try:
        program.python()
    except program.InstallationError as error:
        raise pytest.fail.Exception(f"minik8s: {error}", pytrace=False) from None
    started: dict[str, Cluster] = {}

    def get(shape: dict[str, Any]) -> Cluster:
        shape = _arguments(request.config.option, shape)
        if early := request.config.stash.get(_early_cluster, None):
            if shape != _arguments(request.config.option, {}):
                problem = (
                    f"with {_START_EARLY}, all tests share one cluster: remove the arguments of the cluster marker"
                )
                pytest.fail(problem, pytrace=False)
            return early
        key = repr(sorted(shape.items()))
        if key not in started:
            started[key] = Cluster(**shape)
        return started[key]

    yield get
    with ThreadPoolExecutor(len(started) or 1) as threads:
        list(threads.map(Cluster.close, started.values()))


@pytest.fixture(scope="session")
def cluster(request: pytest.FixtureRequest, _clusters: "Callable[[dict[str, Any]], Cluster]") -> "Iterator[Cluster]":
    """A running Kubernetes cluster, shared by the session, with methods such as ``apply``, ``wait_for``, ``kubectl``
    and ``kill``.
    """
    environment = _environment(request.config)
    environment.is_for_all_tests |= not _takes_cluster(request._pyfuncitem)  # by a computed name  # noqa: SLF001
    environment.activate()  # also if the start fails
    running = _clusters(getattr(request, "param", {}))
    with providing(request.config, running):
        yield running


@pytest.fixture
def namespace(request: pytest.FixtureRequest, cluster: "Cluster") -> Iterator[str]:
    """The name of a new namespace, which is the cluster's default namespace during this test."""
    with cluster.fresh_namespace(request.node.name) as name:
        yield name


@pytest.fixture
def clock(cluster: "Cluster") -> "Clock":
    """The cluster's wall clock, which tests can advance: ``clock.advance(hours=24)``."""
    return cluster.clock


@pytest.fixture
def kubectl(cluster: "Cluster", namespace: str) -> Callable[..., str]:
    """A function that runs kubectl in the test's namespace and returns its output: ``kubectl("get", "pods")``."""
    return cluster.kubectl


@pytest.fixture
def kubernetes_client(cluster: "Cluster", namespace: str) -> Any:
    """An ApiClient of the official Python client, connected to the cluster."""
    with clients.kubernetes(cluster) as client:
        yield client


@pytest.fixture
def kr8s_client(cluster: "Cluster", namespace: str) -> Any:
    """A kr8s Api, connected to the cluster and using the test's namespace."""
    return clients.kr8s(cluster)


@pytest.fixture
def lightkube_client(cluster: "Cluster", namespace: str) -> Any:
    """A lightkube Client, connected to the cluster and using the test's namespace."""
    return clients.lightkube(cluster)


@pytest.fixture
def httpx_client(cluster: "Cluster") -> Any:
    """An httpx Client with the API server's address and credentials."""
    with clients.httpx(cluster) as client:
        yield client


def uses_cluster_fixture(item: pytest.Item) -> bool:
    """Return whether a test uses this plugin's ``cluster`` fixture, directly or through an override."""
    return _is_ours("cluster", _definitions(item).get("cluster", ()))


def _definitions(item: pytest.Item) -> dict[str, Sequence[Any]]:
    """Return the definitions of each fixture that a test takes, the innermost last."""
    return getattr(getattr(item, "_fixtureinfo", None), "name2fixturedefs", {})


def _is_ours(name: str, definitions: Sequence[Any]) -> bool:
    """Return whether a fixture is ours, or an override that takes ours."""
    for definition in reversed(definitions):
        if definition.func.__module__ == _PROVIDERS[name]:
            return True
        if name not in definition.argnames:
            return False
    return False


def _takes_cluster(item: pytest.Item) -> bool:
    """Return whether a test gets a real or simulated cluster: as an argument, or by ``request.getfixturevalue``."""
    definitions = _definitions(item)
    if any(_is_ours(name, definitions.get(name, ())) for name in _PROVIDERS):
        return True
    functions = [getattr(item, "function", None), *(each.func for group in definitions.values() for each in group)]
    codes = [code for function in functions if (code := getattr(function, "__code__", None))]
    constants = [constant for code in codes if "getfixturevalue" in code.co_names for constant in code.co_consts]
    if not constants:
        return False
    parameters = item.callspec.params.values() if hasattr(item, "callspec") else ()
    pending = [name for name in (*constants, *parameters) if isinstance(name, str)]
    requester: Any = item if pytest.version_tuple >= (8, 1) else item.nodeid
    for name in pending:  # it grows by the arguments of each fixture
        requested = item.session._fixturemanager.getfixturedefs(name, requester) or ()  # noqa: SLF001
        if name in _PROVIDERS and _is_ours(name, requested):
            return True
        pending += {argument for each in requested for argument in each.argnames} - set(pending)
    return False


def _environment(config: pytest.Config) -> RunEnvironment:
    """Return the run's environment. From the first call, it no longer names the developer's clusters."""
    if TOO_OLD:
        pytest.fail(TOO_OLD, pytrace=False)
    if _run_environment not in config.stash:
        from minik8s.testing.environment import RunEnvironment  # noqa: PLC0415

        config.stash[_run_environment] = RunEnvironment(config.stash.get(_inherited, dict(os.environ)))
        config.add_cleanup(config.stash[_run_environment].close)
    return config.stash[_run_environment]


def providing(config: pytest.Config, cluster: Cluster) -> AbstractContextManager[None]:
    """Name a fixture's cluster in the environment of the tests that take it, during the block."""
    return _environment(config).providing(cluster)


@hookimpl()
def pytest_collection_finish(session: pytest.Session) -> None:
    """If a selected test takes a cluster, hide the developer's clusters for the rest of the run."""
    config = session.config
    if sys.platform == "win32" or config.option.collectonly or not any(map(_takes_cluster, session.items)):
        return
    from minik8s.testing.environment import loaded_server  # noqa: PLC0415

    is_hidden = _run_environment in config.stash
    _environment(config)
    if not is_hidden and (server := loaded_server(config.stash.get(_inherited, dict(os.environ)))):
        config.stash[_refusal] = (
            f"minik8s: a module loaded your own kubeconfig at import, so these tests would reach {server}. "
            f"Set {_START_EARLY} = true in pytest's configuration, to give it the test cluster. "
            "If you do mean that cluster, load its kubeconfig by name in a fixture."
        )


@hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Stop a run whose modules have loaded the developer's kubeconfig, before any fixture has used it."""
    if refusal := item.config.stash.get(_refusal, ""):
        item.session.shouldfail = "the tests would reach your own cluster"
        pytest.fail(refusal, pytrace=False)


@hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Iterator[None]:
    """Name the cluster in the environment of a test that takes one, and in no other test's."""
    if environment := item.config.stash.get(_run_environment, None):
        if environment.is_for_all_tests or _takes_cluster(item):
            environment.activate()
        else:
            environment.deactivate()
    return (yield)


@hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: "pytest.FixtureDef[object]", request: pytest.FixtureRequest) -> Iterator[None]:
    """Tear a fixture down against the cluster that it was set up against, whichever test is the last."""
    if _run_environment not in request.config.stash:
        return (yield)
    with request.config.stash[_run_environment].setting_up(fixturedef.addfinalizer):
        return (yield)


def _cluster_of(item: pytest.Item) -> Any:
    return item.funcargs.get("cluster") if isinstance(item, pytest.Function) and uses_cluster_fixture(item) else None


@hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Iterator[None]:
    """Start the faults of a test whose cluster was started for them. They end when its report has been made."""
    cluster = _cluster_of(item)
    if getattr(cluster, "own", None) and cluster.own.has_faults:
        from minik8s.testing.faultrun import FaultRun  # noqa: PLC0415

        components = item.config.getoption("--mk8s-fault-targets") == "components"
        item.stash[_fault_run] = FaultRun(cluster, item.nodeid, _seed(item.config), components)
    return (yield)


@hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item, call: "pytest.CallInfo[None]") -> Iterator[None]:
    """Attach the programs' output, and the cluster's events and logs, since the previous test to a failure's report."""
    report: Any = yield
    cluster = _cluster_of(item)
    if report.when == "call" and (run := item.stash.get(_fault_run, None)):
        if report.failed:
            test = f"{os.path.relpath(item.path, item.config.invocation_params.dir)}::{item.nodeid.partition('::')[2]}"
            report.sections.append(("injected faults", run.report(test)))
        if _seed(item.config) is not None:
            report.mk8s_faults = (
                run.count_injected()
            )  # an attribute of the report also crosses pytest-xdist's processes
        run.stop()
    if sys.platform != "linux" and getattr(cluster, "own", None):
        report.mk8s_hollow = cluster.own.hollow_nodes > 0
    if cluster and report.failed and report.when != "teardown":
        report.sections += [program.section() for program in cluster.programs] + cluster.since.sections()
    if cluster and report.when == "teardown":
        cluster.since = type(cluster.since)(cluster)
        cluster.programs = [program for program in cluster.programs if program.end_test()]
    return report
