"""A pytest plugin that fails a test in whose process an event handler, index function or transform has raised.

The components survive such an exception, so nothing else would notice it. :mod:`tests.cleanlogs` does the same for the
processes of a cluster. A test that provokes one requests the fixture ``handler_errors``.
"""

import logging

import pytest

from minik8s.componentbase import handlererrors
from minik8s.util.world import MACHINE

_records = []


class _Collector(logging.Handler):
    def emit(self, record):
        _records.append(record)


def pytest_configure(config):
    collector = _Collector()
    handlererrors.log.addHandler(collector)
    config.add_cleanup(lambda: handlererrors.log.removeHandler(collector))


@pytest.fixture
def handler_errors():
    """A function that returns the messages of the errors so far. They do not fail the test."""
    yield lambda: [record.getMessage() for record in _records]
    MACHINE.local(handlererrors._counter).clear()  # or later tests in this process would scrape them


@pytest.hookimpl(wrapper=True)
def pytest_runtest_teardown(item):
    """Check after the teardown, because a fixture's components run until then."""
    try:
        result = yield
    finally:
        records = _records.copy()
        _records.clear()
    if records and "handler_errors" not in item.fixturenames:
        pytest.fail(f"{len(records)} handler errors; the first:\n{logging.Formatter().format(records[0])}", False)
    return result
