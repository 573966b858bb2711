"""No command writes except through the writer, and none destroys more than it was asked to."""

import ast
from pathlib import Path

import pytest

from minik8s.cli import root
from tests.cli.pairs import outcomes
from tests.cli.pairs.server import Server, without_empty

CLI = Path(root.__file__).parent
WRITING_METHODS = {"create", "update", "update_status", "patch", "delete", "delete_collection"}
#: Module -> why it may write by itself.
EXEMPT = {
    "resource/writer.py": "it is the writer",
    "cmd/auth.py": "the server answers a review without storing it",
    "cmd/trace.py": "it switches tracing, which is no object",
    "util/clientconfig.py": "it logs the requests of others",
}


def writes_directly(source):
    """Return whether the code awaits a writing method of a client, or makes a request other than a GET."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Await(ast.Call(ast.Attribute(receiver, method))) if method in WRITING_METHODS:
                if ast.unparse(receiver) != "writer":
                    return True
            case ast.Call(ast.Attribute(_, "request" | "json"), [method, *_]) if ast.unparse(method) != "'GET'":
                return True
    return False


def test_only_the_writer_writes():
    folders = ("cmd", "describers", "generators", "printers", "resource", "util")
    files = [file for folder in folders for file in (CLI / folder).rglob("*.py")]
    assert {str(file.relative_to(CLI)) for file in files if writes_directly(file.read_text())} == EXEMPT.keys()


@pytest.fixture
def server():
    with outcomes.in_project():
        yield Server()


def test_forced_apply_restores_an_object_whose_replacement_is_rejected(server):
    before = server.objects["Deployment", "default", "locked"]
    outcome = outcomes.mk8s(["apply", "--force", "-f", "deployment/mixed.yaml", "-l", "tier=locked"], server)
    assert [request.split()[0] for request, *_ in outcome.writes] == ["PATCH", "DELETE", "POST", "POST"]
    assert outcome.code == 1
    assert without_empty(server.objects["Deployment", "default", "locked"]) == without_empty(before)


@pytest.mark.parametrize(
    "line",
    [
        "delete -f deployment/app --field-selector=metadata.name=web",
        "delete --raw=/apis/apps/v1/namespaces/default/deployments -l tier=web",
        "delete deployments --selector=\t",
        "apply -f deployment/web.json --prune --selector=\t",
        "apply -f deployment/web.json -o bad",
        "replace -f deployment/web.json --force --validate=bad",
        "drain web --pod-selector=(",
        "taint node web a=b:NoSchedule -l tier",
    ],
)
def test_a_doubtful_argument_is_refused_before_the_first_write(server, line):
    outcome = outcomes.mk8s(line.split(" "), server)
    assert (outcome.code, outcome.writes) == (1, [])


def test_record_stores_the_command_without_credentials(server):
    outcomes.mk8s(["scale", "deployment/web", "--replicas", "3", "--record", "--token=secret"], server)
    cause = server.objects["Deployment", "default", "web"]["metadata"]["annotations"]["kubernetes.io/change-cause"]
    assert cause == "mk8s scale deployment/web --replicas=3 --record=true --token=CLASSIFIED"


def test_delete_succeeds_if_the_kind_disappears_during_the_wait(server, monkeypatch):
    handle = server.handle
    monkeypatch.setattr(server, "handle", lambda *request: (404, b"") if server.writes else handle(*request))
    assert outcomes.mk8s(["delete", "deployment/web"], server).code == 0
