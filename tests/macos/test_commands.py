"""What runs no containers works under the imitation of macOS, and what does is refused in one sentence."""

import json
import os
import re
import signal
import subprocess

import httpx
import pytest

from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.kubelet.cri.shim import syscalls
from minik8s.util.host import system
from minik8s.util.host.system import NO_CONTAINERS
from tests.conftest import REPOSITORY
from tests.macos import command, environment
from tests.waiting import eventually

CONTAINER = {"name": "main", "image": "example.com/operator"}
DEPLOYMENT = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "my-operator"},
    "spec": {
        "selector": {"matchLabels": {"app": "a"}},
        "template": {"metadata": {"labels": {"app": "a"}}, "spec": {"containers": [CONTAINER]}},
    },
}


class Mac:
    """Runs Python under the imitation, with a MK8S_HOME too deep for a socket's path."""

    def __init__(self, folder):
        self.folder = folder
        self.home = folder / ("deep" * 25)
        self.variables = environment(MK8S_HOME=self.home, KUBECONFIG=self.home / "default/kubeconfig")
        self.variables["DOCKER_HOST"] = f"unix://{folder}/no-engine"

    def python(self, *arguments, code=0, cwd=None):
        done = subprocess.run(
            command(*arguments), env=self.variables, cwd=cwd or self.folder, capture_output=True, text=True
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def mk8s(self, *arguments, code=0):
        return self.python("-m", "minik8s", *arguments, code=code)

    def pytest(self, *arguments, **options):
        return self.python("-m", "pytest", "-q", "-pno:cacheprovider", "-pno:schemathesis", *arguments, **options)


@pytest.fixture
def own_network():
    """Run the test in a network namespace: an imitated Mac and the other workers do not see each other's port claims."""
    machine = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
    syscalls.unshare(syscalls.CLONE_NEWNET)
    try:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        yield
    finally:
        syscalls.setns(machine, syscalls.CLONE_NEWNET)
        os.close(machine)


@pytest.fixture
def mac(tmp_path):
    made = Mac(tmp_path)
    yield made
    if (made.home / "default").exists():
        made.mk8s("down", "--purge")


@pytest.mark.parametrize(
    "arguments",
    [
        "up",
        "up --nodes 1 --hollow-nodes 1",
        "up --nodes 0 --runtime docker",
        "envtest --node",
        "doctor --runtime docker",
    ],
)
def test_real_pods_are_refused_in_one_sentence(mac, arguments):
    assert re.fullmatch(rf"error: (--node: )?{re.escape(NO_CONTAINERS)}\n", mac.mk8s(*arguments.split(), code=1))
    assert not (mac.home / "default").exists()


def test_doctor_says_what_works(mac):
    output = mac.mk8s("doctor")
    assert NO_CONTAINERS in output
    assert "mk8s up --hollow-nodes 1 will start a cluster here, but:" in output


@pytest.mark.long
@pytest.mark.root
@pytest.mark.usefixtures("own_network")
def test_a_cluster_of_hollow_nodes_survives_crashes_and_serves_the_dashboard(mac):
    def running(name):
        record = pidfile.load(Home("default", mac.home).run / f"{name}.pid")
        return record.pid if record and record.alive else None

    mac.mk8s("up", "--hollow-nodes", "2")
    guard = running("guard")
    os.kill(running("supervisor"), signal.SIGKILL)
    eventually(lambda: running("supervisor") == guard and running("guard") not in (None, guard), "a takeover", 120)
    first = running("scheduler")
    mac.mk8s("kill", "scheduler")
    eventually(lambda: running("scheduler") not in (None, first), "the scheduler is restarted", 120)
    (mac.folder / "app.json").write_text(json.dumps(DEPLOYMENT))
    mac.mk8s("apply", "-f", "app.json")
    mac.mk8s("rollout", "status", "deployment/my-operator")
    assert "process_resident_memory_bytes" in mac.mk8s("get", "--raw", "/metrics")

    serve = command("-m", "minik8s", "dashboard", "--kubeconfig", mac.variables["KUBECONFIG"], "--open=false")
    with subprocess.Popen(serve, env=mac.variables, stdout=subprocess.PIPE, text=True) as dashboard:
        try:
            url = next(line for line in dashboard.stdout if "http://" in line).strip().rstrip("/")
            assert "<title>" in httpx.get(f"{url}/", trust_env=False, timeout=60).raise_for_status().text
        finally:
            dashboard.terminate()
    pids = [running(name) for name in Home("default", mac.home).processes_recorded()]
    mac.mk8s("down")
    eventually(lambda: not any(map(system.start_time, pids)), "every process has exited")


@pytest.mark.long
@pytest.mark.root
@pytest.mark.usefixtures("own_network")
def test_the_readmes_pytest_example_gets_a_hollow_node_only_by_choice(mac):
    example = re.search(r"```python\n(.*?)```", (REPOSITORY / "README.md").read_text(), re.DOTALL)[1]
    (mac.folder / "test_example.py").write_text(example)
    (mac.folder / "deploy").mkdir()
    (mac.folder / "deploy/operator.json").write_text(json.dumps(DEPLOYMENT))
    assert "--mk8s-provider=compose" in mac.pytest("-pno:asyncio", code=1)
    mac.variables["MK8S_ALLOW_UNSUPPORTED"] = "1"
    output = mac.pytest("-pno:asyncio", "-Werror::pytest.PytestWarning")
    assert "1 passed" in output
    assert "the nodes were hollow" in output


@pytest.mark.long
@pytest.mark.root
@pytest.mark.usefixtures("own_network")
def test_envtest_serves_a_suite_with_and_without_controllers(mac):
    selection = ["tests/cli/test_envtest.py", "-k", "takes_envtests_flags or with_controllers", "--all", "-n0"]
    assert "2 passed" in mac.pytest(*selection, f"--basetemp={mac.folder}/suite", cwd=REPOSITORY)


@pytest.mark.long
@pytest.mark.root
@pytest.mark.usefixtures("own_network")
def test_operator_check_runs_an_operator_through_a_crash(mac):
    sample = {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}, "spec": {"replicas": 1}}
    (mac.folder / "sample.json").write_text(json.dumps(sample))
    widgets = REPOSITORY / "tests/operatorcheck/widgets"
    output = mac.mk8s(
        "operator", "check", f"--setup={widgets}.yaml", "--apply=sample.json", "--json=out.json", "--settle=0.4s",
        "--only=crash:1:create:ConfigMap:a:1", "--", *command("-P", f"{widgets}.py"),
    )  # fmt: skip
    assert "one copy of the operator runs at a time" in output
    [point] = json.loads((mac.folder / "out.json").read_text())["points"]
    assert point["status"] == "passed"


@pytest.mark.long
def test_seeds_are_simulated_in_spawned_workers(mac):
    scenario = REPOSITORY / "examples/10-simulation.yaml"
    assert "2 of 2 seeds run, 0 broke a guarantee" in mac.mk8s("scenario", "simulate", scenario, "--seeds", "2")
