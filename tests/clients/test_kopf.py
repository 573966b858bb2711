"""A kopf operator works unmodified: handlers, finalizers, fields, timers, events, webhooks, resuming after a restart."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.testing import Cluster
from minik8s.testing.cluster import KubectlError
from tests.apiserver.harness import Pki
from tests.e2e.running import ROOT
from tests.waiting import stretched

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root, pytest.mark.binary("kubectl")]


class Operator:
    """``kopf run`` on one namespace, its output in a file."""

    def __init__(
        self, cluster: Cluster, namespace: str, log: Path, what: str = "settings", *flags: str, name: str = ""
    ) -> None:
        self.log = log
        script = Path(__file__).parent / f"operator_of_{what}.py"
        command = [sys.executable, "-m", "kopf", "run", *(flags or ["--standalone"]), "--verbose", "-n", namespace]
        pki = Pki(log.with_suffix(".pki"))
        certificate, key = pki.issue("webhook", "webhook", server=True)
        files = {"NAME": name, "CERTIFICATE": str(certificate), "KEY": str(key), "AUTHORITY": str(pki.ca)}
        environment = {**os.environ, **files, "KUBECONFIG": str(cluster.kubeconfig), "PYTHONPATH": str(ROOT)}
        with log.open("ab") as out:
            self.process = subprocess.Popen([*command, str(script)], env=environment, stdout=out, stderr=out)

    def stop(self) -> int:
        self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(stretched(20))
        finally:
            self.process.kill()


@pytest.fixture
def operator(cluster: Cluster, namespace: str, tmp_path: Path) -> Iterator[Operator]:
    made = Operator(cluster, namespace, tmp_path / "operator.log")
    try:
        yield made
    finally:
        made.process.kill()
        made.process.wait()
        print(made.log.read_text())


def settings(replicas: str) -> dict[str, Any]:
    meta = {"name": "web", "labels": {"operator": "settings"}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": {"replicas": replicas}}


def test_an_operator_reconciles_built_in_kinds(
    cluster: Cluster, namespace: str, operator: Operator, tmp_path: Path
) -> None:
    def get(*what: str) -> Any:
        return json.loads(cluster.kubectl("get", *what, "-o", "json"))

    def said(key: str) -> Any:
        return get("configmap", "web")["metadata"]["annotations"].get(f"tests.mk8s/{key}")

    def refused() -> str:
        wrong = json.dumps(settings("many"))
        try:
            return cluster.kubectl("create", "-f", "-", "--dry-run=server", input=wrong)
        except KubectlError as error:
            return error.stderr

    refusal = 'admission webhook "checked.settings.tests.mk8s" denied the request: replicas has to be a number'
    cluster.wait_until(lambda: refusal in refused(), 30, "the operator's webhooks are asked")
    # The mutating webhook has a configuration of its own.
    dry_run = ("create", "-f", "-", "--dry-run=server", "-o", "json")
    cluster.wait_until(lambda: "admitted" in cluster.kubectl(*dry_run, input=json.dumps(settings("1"))), 30)
    cluster.kubectl("create", "-f", "-", input=json.dumps(settings("1")))
    assert said("admitted") == "yes"
    cluster.wait_until(lambda: said("made") == "web", 30, "the ConfigMap is handled")
    made = get("deployment", "web")
    assert made["metadata"]["ownerReferences"][0]["kind"] == "ConfigMap"
    cluster.wait_until(
        lambda: get("deployment", "web")["metadata"]["annotations"]["tests.mk8s/ready"] == "1", 30, "a field is told"
    )
    assert "tests.mk8s/settings" in get("configmap", "web")["metadata"]["finalizers"]
    cluster.wait_until(lambda: said("beat") == "yes", 20, "the timer ran")
    cluster.wait_until(
        lambda: "Made" in [e["reason"] for e in get("events")["items"]], 20, "the operator's event is posted"
    )

    cluster.kubectl("patch", "configmap", "web", "-p", '{"data":{"replicas":"2"}}')
    cluster.wait_until(lambda: said("changed") == "1 to 2", 20, "the change is handled")
    cluster.wait_until(lambda: get("deployment", "web")["spec"]["replicas"] == 2, 20, "the Deployment is scaled")

    assert operator.stop() == 0, "it ends when asked to"
    again = Operator(cluster, namespace, tmp_path / "again.log")
    try:
        cluster.wait_until(lambda: said("resumed") == "yes", 30, f"it resumes:\n{again.log.read_text()}")
        cluster.kubectl("delete", "configmap", "web", "--timeout=30s", timeout=60)
        assert get("configmap", "web-is-gone")
        cluster.wait_until(lambda: not get("deployments")["items"], 30, "the Deployment went with its owner")
    finally:
        again.process.kill()
        again.process.wait()


def test_higher_priority_operator_is_active_and_its_peer_takes_over(
    cluster: Cluster, namespace: str, tmp_path: Path
) -> None:
    """Two operators handle a custom resource and coordinate through a KopfPeering object."""
    cluster.apply(Path(__file__).parent / "lamps.yaml")
    cluster.apply({"apiVersion": "kopf.dev/v1", "kind": "KopfPeering", "metadata": {"name": "lamps"}})

    def light(name: str) -> str:
        cluster.apply({"apiVersion": "tests.mk8s/v1", "kind": "Lamp", "metadata": {"name": name}})
        return str(cluster.wait_for(f"lamp/{name}", lambda lamp: lamp["status"]["lit"]["by"])["status"]["lit"]["by"])

    def peers() -> int:
        return len(cluster.get("kopfpeering/lamps")["status"])

    running: dict[str, Operator] = {}
    try:
        for name, priority in (("main", 100), ("spare", 1)):
            flags = ["--peering=lamps", f"--priority={priority}"]
            running[name] = Operator(cluster, namespace, tmp_path / name, "lamps", *flags, name=name)
            cluster.wait_until(lambda: peers() == len(running), 30, f"{name} is among the peers")
        cluster.wait_until(lambda: "Pausing" in (tmp_path / "spare").read_text(), 30, "the spare one rests")
        assert light("first") == "main"
        assert running["main"].stop() == 0
        assert light("second") == "spare"
    finally:
        for operator in running.values():
            operator.process.kill()
            operator.process.wait()
            print(operator.log.read_text())
