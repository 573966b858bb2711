"""A Secret that pods, commands and tests use, rightly or wrongly, appears in nothing that the cluster reports."""

import base64
import json
import subprocess
import sys

import pytest

from tests.security.markers import MARKER, NUMBER, encoded, leaks
from tests.testing.subpytest import PYTEST, run

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

#: Nothing listens there.
REGISTRY = "localhost:1"
FAILING = """
import json, pathlib

def test_waits_in_vain(cluster):
    cluster.wait_for("secret/db", "jsonpath={.data.missing}", timeout=0, namespace=NAMESPACE)

def test_is_refused(cluster):
    cluster.apply("refused.json", namespace=NAMESPACE)

def test_is_refused_by_kubectl(cluster):
    cluster.kubectl("apply", "--namespace", NAMESPACE, "-f", "refused.json")
"""


def secret(name, kind="Opaque", **fields):
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "type": kind, **fields}


def pull_secret(name, entry):
    config = json.dumps({"auths": {REGISTRY: entry}})
    return secret(name, "kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": config})


def pod(name, container, **spec):
    container = {"name": "main", "image": "mk8s.local/host", "command": ["true"], **container}
    spec = {"restartPolicy": "Never", "containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def uses(name):
    return {"envFrom": [{"secretRef": {"name": name}}]}


SECRETS = [
    secret("db", stringData={"password": MARKER}),
    secret(
        "binary", data={"nul": encoded(f"{MARKER}\0"), "latin": base64.b64encode(MARKER.encode() + b"\xff").decode()}
    ),
    pull_secret("password", {"username": "me", "password": f"{MARKER}\n"}),
    pull_secret("malformed", {"auth": MARKER}),
]
PODS = [
    pod("succeeds", uses("db")),
    pod("fails", {**uses("db"), "command": ["false", "$(password)"]}),
    pod("no-program", {**uses("db"), "command": ["missing", "$(password)"]}),
    pod("binary", uses("binary")),
    pod("no-key", {"env": [{"name": "A", "valueFrom": {"secretKeyRef": {"name": "db", "key": "other"}}}]}),
    pod(
        "no-item",
        {"volumeMounts": [{"name": "db", "mountPath": "/db"}]},
        volumes=[{"name": "db", "secret": {"secretName": "db", "items": [{"key": "other", "path": "a"}]}}],
    ),
    pod("pulls", {"image": f"{REGISTRY}/app"}, imagePullSecrets=[{"name": "password"}, {"name": "malformed"}]),
]
REFUSED = secret("db", stringData={"password": MARKER, "port": NUMBER})


def test_no_report_of_the_cluster_holds_a_secret(cluster, namespace, tmp_path):
    def mk8s(*arguments):
        command = [sys.executable, "-m", "minik8s", *arguments, f"--namespace={namespace}"]
        done = subprocess.run(command, env=cluster.environment, capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    def traced(name, *objects):
        (tmp_path / name).write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        return mk8s("trace", "-f", str(tmp_path / name), "--timeout=3s", "-o", "json")

    def have_all_been_tried():
        warned = {event["involvedObject"]["name"] for event in cluster.list("events") if event["type"] == "Warning"}
        ended = {p["metadata"]["name"] for p in cluster.list("pods") if p["status"]["phase"] in ("Succeeded", "Failed")}
        return len(warned | ended) == len(PODS)

    places = {"trace": traced("accepted.json", *SECRETS, *PODS), "refused trace": traced("refused.json", REFUSED)}
    assert "secrets/db 201" in places["trace"]
    assert "secrets/db 422" in places["refused trace"]
    cluster.wait_until(have_all_been_tried, 120, "every pod has ended or failed to start")
    for kind in ("events", "pods"):
        places[kind] = json.dumps(cluster.list(kind))
    for obj in (*PODS, *SECRETS):
        reference = f"{obj['kind'].lower()}/{obj['metadata']['name']}"
        places[reference] = cluster.why(reference).text()
    places["describe"] = mk8s("describe", "pods,secrets")
    for node in cluster.nodes:
        places[node] = cluster.kubectl("get", "--raw", f"/api/v1/nodes/{node}/proxy/metrics")
    (tmp_path / "test_it.py").write_text(FAILING.replace("NAMESPACE", repr(namespace)))
    report = run([*PYTEST, "--mk8s-context", "mk8s-test"], tmp_path, KUBECONFIG=str(cluster.kubeconfig))
    assert "3 failed" in report.stdout, report.stdout + report.stderr
    places["pytest"] = report.stdout
    places |= {name: cluster.log_file(name).read_bytes() for name in cluster.components}
    assert leaks(places) == {}
