"""Bad input never causes a 500 or a crash, and the CLI reports it in one line."""

import json
import ssl
import subprocess
from typing import Any

import httpx
import pytest

from minik8s.testing import Cluster
from minik8s.testing.cluster import KubectlError
from tests.e2e.running import LAUNCHER, deployment

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
JSON = "application/json"


def changed(**spec: Any) -> bytes:
    made = deployment("bad")
    made["spec"].update(spec)
    return json.dumps(made).encode()


CASES: list[tuple[str, str, str, bytes | None, str, set[int], str]] = [
    ("broken JSON", "POST", DEPLOYMENTS, b'{"kind": ', JSON, {400}, ""),
    ("broken YAML", "POST", DEPLOYMENTS, b"kind: [", "application/yaml", {400}, ""),
    ("not an object", "POST", DEPLOYMENTS, b"[1, 2]", JSON, {400}, ""),
    (
        "unknown kind",
        "POST",
        DEPLOYMENTS,
        b'{"apiVersion": "apps/v1", "kind": "Deploymint"}',
        JSON,
        {400},
        "Deploymint",
    ),
    ("wrong type", "POST", DEPLOYMENTS, changed(replicas="three"), JSON, {400, 422}, "replicas"),
    (
        "unknown field",
        "POST",
        DEPLOYMENTS + "?fieldValidation=Strict",
        changed(replica=3),
        JSON,
        {400, 422},
        "spec.replica",
    ),
    ("rule broken", "POST", DEPLOYMENTS, changed(replicas=-1), JSON, {422}, "spec.replicas"),
    ("body of another format", "POST", DEPLOYMENTS, b"x", "text/plain", {415}, ""),
    ("method that is not there", "PUT", DEPLOYMENTS, b"{}", JSON, {405}, ""),
    (
        "broken patch",
        "PATCH",
        "/api/v1/namespaces/default",
        b'[{"op": "jump"}]',
        "application/json-patch+json",
        {400, 422},
        "",
    ),
    ("patch of unknown kind", "PATCH", "/api/v1/namespaces/default", b"{}", "application/nonsense", {415}, ""),
    ("bad selector", "GET", "/api/v1/pods?labelSelector=a%20b%20c", None, JSON, {400}, ""),
    ("bad resourceVersion", "GET", "/api/v1/pods?resourceVersion=x", None, JSON, {400}, ""),
    ("bad limit", "GET", "/api/v1/pods?limit=x", None, JSON, {400}, ""),
    ("deep nesting", "POST", DEPLOYMENTS, b'{"a":' * 5000 + b"1" + b"}" * 5000, JSON, {400}, ""),
    ("not UTF-8", "POST", DEPLOYMENTS, b'{"kind": "\xff\xfe"}', JSON, {400}, ""),
]


@pytest.mark.parametrize(
    ("method", "path", "body", "content_type", "codes", "mentions"), [c[1:] for c in CASES], ids=[c[0] for c in CASES]
)
def test_api_server_rejects_bad_input_with_a_4xx_status(
    cluster: Cluster,
    httpx_client: httpx.Client,
    method: str,
    path: str,
    body: bytes | None,
    content_type: str,
    codes: set[int],
    mentions: str,
) -> None:
    pid = cluster.kill("apiserver-0", 0)
    answer = httpx_client.request(method, path, content=body, headers={"Content-Type": content_type})
    status = answer.json()
    assert answer.status_code in codes, status
    assert (status["kind"], status["status"], status["code"]) == ("Status", "Failure", answer.status_code)
    assert mentions in json.dumps(status)
    assert cluster.kill("apiserver-0", 0) == pid, "it lives"


@pytest.mark.parametrize(
    ("path", "told"),
    [
        ("/apis/nope.example/v1/things", "404 page not found"),
        ("/nowhere", "404 page not found"),
        ("/api/v1/namespaces/default/nothings", "NotFound"),
    ],
)
def test_unknown_path_is_404(cluster: Cluster, httpx_client: httpx.Client, path: str, told: str) -> None:
    """As upstream: a Status below a group that it knows, plain text anywhere else."""
    answer = httpx_client.get(path)
    assert answer.status_code == 404
    said = answer.json() if answer.headers["Content-Type"] == JSON else {"text": answer.text.strip()}
    assert told in (*said, *map(str, said.values()))
    with pytest.raises(KubectlError) as refused:
        cluster.kubectl("get", "--raw", path)
    assert refused.value.stderr == "Error from server (NotFound): the server could not find the requested resource\n"


def test_a_request_without_credentials_returns_401(cluster: Cluster) -> None:
    trusting = ssl.create_default_context(cafile=cluster.home.pki / "ca.crt")
    for path in ("/api/v1/pods", "/apis", DEPLOYMENTS):
        answer = httpx.get(cluster.url + path, verify=trusting, trust_env=False, timeout=60)
        assert (answer.status_code, answer.json()["reason"]) == (401, "Unauthorized"), path


@pytest.mark.parametrize(
    ("arguments", "stdin"),
    [
        (("get", "nothings"), ""),
        (("get", "pod", "absent"), ""),
        (("get", "pods", "-o", "nonsense"), ""),
        (("apply", "-f", "/does/not/exist.yaml"), ""),
        (("apply", "-f", "-"), "kind: ["),
        (("apply", "-f", "-"), "apiVersion: v1\nkind: Nothing\nmetadata: {name: x}\n"),
        (("apply", "-f", "-"), "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: Not_A_Name}\n"),
        (("scale", "deployment/absent", "--replicas=2"), ""),
        (("rollout", "status", "deployment/absent"), ""),
        (("nonsense",), ""),
        (("get", "--nonsense", "pods"), ""),
        (("up", "--nodes", "many"), ""),
        (("up", "--name", "Not/A/Name"), ""),
        (("up", "-f", "/does/not/exist.yaml"), ""),
    ],
    ids=lambda value: " ".join(value) if isinstance(value, tuple) else None,
)
def test_cli_prints_one_error_line_and_exits_with_1(cluster: Cluster, arguments: tuple[str, ...], stdin: str) -> None:
    done = subprocess.run(
        [str(LAUNCHER), *arguments],
        input=stdin,
        env=cluster.environment,
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 1, done.stdout + done.stderr
    errors = [line for line in done.stderr.splitlines() if line.startswith(("error:", "Error from server", "The "))]
    assert len(errors) == 1, done.stderr
    assert "Traceback" not in done.stderr
