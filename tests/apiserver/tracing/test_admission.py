"""Tracing observes admission: a traced request runs the plugins that an untraced one runs."""

import pytest

from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes, Chain, Plugin
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.tracing.admission import traced_steps
from minik8s.componentbase.tracing.spans import Span, new_trace_id


class Everything(Plugin):
    async def admit(self, attributes):
        attributes.obj["calls"].append(f"{type(self).__name__}.admit")

    async def validate(self, attributes):
        attributes.warnings.append(f"{type(self).__name__}.validate")


class PodsOnly(Everything):
    resources = frozenset({"pods"})


class Recorder:
    closed = False

    def __init__(self):
        self.names = []

    def record(self, document):
        self.names.append(document["name"])


async def calls(chain, plural):
    attributes = Attributes("CREATE", lookup("", "v1", plural), {"metadata": {}, "calls": []}, None, User("someone"))
    await chain.admit(attributes)
    await chain.validate(attributes)
    return attributes.obj["calls"] + attributes.warnings


@pytest.mark.parametrize(("plural", "plugins"), [("pods", ["PodsOnly", "Everything"]), ("secrets", ["Everything"])])
async def test_traced_request_runs_the_same_plugins(plural, plugins):
    chain = Chain([PodsOnly(), Everything()])
    expected = [f"{plugin}.{method}" for method in ("admit", "validate") for plugin in plugins]
    assert await calls(chain, plural) == expected

    chain.observe_phase = traced_steps
    recorder = Recorder()
    with Span(recorder, "request", "", __name__, trace_id=new_trace_id()):
        assert await calls(chain, plural) == expected
    assert recorder.names == [*plugins, "Mutating admission", "Validating admission", "request"]
