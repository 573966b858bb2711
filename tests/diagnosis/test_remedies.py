"""Each command that ``why`` prints as a remedy mends the fault, when a shell runs it as printed."""

import os
import re
import subprocess

import pytest
import yaml

from minik8s.cluster.operations import faults
from tests.diagnosis.commands import READY, REMEDIES
from tests.diagnosis.edits import ingress, server
from tests.diagnosis.manifests import obj, pod, says, service, workload
from tests.e2e.running import LAUNCHER

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]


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
    shell(cluster, command_in(says(cluster, remedy.reference, remedy.words).text(), remedy.words))
    is_mended = remedy.is_mended or (lambda cluster: cluster.why(remedy.reference).healthy)
    cluster.wait_until(lambda: is_mended(cluster), 120)


def test_edit_opens_the_object_with_the_wrong_field(cluster, namespace):
    cluster.apply(pod("web", "exec python3 -m http.server 8080"), service("web", "web", 81))
    command = command_in(says(cluster, "service/web", "Set targetPort to 8080").text(), "What to do")
    shell(cluster, command, KUBE_EDITOR="sed -i s/targetPort:.81/targetPort:\\ 8080/")
    cluster.wait_until(lambda: cluster.why("service/web").healthy, 120)


def test_a_new_secret_mends_a_certificate(cluster, namespace):
    invalid = obj("Secret", "tls", type="kubernetes.io/tls", stringData={"tls.crt": "none", "tls.key": "none"})
    cluster.apply(invalid, *server(), ingress("valid", tls=[{"hosts": ["valid.example"], "secretName": "tls"}]))
    command = command_in(says(cluster, "ingress/web", "create secret tls").text(), "create secret tls")
    files = cluster.certificate("valid.example")
    shell(
        cluster,
        command.replace("NAME", "valid").replace("FILE", str(files.certificate), 1).replace("FILE", str(files.key)),
    )
    cluster.apply(ingress("valid", tls=[{"hosts": ["valid.example"], "secretName": "valid"}]))
    says(cluster, "ingress/web", "Nothing is wrong")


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
