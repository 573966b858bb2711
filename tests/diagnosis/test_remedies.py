"""Each command that ``why`` prints as a remedy mends the fault, when a shell runs it as printed."""

import os
import re
import subprocess
from collections.abc import Callable
from typing import NamedTuple

import pytest
import yaml

from minik8s.cluster.operations import faults
from tests.diagnosis.manifests import FINALIZER, mounting, obj, pod, pod_spec, says, service, workload
from tests.e2e.running import LAUNCHER

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

READY = pod_spec()
#: It is never ready, and says so at once.
UNREADY = pod_spec(readinessProbe={"exec": {"command": ["false"]}, "periodSeconds": 1})
REFUSAL = (
    'Error: User "system:serviceaccount:$NAMESPACE:default" cannot list resource "deployments" '
    'in API group "apps" in the namespace "$NAMESPACE"'
)
NAMESPACE = {"name": "NAMESPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}}
PASSWORD = {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}}
BOUND_ONCE = {
    "capacity": {"storage": "1Mi"},
    "accessModes": ["ReadWriteOnce"],
    "storageClassName": "kept",
    "hostPath": {"path": "/tmp/never-mounted"},
    "claimRef": {"namespace": "default", "name": "gone", "uid": "gone"},
}


def shell(cluster, script, **variables):
    environment = {**cluster.environment, **variables}
    environment["PATH"] = f"{LAUNCHER.parent}:{os.environ['PATH']}"
    done = subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def command_in(text, words):
    """Return the command that ends the line with these words."""
    (line,) = (line for line in text.splitlines() if words in line)
    return re.search(r": ((MK8S_HOME=\S+ )?mk8s .*)", line)[1]


def set_template(cluster, reference, spec):
    changed = cluster.get(reference)
    changed["metadata"] = {"name": changed["metadata"]["name"]}
    changed["spec"]["template"]["spec"] = spec
    cluster.apply({key: value for key, value in changed.items() if key != "status"})


def break_rollout(cluster):
    cluster.wait_for("deployment/rolled", "Available", timeout=120)
    set_template(cluster, "deployment/rolled", UNREADY)


def correct_template(cluster):
    cluster.wait_for("pod/stuck-0", "Initialized", timeout=120)
    set_template(cluster, "statefulset/stuck", READY)


def may_list_deployments(cluster):
    account = f"--as=system:serviceaccount:{cluster.namespace}:default"
    return cluster.kubectl("auth", "can-i", "list", "deployments.apps", account).strip() == "yes"


class Remedy(NamedTuple):
    """Objects with a fault, what to ask about, and words of the command. By default ``why`` says if it is mended."""

    objects: list
    reference: str
    words: str
    then: Callable = lambda cluster: None
    is_mended: Callable | None = None


REMEDIES = {
    "rollout resume": Remedy([workload("Deployment", "paused", READY, paused=True)], "deployment/paused", "resume"),
    "scale": Remedy([workload("Deployment", "idle", READY, replicas=0)], "deployment/idle", "mk8s scale"),
    "unsuspend": Remedy(
        [workload("Job", "held", pod_spec("true", {"restartPolicy": "Never"}), suspend=True)], "job/held", "mk8s patch"
    ),
    "create configmap": Remedy(
        [pod("no-map", **mounting(configMap={"name": "settings"}))], "pod/no-map", "create configmap"
    ),
    "create secret": Remedy([pod("no-secret", env=[PASSWORD])], "pod/no-secret", "create secret generic"),
    "create serviceaccount": Remedy(
        [workload("Deployment", "robot", pod_spec(spec={"serviceAccountName": "robot"}))],
        "deployment/robot",
        "create serviceaccount",
    ),
    "create role": Remedy(
        [pod("refused", f"cat <<END\n{REFUSAL}\nEND\nexit 1", {"restartPolicy": "Never"}, env=[NAMESPACE])],
        "pod/refused",
        "create role",
        is_mended=may_list_deployments,
    ),
    "rollout undo": Remedy([workload("Deployment", "rolled", READY)], "deployment/rolled", "undo", break_rollout),
    "delete pod": Remedy(
        [workload("StatefulSet", "stuck", UNREADY)], "statefulset/stuck", "mk8s delete", correct_template
    ),
    "release volume": Remedy([obj("PersistentVolume", "kept", spec=BOUND_ONCE)], "pv/kept", "mk8s patch"),
    "remove finalizers": Remedy(
        [obj("ConfigMap", "held", metadata={"finalizers": [FINALIZER]})],
        "configmap/held",
        "mk8s patch",
        lambda cluster: cluster.kubectl("delete", "configmap/held", "--wait=false"),
        lambda cluster: not cluster.kubectl("get", "configmap/held", "--ignore-not-found"),
    ),
}


