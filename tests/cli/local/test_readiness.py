"""Tests of what ``mk8s up -f`` prints about the Services that it applied."""

import io
from pathlib import Path

import pytest

from minik8s.cli.local import readiness
from minik8s.cli.resource import manifests
from minik8s.cluster.operations.lifecycle.up import Result
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

SERVICE = """
apiVersion: v1
kind: Service
metadata: {name: nobody-behind-it}
spec: {type: NodePort, selector: {app: none}, ports: [{port: 80}]}
"""


@pytest.mark.parametrize("is_piped", [False, True], ids=["file", "stdin"])
def test_up_reports_a_service_that_does_not_respond(
    cluster: Cluster, namespace: str, tmp_path: Path, capfd: pytest.CaptureFixture[str], monkeypatch, is_piped
) -> None:
    file = tmp_path / "service.yaml"
    file.write_text(SERVICE.replace("{name:", f"{{namespace: {namespace}, name:"))
    cluster.apply(file)
    home = cluster.home
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(file.read_bytes())))
    paths = ["-" if is_piped else str(file)]
    manifests.read(paths)  # as applying them does
    readiness.wait_and_show(paths, Result(home, Spec.load(home), False), Progress(), 0.2)
    out, err = capfd.readouterr()
    assert "service nobody-behind-it does not answer yet on port " in out + err
