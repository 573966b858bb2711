"""A pytest plugin that fails the run if a healthy cluster's component has logged an error or a traceback.

It reads the logs of the ``cluster`` fixture after each test, until a test injects a fault into that cluster. A cluster
that ``Running`` has created is read just before it is first stopped, restarted or broken. Tests that start a cluster in
another way call :func:`check`. All findings are listed together at the end of the run.
"""

import functools
import os
import re
import weakref
from collections import defaultdict

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.testing.plugin import uses_cluster_fixture

#: The tests that break a cluster, or feed it what it must log as an error, without one of the methods below.
_FAULT_TESTS = (
    "tests/cluster/processes/test_ondemand.py",
    "tests/diagnosis/test_cluster.py",
    "tests/durability/",
    "tests/e2e/test_backup.py",
    "tests/e2e/test_bad_input.py",
    "tests/e2e/test_changed_code.py",
    "tests/e2e/test_csi.py",
    "tests/e2e/test_faults.py",
    "tests/e2e/test_ownership.py",
    "tests/e2e/test_recovery.py",
    "tests/e2e/test_renewal.py",
    "tests/e2e/test_static_pods.py",
    "tests/security/",
    "tests/testing/",
)
_FAULT_METHODS = ("kill", "reboot", "restore")
#: The commands of ``mk8s`` that leave every component running and connected.
_HARMLESS = re.compile(r"(apply|create|delete|describe|doctor|exec|get|image|logs|node (add|cp)|status|wait|why)\b")
_TRACEBACK = r"[ +]*(?:Exception Group )?Traceback \(most recent call last\):(?:\n .*)*(?:\n(?![DIWEF]\d{4} ).+)?"
#: In klog's format, or in the store's.
_ERROR = r"(?:[EF]\d{4}|[\d-]{10} \S+ [EC]) .*(?:\nfuture: .*)?"
_PROBLEM = re.compile(rf"^(?:{_ERROR}(?:\n{_TRACEBACK})?|{_TRACEBACK})", re.MULTILINE)
#: A machine that gives the cluster no CPU time for ten seconds is a fault, too.
_STARVED = re.compile(r".* lease \S+ not renewed within \d+ s|.*(?:TimeoutError|timed out).*")

_unreported = []
_watched_homes = set()
_disturbed = weakref.WeakSet()
_lengths_read = weakref.WeakKeyDictionary()


def check(component, log):
    """Note the errors and tracebacks in the text of a log."""
    _unreported.extend(
        f"{component}: {problem}" for problem in _PROBLEM.findall(log) if not _STARVED.fullmatch(problem)
    )


def watching(mk8s):
    """Decorate ``Running.mk8s``: watch a cluster that it creates, until a command that is not harmless."""

    @functools.wraps(mk8s)
    def call(running, *arguments, **options):
        home = running.home
        if not _HARMLESS.match(" ".join(map(str, arguments))):
            finish(home)
        is_new = arguments[:1] == ("up",) and not os.path.exists(home.logs)
        done = mk8s(running, *arguments, **options)
        if is_new and done.returncode == 0 and not os.environ.get("PYTEST_CURRENT_TEST", "").startswith(_FAULT_TESTS):
            _watched_homes.add(home.path)
        return done

    return call


def finish(home):
    """Check the logs of a watched cluster, which is about to be disturbed, and stop watching it."""
    if home.path in _watched_homes:
        _watched_homes.remove(home.path)
        for file in home.logs.glob("*.log"):
            check(file.stem, file.read_text(errors="replace"))


def _check_new_lines(cluster):
    lengths = _lengths_read.setdefault(cluster, defaultdict(int))
    logs = {file.stem: file.read_bytes() for file in cluster.home.logs.glob("*.log")}
    if Spec.load(cluster.home).config.layout:  # its control plane runs in pods
        logs |= {name: cluster.log_file(name).read_bytes() for name in cluster.components if name not in logs}
    for name, content in logs.items():
        check(name, content[lengths[name] :].decode(errors="replace"))
        lengths[name] = len(content)


def _noting_the_fault(method):
    def call(cluster, *arguments, **options):
        _disturbed.add(cluster)
        return method(cluster, *arguments, **options)

    return call


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    cluster = item.funcargs.get("cluster") if uses_cluster_fixture(item) else None
    if not getattr(cluster, "own", None):
        return (yield)
    if item.nodeid.startswith(_FAULT_TESTS) or Spec.load(cluster.home).config.fault_injection:
        _disturbed.add(cluster)
    with pytest.MonkeyPatch.context() as patch:
        for name in _FAULT_METHODS:
            patch.setattr(type(cluster), name, _noting_the_fault(getattr(type(cluster), name)))
        result = yield
    if cluster not in _disturbed:
        _check_new_lines(cluster)
    return result


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    report = yield
    if _unreported:
        report.logged_errors = _unreported.copy()  # a report's attributes cross pytest-xdist's processes
        _unreported.clear()
    return report


class _Summary:
    """Groups the findings that differ only in their words with digits, such as times and names."""

    def __init__(self):
        self.findings = defaultdict(list)

    def pytest_runtest_logreport(self, report):
        for text in getattr(report, "logged_errors", ()):
            self.findings[re.sub(r"\S*\d\S*", "", text)].append((report.nodeid, text))

    def pytest_sessionfinish(self, session):
        if self.findings and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter):
        if self.findings:
            terminalreporter.section("FAILED: healthy clusters logged errors (tests/cleanlogs.py)", red=True)
        for occurrences in self.findings.values():
            test, text = occurrences[0]
            terminalreporter.line(f"{len(occurrences)} of this kind, first seen after {test}\n{text}\n")


def pytest_configure(config):
    is_hostile = config.getoption("hostile", None) is not None
    if not is_hostile and not hasattr(config, "workerinput"):
        config.pluginmanager.register(_Summary())
