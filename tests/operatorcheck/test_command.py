"""``mk8s operator check`` from end to end, with the operator in ``widgets.py``."""

import json
import os
import shlex
import signal
import socket
import subprocess
import sys
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

import httptools
import pytest

from minik8s.checkout import ROOT
from minik8s.cluster.processes.control import environment
from tests.operatorcheck.inputs import HERE, OPERATOR, widget
from tests.waiting import eventually

pytestmark = pytest.mark.cluster

UNFINISHED = [sys.executable, "-P", str(HERE / "unfinished.py")]
POINTS = {
    "not-crash-safe": "crash:1:create:ConfigMap:a:1",
    "repeats-blindly": "lost-reply:1:create:ConfigMap:token-*:1",
    "drops-errors": "error-503:2:patch:Widget/status:a:1",
    "trusts-its-cache": "stale:3-4:delete:Secret:a:1",
    "edge-triggered": "unseen:3:DELETED:Widget:a:1",
}


#: The first of the default steps. A step file also spares a check the edits, and their clusters.
UPDATE = {"patch": "wg/a", "with": {"spec": {"replicas": 2}}}
DELETE = {"delete": "wg/a"}
CREATE = {"apply": "sample.yaml"}
#: With this flag, a check makes all its runs on one cluster.
ONE_CLUSTER = "--host-network"


def deployment_with_webhook():
    """Return what kubebuilder's config/default has: a Deployment, and its webhook with a certificate from cert-manager."""
    place = {"name": "widgets", "namespace": "widgets-system"}
    needed = [ROOT, Path(sys.prefix), Path(sys.base_prefix), Path(httptools.__file__).parent.parent]
    folders = {each for path in needed for each in (path, path.resolve()) if not each.is_relative_to("/usr")}
    folders = sorted(str(path) for path in folders if folders.isdisjoint(path.parents))
    volumes = [{"name": f"v{number}", "hostPath": {"path": path}} for number, path in enumerate(folders)]
    mounts = [{"name": v["name"], "mountPath": v["hostPath"]["path"], "readOnly": True} for v in volumes]
    container = {
        "name": "manager",
        "image": "mk8s.local/host",
        "command": OPERATOR,
        "env": [{"name": "WEBHOOK", "value": "on"}],
        "ports": [{"name": "webhook", "containerPort": 9443}],
        "volumeMounts": [*mounts, {"name": "cert", "mountPath": "/tmp/k8s-webhook-server/serving-certs"}],
    }
    volumes.append({"name": "cert", "secret": {"secretName": "cert"}})
    labels = {"app": "widgets"}
    pod = {"serviceAccountName": "widgets", "containers": [container], "volumes": volumes}
    workload = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    service = {"selector": labels, "ports": [{"port": 443, "targetPort": "webhook"}]}
    rule = {"apiGroups": ["example.com"], "apiVersions": ["v1"], "resources": ["widgets"], "operations": ["CREATE"]}
    webhook = {"name": "a.example.com", "clientConfig": {"service": place}, "rules": [rule]}
    webhook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
    configuration = {"kind": "MutatingWebhookConfiguration", "metadata": {"name": "widgets"}, "webhooks": [webhook]}
    return [
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": place, "spec": workload},
        {"apiVersion": "v1", "kind": "Service", "metadata": place, "spec": service},
        {"apiVersion": "cert-manager.io/v1", "kind": "Certificate", "metadata": place, "spec": {"secretName": "cert"}},
        {"apiVersion": "admissionregistration.k8s.io/v1", **configuration},
    ]


