"""A user's first hour, driven by an unmodified kubectl."""

import json
import re
import shlex

import pytest

from tests import kubectls
from tests.behaviour.pods import http_get
from tests.e2e.running import deployment, eventually, node_port_service, run

REQUESTS = 40
CLIENT = f"for _ in $(seq {REQUESTS}); do {shlex.join(http_get('$WEB_SERVICE_HOST', seconds=60))}; done"


class Session:
    """Runs one version of kubectl in the test's namespace."""

    def __init__(self, cluster, program, image):
        self.cluster = cluster
        self.program = program
        self.image = image

    def kubectl(self, command, *objects):
        manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        done = run(self.cluster, self.program, *command.split(), input=manifest)
        assert done.returncode == 0, f"kubectl {command}: {done.stderr}"
        return done.stdout

    def settled_pods(self, count):
        """Wait until the Deployment has exactly so many pods, all ready and in the Service's endpoints."""

        def settled():
            pods = self.cluster.list("pods", "app=web")
            slices = self.cluster.list("endpointslices", "kubernetes.io/service-name=web")
            ready = [e["targetRef"]["name"] for s in slices for e in s["endpoints"] or () if e["conditions"]["ready"]]
            named = {pod["metadata"]["name"]: pod for pod in pods}
            return len(ready) == count and set(ready) == set(named) and named

        return eventually(settled, f"{count} ready pods")

    def run_to_end(self, name, script, phase, **container):
        container |= {"name": "main", "image": self.image, "imagePullPolicy": "IfNotPresent"}
        spec = {"restartPolicy": "Never", "containers": [{**container, "command": ["/bin/sh", "-c", script]}]}
        self.kubectl("create -f -", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
        eventually(lambda: self.cluster.get(f"pod/{name}")["status"]["phase"] == phase, f"pod {name} is {phase}", 120)
        return self.kubectl(f"logs {name}").split()


def deploy_and_call(session):
    manifests = deployment("web", 3, session.image), node_port_service("web")
    session.kubectl("apply -f -", *manifests)
    session.kubectl("rollout status deployment/web")
    pods = session.settled_pods(3)
    assert len({pod["status"]["podIP"] for pod in pods.values()}) == 3
    assert session.kubectl("apply -f -", *manifests).count("unchanged") == 2
    answers = session.run_to_end("client", CLIENT, "Succeeded")
    assert len(answers) == REQUESTS
    assert len(set(answers)) > 1
    assert set(answers) <= set(pods)


def pass_configuration(session):
    session.kubectl("create configmap settings --from-literal=COLOUR=teal")
    source = [{"configMapRef": {"name": "settings"}}]
    assert session.run_to_end("failing", "echo $COLOUR; exit 3", "Failed", envFrom=source) == ["teal"]
    assert session.kubectl("get pod failing -o jsonpath={..terminated.exitCode}") == "3"


def scale_and_heal(session):
    for replicas in (5, 2):
        session.kubectl(f"scale deployment/web --replicas={replicas}")
        victim = next(iter(session.settled_pods(replicas)))
    session.kubectl(f"delete pod {victim}")
    assert victim not in session.settled_pods(2)


def update_and_roll_back(session):
    for command, expected in (("set env deployment/web VERSION=2", 2), ("rollout undo deployment/web", 0)):
        session.kubectl(command)
        session.kubectl("rollout status deployment/web")
        assert sum("env" in pod["spec"]["containers"][0] for pod in session.settled_pods(2).values()) == expected
    assert session.kubectl("rollout history deployment/web").split()[-4::2] == ["2", "3"]


def inspect(session):
    assert session.kubectl("get deployment web --no-headers").split()[:2] == ["web", "2/2"]
    assert {"READY", "RESTARTS", "IP", "NODE"} <= set(session.kubectl("get pods -o wide").split())
    pod = next(iter(session.settled_pods(2)))
    # As upstream, a binding whose response is lost under injected faults leaves no Scheduled event.
    events = r"(?s)(?=.* Started ).*( Scheduled |binding rejected: Timeout)"
    eventually(lambda: re.match(events, session.kubectl(f"describe pod {pod}")), "its events")


@pytest.mark.parametrize("kubectl", kubectls.binaries("1.27"))
def test_basic_kubectl_workflow(cluster, namespace, kubectl):
    session = Session(cluster, kubectl, "mk8s.local/host")
    for step in (deploy_and_call, pass_configuration, scale_and_heal, update_and_roll_back, inspect):
        step(session)
    session.kubectl("delete all --all")
    eventually(lambda: session.kubectl("get all -o name") == "", "everything is gone")
