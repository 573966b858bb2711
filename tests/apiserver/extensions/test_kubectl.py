"""Custom resources through the real kubectl, and the CRD example through one ``mk8s apply``."""

import json
import os
import subprocess
import sys

import pytest
import yaml

from tests import kubectls
from tests.apiserver.conftest import ANY_STORE, Kubectl
from tests.apiserver.harness import REPOSITORY, ApiServer

pytestmark = [pytest.mark.binary("kubectl"), ANY_STORE]
CRD, BACKUP = yaml.safe_load_all((REPOSITORY / "examples" / "03-kind.yaml").read_text())
NAME = CRD["metadata"]["name"]


@pytest.mark.parametrize("kubectl", [kubectls.default()], indirect=True, ids=["newest"])
def test_kubectl_can_create_explain_use_and_delete_a_crd(kubectl: Kubectl) -> None:
    scale = {"specReplicasPath": ".spec.keep", "statusReplicasPath": ".status.kept"}
    crd = json.loads(json.dumps(CRD))
    crd["spec"]["versions"][0]["subresources"]["scale"] = scale
    assert kubectl("apply", "-f", "-", stdin=crd) == f"customresourcedefinition.apiextensions.k8s.io/{NAME} created\n"
    try:
        assert "condition met" in kubectl("wait", "--for=condition=Established", f"crd/{NAME}", "--timeout=30s")
        assert "How many copies are kept." in kubectl("explain", "backups.spec.keep")
        assert kubectl("apply", "-f", "-", stdin=BACKUP) == "backup.stable.example.com/photos created\n"
        assert kubectl("apply", "-f", "-", stdin=BACKUP) == "backup.stable.example.com/photos unchanged\n"
        assert kubectl("get", "bk").split() == ["NAME", "SOURCE", "KEEP", "PHASE", "photos", "/home/ann/photos", "7"]
        assert kubectl("scale", "backup/photos", "--replicas=3") == "backup.stable.example.com/photos scaled\n"
        assert kubectl("get", "backup", "photos", "-o", "jsonpath={.spec.keep}") == "3"
        wrong = {**BACKUP, "spec": {"source": "", "keep": "x", "sorce": "y"}}
        refused = kubectl("apply", "-f", "-", stdin=wrong, code=1)
        assert 'strict decoding error: unknown field "spec.sorce"' in refused
    finally:
        kubectl("delete", "crd", NAME)
    assert "the server could not find the requested resource" in kubectl("get", "backups", code=1)


def test_crd_and_its_custom_resource_are_created_by_one_apply(server: ApiServer) -> None:
    def mk8s(*args: str) -> str:
        command = [sys.executable, "-m", "minik8s.cli", "--kubeconfig", str(server.kubeconfig), *args]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, cwd=REPOSITORY, env=dict(os.environ))
        assert done.returncode == 0, done.stderr
        return done.stdout

    try:
        mk8s("apply", "-f", "examples/03-kind.yaml")
        assert mk8s("get", "backups").split()[-4:] == ["photos", "/home/ann/photos", "7", "<none>"]
    finally:
        mk8s("delete", "crd", NAME)
