"""The dashboard's sentences, score tables and source files for the steps of a trace."""

import re

import pytest

from minik8s.checkout import ROOT
from minik8s.cli.dashboard import steps
from minik8s.cli.util.errors import CliError

PODS = "/api/v1/namespaces/{:namespace}/pods"


def span(name, summary="", kind="internal", **attributes):
    return {"name": name, "summary": summary, "kind": kind, "attributes": attributes}


def test_every_span_that_a_component_opens_has_a_sentence():
    opened = re.compile(r'(?:tracehooks\.span\(|\.child\(|causes\.resume\([\w.]+, |_Milestone\()"([^"]+)"')
    packages = ("apiserver/tracing", "kubelet", "proxy", "scheduler", "minik8s/kubeclient")
    files = [file for package in packages for file in (ROOT / package).rglob("*.py")]
    names = {name for file in files for name in opened.findall(file.read_text())}

    assert {"Score", "syncPod", "Ready", "Reconcile"} < names
    assert [name for name in names if not steps.explain(span(name))] == []


@pytest.mark.parametrize(
    ("step", "words"),
    [
        (span(f"POST {PODS}", kind="server"), "create an object"),
        (span(f"POST {PODS}/{{:name}}/binding", kind="server"), "name of a node"),
        (span(f"GET {PODS}/{{:name}}/status", kind="server"), "reads"),
        (span("Reconcile", "replicaset-controller default/web"), "ReplicaSet controller"),
        (span("Reconcile", "pod status 5d41402a"), "kubelet"),
        (span("Reconcile", "greeter default/hello"), "A controller"),
        (span("Priority", "mutated"), "PriorityClass"),
        (span("Priority", "rejected"), "rejected"),
    ],
)
def test_the_sentence_is_the_most_specific_one(step, words):
    assert words in steps.explain(step)


def test_an_unknown_span_gets_no_sentence():
    assert steps.explain(span("Brew coffee")) == ""


def test_scores_are_split_by_node_and_plugin():
    listed = ["b: TaintToleration 300, ImageLocality 1.5", "a: TaintToleration 0, ImageLocality 2"]

    assert steps.scores(span("Score", node="b", scores=listed)) == [
        {"node": "b", "plugins": {"TaintToleration": 300, "ImageLocality": 1.5}, "chosen": True},
        {"node": "a", "plugins": {"TaintToleration": 0, "ImageLocality": 2}, "chosen": False},
    ]
    assert steps.scores(span("Score", node="only")) == []
    assert steps.scores(span("Score", scores=7)) == []


@pytest.mark.parametrize("path", ["scheduler/loop.py", "minik8s/kubeclient/informer.py"])
async def test_a_steps_source_is_read(path):
    assert await steps.read_source(path) == (ROOT / path).read_text()


@pytest.mark.parametrize(
    ("path", "name", "expected"),
    [
        ("scheduler/algorithm.py", "Score", 'span("Score"'),
        ("apiserver/admission/taints.py", "DefaultTolerationSeconds", "class DefaultTolerationSeconds"),
        ("apiserver/handlers/create.py", f"POST {PODS}", "async def create("),
        ("etcd_raft/raft/leader.py", "Wait for quorum", "def maybe_commit("),
        ("etcd_raft/wal.py", "WAL write and fsync", "def _write_and_sync("),
        ("minik8s/kubeclient/informer.py", "Watch event", "def _watch("),
    ],
)
async def test_a_steps_source_opens_at_its_code(path, name, expected):
    found = await steps.locate(path, name)
    assert expected in found["text"].split("\n")[found["line"] - 1]


@pytest.mark.parametrize(
    "path",
    [
        "",
        "scheduler/absent.py",
        "scheduler/../tests/conftest.py",
        str(ROOT / "scheduler/loop.py"),
        "tests/conftest.py",
        "minik8s/tests/conftest.py",
        "minik8s/addons/dashboard/page/main.js",
        pytest.param(f"cli/{'x' * 500}.py", id="long"),
    ],
)
async def test_only_our_own_modules_are_read(path):
    with pytest.raises(CliError, match="is not a source file"):
        await steps.read_source(path)