class Check:
    def __init__(self, folder):
        self.folder = folder
        self.home = folder / "home"
        self.variables = {**environment(), "MK8S_HOME": str(self.home)}
        self.write("sample.yaml", widget(replicas=1))

    def write(self, name, *documents):
        (self.folder / name).write_text("\n---\n".join(map(json.dumps, documents)))

    def steps(self, *steps):
        self.write("steps.yaml", {"steps": steps})
        return "--steps=steps.yaml"

    def start(self, *arguments):
        command = [sys.executable, "-P", "-m", "minik8s", "operator", "check", f"--setup={HERE / 'widgets.yaml'}"]
        command += ["--apply=sample.yaml", "--settle=0.4s", "--json=out.json", "--junit=out.xml", *arguments]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        # A script's background job ignores SIGINT, and the child would inherit that.
        interruptible = partial(signal.signal, signal.SIGINT, signal.SIG_DFL)
        return subprocess.Popen(
            command, cwd=self.folder, env=self.variables, text=True, preexec_fn=interruptible, **pipes
        )

    def run(self, *arguments, code):
        with self.start(*arguments) as process:
            self.output = process.communicate()[0]
        assert process.returncode == code, self.output
        assert not list(self.home.glob(".temporary/*"))
        return json.loads((self.folder / "out.json").read_text()) if code != 2 else None


@pytest.fixture
def check(tmp_path):
    return Check(tmp_path)


def test_a_bug_of_each_class_is_found_and_reported_in_three_forms(check):
    only = [f"--only={point}" for point in POINTS.values()]
    steps = check.steps(UPDATE, DELETE, CREATE)
    report = check.run(steps, "--jobs=2", "--timeout=0.4s", *only, "--", *OPERATOR, *POINTS, code=1)
    found = {finding["point"]: finding["details"] for finding in report["findings"]}
    assert found == {
        POINTS["not-crash-safe"]: ['ConfigMap default/a: data.initialized is absent instead of "yes"'],
        POINTS["repeats-blindly"]: ["ConfigMap default/token-*: 2 instead of 1"],
        POINTS["drops-errors"]: ["Widget default/a: status.replicas is 1 instead of 2"],
        POINTS["trusts-its-cache"]: ["Secret default/a was deleted and created again"],
        POINTS["edge-triggered"]: ["ConfigMap widgets-system/a should not exist"],
    }
    for finding in report["findings"]:
        assert f"To repeat: {finding['repeat']}\n" in check.output
        assert shlex.split(finding["repeat"])[-10:] == [f"--only={finding['point']}", "--", *OPERATOR, *POINTS]
    failed = ElementTree.parse(check.folder / "out.xml").findall(".//failure/..")
    assert [case.get("name") for case in failed] == list(POINTS.values())


@pytest.mark.root
def test_a_deployment_is_crashed_in_its_pod(check):
    objects = deployment_with_webhook()
    objects[0]["spec"]["template"]["spec"]["containers"][0]["args"] = ["not-crash-safe"]
    check.write("deployment.yaml", *objects)
    check.write("sample.yaml", widget())
    steps = check.steps(UPDATE)
    flags = ["--setup=deployment.yaml", steps, "--timeout=1s", f"--only={POINTS['not-crash-safe']}"]
    [finding] = check.run(*flags, code=1)["findings"]
    assert "data.initialized is absent" in finding["summary"]


@pytest.mark.root  # else the copies' webhook ports need user namespaces
def test_a_command_takes_the_place_of_its_deployment_and_an_interrupt_keeps_the_findings(check):
    check.write("deployment.yaml", *deployment_with_webhook())
    check.write("sample.yaml", widget())  # the webhook sets the replicas
    with check.start("--setup=deployment.yaml", "--timeout=0.4s", "--jobs=1", "--", *OPERATOR, "leak") as process:
        output = ""
        for line in process.stdout:
            output += line
            if "found [leftover]" in line:
                process.send_signal(signal.SIGINT)
    assert process.returncode == 130, output
    report = json.loads((check.folder / "out.json").read_text())
    found = {finding["category"]: finding["details"] for finding in report["findings"]}
    assert found["leftover"] == ["ConfigMap widgets-system/a"]
    assert found["no-op-write"][0].startswith("patch ConfigMap default/a: ")
    assert report["interrupted"]
    assert {point["fault"] for point in report["points"]} == {"crash", "lost-reply", "error", "stale", "unseen"}
    assert not list(check.home.glob(".temporary/*"))