@pytest.fixture
def without_volume(cluster):
    yield
    cluster.kubectl("delete", "pv/kept", "--ignore-not-found")


@pytest.mark.parametrize("name", REMEDIES)
def test_a_command_mends_an_object(cluster, namespace, name, request):
    remedy = REMEDIES[name]
    if remedy.reference == "pv/kept":
        request.getfixturevalue("without_volume")
    cluster.apply(*remedy.objects)
    remedy.then(cluster)
    shell(cluster, command_in(says(cluster, remedy.reference, remedy.words).text(), "What to do"))
    is_mended = remedy.is_mended or (lambda cluster: cluster.why(remedy.reference).healthy)
    cluster.wait_until(lambda: is_mended(cluster), 120)


def test_edit_opens_the_object_with_the_wrong_field(cluster, namespace):
    cluster.apply(pod("web", "exec python3 -m http.server 8080"), service("web", "web", 81))
    command = command_in(says(cluster, "service/web", "Set targetPort to 8080").text(), "What to do")
    shell(cluster, command, KUBE_EDITOR="sed -i s/targetPort:.81/targetPort:\\ 8080/")
    cluster.wait_until(lambda: cluster.why("service/web").healthy, 120)


def test_uncordon_opens_a_node(cluster):
    cluster.kubectl("cordon", "node-2")
    try:
        shell(cluster, command_in(cluster.why("node/node-2").text(), "it is cordoned"))
        assert not cluster.get("node/node-2")["spec"].get("unschedulable")
    finally:
        cluster.kubectl("uncordon", "node-2")


@pytest.mark.parametrize(
    ("fault", "undo", "question", "find"),
    [
        ("pause scheduler", "resume scheduler", "component/scheduler", faults.paused),
        ("partition node-2", "partition --heal node-2", "node/node-2", faults.partitioned),
    ],
    ids=["resume", "heal"],
)
def test_a_command_mends_a_cluster_in_another_home(cluster, tmp_path, fault, undo, question, find):
    shell(cluster, f"mk8s {fault} --name {cluster.home.name}")
    try:
        said = shell(cluster, f"mk8s why {question}", MK8S_HOME=str(tmp_path))
        shell(cluster, command_in(said, f"mk8s {undo.split()[0]}"), MK8S_HOME=str(tmp_path))
        assert find(cluster.home) == []
    finally:
        if find(cluster.home):
            shell(cluster, f"mk8s {undo} --name {cluster.home.name}")


@pytest.mark.parametrize("is_in_default", [False, True])
def test_a_command_selects_the_cluster_and_the_namespace_of_the_question(cluster, namespace, tmp_path, is_in_default):
    """``$KUBECONFIG`` leads to no cluster, and the context is in another namespace than the object."""
    config = yaml.safe_load(cluster.kubeconfig.read_text())
    config["contexts"][0]["context"]["namespace"] = "kube-public"
    kubeconfig = tmp_path / "my config"
    kubeconfig.write_text(yaml.safe_dump(config))
    home = "default" if is_in_default else namespace
    cluster.apply(workload("Deployment", "aimed", READY, replicas=0), namespace=home)
    elsewhere = {"KUBECONFIG": str(tmp_path / "absent"), "MK8S_HOME": str(tmp_path)}
    try:
        said = shell(cluster, f"mk8s why deployment/aimed -n {home} --kubeconfig '{kubeconfig}'", **elsewhere)
        shell(cluster, command_in(said, "If it should run"), **elsewhere)
        assert cluster.get("deployment/aimed", home)["spec"]["replicas"] == 1
    finally:
        cluster.kubectl("delete", "deployment/aimed", f"--namespace={home}")


def test_port_forward_in_the_admin_container_says_that_it_listens_there(cluster, namespace, tmp_path):
    cluster.apply(pod("web"))
    cluster.wait_for("pod/web", "Ready", timeout=120)
    command = [LAUNCHER, "port-forward", f"--kubeconfig={cluster.kubeconfig}", f"-n{namespace}", "web", ":80"]
    environment = {**cluster.environment, "MK8S_CLONE": str(tmp_path)}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as forward:
        try:
            assert b"inside the admin container" in forward.stdout.readline()
            assert forward.stdout.readline().startswith(b"Forwarding from")
        finally:
            forward.kill()
