"""Tests of the plugin in an external project: failure reports, ``--mk8s-context``, and the example operator."""

import shutil
import sys
from importlib import import_module
from pathlib import Path

import pytest

from minik8s.testing import Cluster
from tests.conftest import REPOSITORY
from tests.testing.subpytest import PYTEST, run

pytestmark = [pytest.mark.cluster, pytest.mark.root]


FAILING = """
import os

POD = '''
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  restartPolicy: Never
  containers: [{name: main, image: mk8s.local/host, command: [sh, -c, "echo cannot find my config; exit 3"]}]
'''

def test_it_works(cluster, namespace):
    cluster.apply(POD)
    cluster.wait_for("pod/web", lambda found: found["status"]["phase"] == "Failed")
    cluster.wait_until(lambda: "Started" in [event["reason"] for event in cluster.list("events")])
    assert "error" in cluster.logs("pod/web")

def test_no_pod_is_left_of_others(cluster, namespace):
    assert cluster.list("pods") == []
    assert os.environ["KUBECONFIG"] == str(cluster.kubeconfig) != os.environ["MINE"]

def test_others_do_not_find_the_developers_cluster():
    assert "mk8s-no-cluster" in open(os.environ["KUBECONFIG"]).read()
"""

THEIRS = """
import pytest

def pytest_addoption(parser):
    parser.addoption("--cluster")

@pytest.fixture
def cluster(request):
    return request.config.getoption("--cluster")
"""


def test_a_failure_shows_events_and_logs_on_any_cluster(cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "test_it.py").write_text(FAILING)
    mine = str(cluster.kubeconfig)
    done = run([*PYTEST, "--mk8s-context", "mk8s-test"], tmp_path, KUBECONFIG=mine, MINE=mine)
    assert "1 failed, 2 passed" in done.stdout, done.stdout + done.stderr
    assert "Container created" in done.stdout
    assert "--- pod/web has failed." in done.stdout
    assert "| cannot find my config\n" in done.stdout
    assert "concurrent/futures" not in done.stdout
    done = run([*PYTEST, "--mk8s-context", "nowhere"], tmp_path, KUBECONFIG=mine)
    assert "your kubeconfig has no context 'nowhere' (it has: mk8s-test)" in done.stdout


def test_plugin_does_not_interfere_with_a_projects_own_cluster_fixture(tmp_path: Path) -> None:
    """The project's own option, fixture and marker take precedence, and no cluster code is imported."""
    (tmp_path / "conftest.py").write_text(THEIRS)
    (tmp_path / "test_it.py").write_text(
        "import sys, pytest\n"
        "@pytest.mark.cluster(size=3)\n"
        "def test_it(cluster):\n"
        "    assert cluster == 'theirs'\n"
        "    ours = {name for name in sys.modules if name.startswith('minik8s.')}\n"
        "    ours -= {'minik8s.pytestversion', 'minik8s.simulation', 'minik8s.simulation.plugin'}\n"
        "    ours -= {'minik8s.testing.clients', 'minik8s.testing.timeouts'}\n"
        "    assert ours == {'minik8s.testing', 'minik8s.testing.plugin'}\n"
    )
    done = run([*PYTEST, "--cluster", "theirs"], tmp_path)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


@pytest.mark.binary("unshare")
@pytest.mark.parametrize(
    ("prefix", "flags"),
    [
        pytest.param([], ["-n", "2"], id="xdist", marks=pytest.mark.matrix),
        pytest.param(["unshare", "--user", "--map-user=1000", "--map-group=1000"], [], id="not-root"),
    ],
)
def test_the_sample_project_passes_outside_this_repository(prefix: list[str], flags: list[str], tmp_path: Path) -> None:
    project = tmp_path / "project"
    shutil.copytree(REPOSITORY / "examples" / "operator", project, ignore=shutil.ignore_patterns("__pycache__"))
    variables = {"MK8S_HOME": str(tmp_path / "home"), "MK8S_TIMEOUT_SCALE": "4", "LOGNAME": "tester"}  # kopf needs one
    done = run([*prefix, *PYTEST, *flags], project, **variables)
    assert "10 passed" in done.stdout, done.stdout + done.stderr
    assert [*(tmp_path / "home" / ".temporary").iterdir()] == []


def test_pytest_does_not_compile_our_library_again():
    assert "@pytest_ar" in globals(), "this marks a rewritten module"
    import_module("minik8s.testing.cluster")
    ours = {name: module for name, module in sys.modules.items() if name.startswith("minik8s.")}
    rewritten = [name for name, module in ours.items() if "@pytest_ar" in vars(module)]
    assert len(rewritten) < 10 < len(ours), "only the plugins and their packages come before our finder"
