"""A pytest plugin that stretches the deadlines of the ``cluster`` fixture's waits by the machine's load.

Users get the timeout that they ask for. In this suite a deadline only ends a hang, as with ``tests/waiting.py``.
"""

import functools
import inspect

import pytest

from minik8s.testing import Cluster
from tests.waiting import stretched

#: A shorter deadline is meant to expire: its test checks the failure.
_SHORTEST_SECONDS = 5


def _with_stretched_timeout(method):
    signature = inspect.signature(method)

    @functools.wraps(method)
    def wrapper(*args, **kwargs):
        __tracebackhide__ = True
        call = signature.bind(*args, **kwargs)
        call.apply_defaults()
        is_real = type(call.arguments["self"]) is Cluster  # a simulated one waits in virtual time
        if is_real and call.arguments["timeout"] >= _SHORTEST_SECONDS:
            call.arguments["timeout"] = stretched(call.arguments["timeout"])
        return method(*call.args, **call.kwargs)

    return wrapper


@pytest.fixture(scope="session", autouse=True)
def _stretched_cluster_deadlines():
    with pytest.MonkeyPatch.context() as patch:
        for name in ("wait_for", "wait_until", "kubectl"):
            patch.setattr(Cluster, name, _with_stretched_timeout(getattr(Cluster, name)))
        yield