@pytest.mark.root
def test_a_command_gets_its_deployments_arguments_and_its_webhook_may_lag_behind_a_silent_watch(check):
    objects = deployment_with_webhook()
    objects[0]["spec"]["template"]["spec"]["containers"][0] |= {"command": ["/manager"], "args": ["in-cluster"]}
    check.write("deployment.yaml", *objects)
    manager = check.folder / "manager"
    manager.write_text(f'#!/bin/sh\ntest "$1" = in-cluster && exec {shlex.join(OPERATOR)} "$1" without-finalizer')
    manager.chmod(0o755)
    steps = check.steps({"delete": "widgets.v1.example.com/a"}, CREATE)
    flags = ["--setup=deployment.yaml", steps, "--only=unseen-until-next:2:DELETED:Widget:a:1"]
    [point] = check.run(*flags, "--in-cluster", "--", "./manager", code=0)["points"]
    assert point["status"] == "passed"


def test_a_clean_up_that_survives_an_expired_watch_may_not_survive_a_restart(check):
    points = [f"{fault}:3:DELETED:Widget:a:1" for fault in ("unseen", "unseen-until-restart")]
    flags = [
        check.steps(UPDATE, DELETE, CREATE),
        "--timeout=0.4s",
        *(f"--only={point}" for point in points),
    ]
    report = check.run(*flags, ONE_CLUSTER, "--", *OPERATOR, "needs-its-cache", "without-finalizer", code=1)
    assert [point["status"] for point in report["points"]] == ["passed", "failed"]
    assert report["findings"][0]["summary"] == "ConfigMap widgets-system/a should not exist"


def test_an_ignored_change_fails_the_check_and_a_refusal_that_the_operator_expects_does_not(check):
    report = check.run("--timeout=1s", "--only=undisturbed", "--", *OPERATOR, "creates-only", "probes", code=1)
    errors = [finding["identities"] for finding in report["findings"] if finding["severity"] == "error"]
    assert errors == [["ignored-change:Widget:spec.replicas"]]
    warnings = {finding["category"]: finding["details"] for finding in report["findings"]}
    assert warnings["rbac-refused"] == [f"list {kind} in the whole cluster" for kind in ("namespaces", "nodes")]


def test_a_continued_check_explores_the_rest_and_passes_with_an_accepted_finding(check):
    steps = check.steps(UPDATE)
    (check.folder / "accepted").write_text("field:ConfigMap:NAME:data.initialized")
    left = [POINTS["not-crash-safe"], "crash:2:patch:ConfigMap:a:1", "lost-reply:1:create:Secret:a:1"]
    flags = [steps, "--timeout=0.4s", "--budget=1h", "--accept=accepted", "--resume=out.json"]
    writes = ["1:create:ConfigMap:a", "1:create:ConfigMap:token-*", "1:create:ConfigMap:widgets-system/a"]
    writes += ["1:patch:ConfigMap:a", "1:patch:Widget:a", "1:patch:Widget/status:a", "2:patch:Widget/status:a"]
    passed = {f"{fault}:{write}:1" for fault in ("crash", "lost-reply", "error-500") for write in writes} - {*left}
    points = [{"id": point, "status": "passed" if point in passed else "not run"} for point in [*passed, *left]]
    check.write("out.json", {"steps": ["1. create: widget/a", "2. patch: wg/a"], "points": points})
    report = check.run(*flags, ONE_CLUSTER, "--", *OPERATOR, "not-crash-safe", code=0)
    assert [finding["point"] for finding in report["findings"] if finding["severity"] == "accepted"] == left[:1]
    statuses = {point["id"]: point["status"] for point in report["points"]}
    assert [statuses[point] for point in left] == ["failed", "passed", "passed"]
    assert f"{len(passed)} of them earlier" in report["summary"]


