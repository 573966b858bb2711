"""A pytest plugin that stretches the deadlines of the ``cluster`` fixture's waits by the machine's load.

Users get the timeout that they ask for. In this suite a deadline only ends a hang, as with ``tests/waiting.py``.
"""

import functools
import inspect

import pytest

from tests.waiting import stretched

#: A shorter deadline is meant to expire: its test checks the failure.
_SHORTEST_SECONDS = 5


def _with_stretched_timeout(cluster_class, method):
    signature = inspect.signature(method)

    @functools.wraps(method)
    def wrapper(*args, **kwargs):
        __tracebackhide__ = True
        call = signature.bind(*args, **kwargs)
        call.apply_defaults()
        is_real = type(call.arguments["self"]) is cluster_class  # a simulated one waits in virtual time
        if is_real and call.arguments["timeout"] >= _SHORTEST_SECONDS:
            call.arguments["timeout"] = stretched(call.arguments["timeout"])
        return method(*call.args, **call.kwargs)

    return wrapper


@functools.cache
def stretch_deadlines(cluster_class):
    """Make the waits of this class, but not those of its subclasses, stretch their timeouts."""
    for name in ("wait_for", "wait_until", "kubectl"):
        setattr(cluster_class, name, _with_stretched_timeout(cluster_class, getattr(cluster_class, name)))


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup():
    value = yield
    # By name: importing the class here would make every test depend on it, for ``--changed``.
    if type(value).__name__ == "Cluster" and hasattr(value, "wait_until") and hasattr(value, "kubectl"):
        stretch_deadlines(type(value))
    return value
