"""What a suite's own commands and clients reach at each moment of a pytest run. Production is a recording server."""

import subprocess
import sys

import pytest

from minik8s.kubeclient.config import environment
from tests.production import recording_server
from tests.testing.subpytest import PYTEST, run

#: ``note`` logs the context that a client would use at this moment, and anything else that names the developer's.
CONFTEST = """
import os, yaml

def note(moment):
    path = os.environ.get("KUBECONFIG") or os.path.expanduser("~/.kube/config")
    context = yaml.safe_load(open(path))["current-context"] if os.path.exists(path) else "no file"
    own_home = os.environ["MK8S_HOME"].endswith("/developer")
    leaks = [name for name in ("HELM_KUBEAPISERVER", "KUBERNETES_SERVICE_HOST") if name in os.environ]
    with open("moments", "a") as file:
        print(f"{moment}:", context, *leaks, *["MK8S_HOME"] * own_home, file=file)
"""

MIXED = """
import atexit, os, pytest
from conftest import note

@pytest.fixture(scope="session", autouse=True)
def first():
    note("autouse setup")
    atexit.register(note, "exit handler")
    yield
    note("autouse teardown")

@pytest.fixture(scope="session")
def installed(cluster):
    yield
    note("session teardown")

@pytest.fixture(scope="session")
def staging():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", "staging")
        yield
        note("staging teardown")

@pytest.fixture
def created(cluster):
    yield
    note("teardown after Ctrl-C")

def test_before():
    note("test without a cluster")

def test_own_cluster(staging):
    note("test that names its cluster")

def test_cluster(installed):
    note("test")

def test_simulated(simulated_cluster):
    assert os.environ["KUBECONFIG"] == str(simulated_cluster.kubeconfig)

def test_late(request):
    cluster = request.getfixturevalue("cluster")
    assert os.environ["KUBECONFIG"] == str(cluster.kubeconfig)

def test_own_cluster_again(staging):
    note("after a cluster's test")

def test_interrupted(created):
    raise KeyboardInterrupt
"""


@pytest.fixture
def project(tmp_path):
    """Yield a function that runs a suite for a developer with production in every place, and returns its moments."""
    with recording_server() as production:
        production.write_kubeconfig(tmp_path / ".kube/config")
        production.write_kubeconfig(tmp_path / "staging", "staging")
        (tmp_path / "conftest.py").write_text(CONFTEST)
        (tmp_path / "moments").touch()
        variables = {"HOME": str(tmp_path), "MK8S_HOME": str(tmp_path / "developer")}
        variables |= {"HELM_KUBEAPISERVER": production.url, "KUBERNETES_SERVICE_HOST": "127.0.0.1"}

        def run_suite(text, *flags):
            (tmp_path / "test_it.py").write_text(text)
            done = run([*PYTEST, *flags], tmp_path, **variables)
            moments = dict(line.split(": ") for line in (tmp_path / "moments").read_text().splitlines())
            return moments, done.stdout + done.stderr

        yield run_suite
        assert not production.requests


def test_no_moment_of_a_mixed_and_interrupted_run_names_the_developers_clusters(project, tmp_path):
    moments, output = project(MIXED, "--mk8s-simulate")
    assert "6 passed" in output, output
    assert moments == {
        "autouse setup": "mk8s-no-cluster",
        "test without a cluster": "mk8s-no-cluster",
        "test that names its cluster": "staging",
        "test": "mk8s-simulation",
        "after a cluster's test": "staging",
        "teardown after Ctrl-C": "mk8s-simulation",
        "session teardown": "mk8s-simulation",
        "staging teardown": "staging",
        "autouse teardown": "mk8s-no-cluster",
        "exit handler": "no file",
    }
    assert not [*(tmp_path / "developer/.temporary").iterdir()]


def test_a_late_request_and_a_failed_start_do_not_fall_back_in_a_worker(project):
    suite = """
import pytest
from conftest import note

@pytest.fixture(autouse=True)
def around():
    note("before the request")
    yield
    note("after the failure")

def test_late(request):
    request.getfixturevalue("namespace")
"""
    moments, output = project(suite, "-n1", "--mk8s-context=misspelt")
    assert "your kubeconfig has no context 'misspelt' (it has: production)" in output
    assert moments == {"before the request": "mk8s-no-cluster", "after the failure": "mk8s-no-cluster"}


def test_a_run_whose_selected_tests_take_no_cluster_is_left_as_it_was(project):
    moments, output = project(MIXED, "-k", "test_before")
    assert "1 passed" in output, output
    assert {*moments.values()} == {"production HELM_KUBEAPISERVER KUBERNETES_SERVICE_HOST MK8S_HOME"}


AT_IMPORT = """
from conftest import note
from lightkube import Client
from lightkube.resources.core_v1 import Namespace

note("import")
client = Client()

def test_it(cluster):
    assert client.get(Namespace, "default")

def test_without_the_fixture():
    note("other test")
"""


def test_a_client_that_loaded_production_at_import_stops_the_run(project):
    moments, output = project(AT_IMPORT)
    assert "Set mk8s_start_before_collection = true" in output
    assert "other test" not in moments


@pytest.mark.cluster
@pytest.mark.root
def test_the_setting_starts_the_cluster_before_the_first_import(project):
    moments, output = project(AT_IMPORT, "-o", "mk8s_start_before_collection=true")
    assert "2 passed" in output, output
    assert moments == {"import": "mk8s-test", "other test": "mk8s-test"}


@pytest.mark.parametrize("client", [pytest.param(["kubectl"], marks=pytest.mark.binary("kubectl")), []])
def test_the_refusing_kubeconfig_makes_a_client_print_what_to_do(client, tmp_path):
    (tmp_path / "kubeconfig").write_bytes(environment.refusing_kubeconfig("take `cluster`; $HOME is text"))
    command = [*(client or [sys.executable, "-m", "minik8s"]), "get", "--raw", "/version"]
    variables = environment.isolated(environment.naming(tmp_path / "kubeconfig", tmp_path))
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "take `cluster`; $HOME is text" in done.stderr