@pytest.mark.root
def test_the_python_client_starts_as_in_a_pod_and_a_repeated_exception_ends_the_check(check):
    [finding] = check.run("--timeout=2s", "--only=undisturbed", "--", *UNFINISHED, "raises", code=1)["findings"]
    assert (finding["category"], finding["details"]) == ("exception", ["KeyError: 'size'"])


@pytest.mark.root
def test_an_operator_that_waits_for_its_pod_is_not_judged(check):
    [finding] = check.run("--timeout=0.4s", "--only=undisturbed", "--", *UNFINISHED, "waits", code=1)["findings"]
    assert finding["identities"] == ["never-healthy:Widget"]
    assert finding["details"][0] == "Widget default/a: status.phase is Creating"
    assert "pod/a: persistentvolumeclaim/data does not exist" in finding["details"]


def test_a_patch_that_changes_nothing_is_an_error(check):
    steps = check.steps({"patch": "wg/a", "with": {"spec": {"replicas": 1}}})
    check.run(steps, ONE_CLUSTER, "--only=undisturbed", "--", *OPERATOR, code=2)
    assert "the patch of wg/a changes nothing" in check.output


@pytest.fixture
def taken_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield listener.getsockname()[1]


@pytest.mark.root
@pytest.mark.parametrize(("starts", "code"), [(1, 0), (20, 2)], ids=["once", "always"])
def test_a_run_is_repeated_if_a_webhook_chooses_a_port_that_is_in_use(check, taken_port, starts, code):
    ports = check.folder / "ports"
    ports.write_text(f"{taken_port} " * starts)
    check.variables["WEBHOOK_PORTS"] = str(ports)
    steps = check.steps(UPDATE)
    check.run(steps, "--only=crash:1:create:ConfigMap:a:1", "--", *OPERATOR, code=code)
    assert (f"needs port {taken_port} of this machine" in check.output) == bool(code)
    assert len(ports.read_text().split()) < starts


def test_a_stuck_finalizer_a_hot_loop_and_a_missing_rule_are_found(check):
    rules = [{"apiGroups": ["example.com", ""], "resources": ["widgets", "configmaps", "secrets"], "verbs": ["*"]}]
    role = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "widgets"}}
    check.write("role.yaml", {**role, "rules": rules})
    window = ["--settle=1.5s", "--timeout=1.5s"]  # long enough for a whole round of the loop, also under load
    flags = ["--setup=role.yaml", check.steps(DELETE, CREATE), *window, "--only=undisturbed"]
    report = check.run(*flags, ONE_CLUSTER, "--", *OPERATOR, "stuck", "hot-loop", code=1)
    found = {finding["category"]: finding["details"] for finding in report["findings"]}
    assert found["stuck-finalizer"] == ["Widget default/a waits for example.com/secret"]
    assert found["rbac-missing"] == ["patch widgets.example.com/status in default"]
    # On a loaded machine the loop is too slow to be called hot.
    assert "patch Widget/status default/a" in str([found.get("hot-loop"), found.get("idle-requests")])
    assert {"apiGroups": ["example.com"], "resources": ["widgets/status"], "verbs": ["patch"]} in (
        report["rbac"]["minimalRoles"][0]["rules"]
    )


def test_nothing_outlives_a_killed_check(check):
    pid = check.folder / "pid"
    pid.touch()
    with check.start("--only=undisturbed", "--", "sh", "-c", f"echo $$ >> {pid}; exec sleep 600") as process:
        eventually(pid.read_text, "the operator to start", 300)
        process.kill()
    operators = pid.read_text().split()
    eventually(lambda: not any(os.path.exists(f"/proc/{each}") for each in operators), "the operators to end")
    eventually(lambda: not list(check.home.glob(".temporary/*")), "the clusters to be removed", 300)
