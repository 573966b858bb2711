"""Clusters of several machines: each is a network namespace with an address on one network, and a home of its own."""

import asyncio
import datetime
import json
import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.cluster.machines import joinedcerts
from tests.cluster.machines.lan import Lan
from tests.e2e.machines import NODE, OnLan, api_and_store, assert_opens_only, join_command, kill, pod_on
from tests.e2e.running import eventually, node_port_service
from tests.security.wires import inside

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl", "nsenter")]


@pytest.fixture(scope="module")
def lan() -> Iterator[Lan]:
    with Lan("first", "second", "stranger", beyond="far") as lan:
        yield lan


@pytest.fixture(scope="module")
def first(lan: Lan, tmp_path_factory: pytest.TempPathFactory) -> Iterator[OnLan]:
    made = OnLan(lan, "first", tmp_path_factory.mktemp("first"))
    try:
        made.up("--listen", made.address)
        yield made
    finally:
        made.down("--purge")


@pytest.fixture
def second(lan: Lan, tmp_path: Path) -> Iterator[OnLan]:
    """Yield a second host that has not joined yet."""
    made = OnLan(lan, "second", tmp_path)
    try:
        yield made
    finally:
        made.down("--purge")


def assert_settings_reach_the_worker_unseen(first: OnLan, worker: OnLan) -> None:
    config = first.parent / "cluster.yaml"
    flags = {"read-only-port": 0, "manifest-url-header": "Authorization:private"}
    config.write_text(json.dumps({"listen": [first.address], "flags": {"kubelet": flags}}))
    assert "far has adopted the settings" in first.up("--config", str(config)).stdout
    assert "--manifest-url-header=Authorization:private" in worker.record("kubelet-far").command
    assert "Authorization:private" not in first.kubectl("get", "configmaps", "-A", "-o", "json")


def test_joined_hosts_pods_reach_all_others_and_the_host_can_leave(lan: Lan, first: OnLan, second: OnLan) -> None:
    before = second.traces()
    said = second.mk8s(*join_command(first), "--name", second.name, "--node-name", "far").stdout
    assert "node far is Ready" in said
    second.assert_healthy()
    assert not second.status()["without"], "it has root, and so all that pods may need"
    assert not list(second.parent.glob("**/ca.key")), "the authority's key stays where it is"
    assert_opens_only(first, api_and_store(first, "etcd-0" if first.spec.role.store_address else ""))
    assert_opens_only(second, NODE)
    proof = first.mk8s("doctor").stdout
    assert "ok       Service: it answers across far, node-1" in proof
    assert "ok       NetworkPolicy: " in proof
    assert "run mk8s doctor on a control plane" in second.mk8s("doctor").stdout

    services = [node_port_service(name) for name in ("here", "there")]
    first.apply(pod_on("node-1", "here"), pod_on("far", "there"), *services)
    for name in ("here", "there"):
        first.kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s", timeout=90)
    pods = {pod["metadata"]["labels"]["app"]: pod for pod in first.get("pods")["items"]}
    for caller, called in (("here", "there"), ("there", "here")):
        command = ("exec", f"deployment/{caller}", "--", "curl", "--silent", "--max-time", "3", f"http://{called}")
        answer = eventually(lambda command=command: first.kubectl(*command).strip(), f"{caller} hears {called}", 20)
        assert answer == pods[called]["metadata"]["name"]

    [port] = (
        s["spec"]["ports"][0]["nodePort"] for s in first.get("services")["items"] if s["metadata"]["name"] == "here"
    )
    stranger = OnLan(lan, "stranger", second.parent)
    assert stranger.reaches(second.address, port), "a NodePort of the second machine leads to a pod on the first"
    for name, machine in (("here", first), ("there", second)):
        address = pods[name]["status"]["podIP"]
        stranger.run("ip", "route", "replace", address, "via", machine.address)
        assert machine.reaches(address, 8080)
        assert not stranger.reaches(address, 8080, seconds=2), "who sets a route does not get in"

    assert_settings_reach_the_worker_unseen(first, second)

    assert "its data are kept" in second.down().stdout
    assert not first.get("node", pods["there"]["spec"]["nodeName"])["spec"].get("unschedulable"), "down only stops"
    assert "cannot leave" in first.mk8s("down", "--leave", "--name", first.name, check=False).stderr
    second.up()
    assert "leaves" not in second.down("--leave").stderr
    eventually(
        lambda: [n["metadata"]["name"] for n in first.get("nodes")["items"]] == ["node-1"], "the Node is gone", 10
    )
    assert second.traces() == before
    assert not second.home.path.exists()
    first.kubectl("delete", "deployment/here", "deployment/there", "service/here", "service/there")


def test_a_machine_behind_a_router_is_reached_in_a_tunnel(lan: Lan, first: OnLan, tmp_path: Path) -> None:
    far = OnLan(lan, "far", tmp_path)
    before = far.traces()
    try:
        far.mk8s(*join_command(first), "--name", far.name, "--node-name", "far")
        first.apply(
            pod_on("node-1", "here"), pod_on("far", "there"), node_port_service("here"), node_port_service("there")
        )
        for name in ("here", "there"):
            first.kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s", timeout=90)
        # Larger than one packet, so both ends need path MTU discovery.
        first.kubectl("exec", "deployment/here", "--", "sh", "-c", "head -c 300000 /dev/zero >/tmp/www/large")
        first.kubectl("exec", "deployment/there", "--", "sh", "-c", "head -c 300000 /dev/zero >/tmp/www/large")
        for caller, called in (("here", "there"), ("there", "here")):
            command = f"curl --silent --max-time 5 http://{called}/large | wc -c"
            asked = ("exec", f"deployment/{caller}", "--", "sh", "-c", command)
            eventually(lambda asked=asked: first.kubectl(*asked).strip() == "300000", f"{caller} hears {called}", 30)
        address = next(p["status"]["podIP"] for p in first.get("pods")["items"] if p["spec"]["nodeName"] == "far")
        assert first.reaches(address, 8080)
    finally:
        far.down("--leave")
    assert far.traces() == before
    first.kubectl("delete", "deployment/here", "deployment/there", "service/here", "service/there")


def certificates(machine: OnLan) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in machine.home.pki.glob("*.crt") if file.name != "ca.crt"}


def test_joined_host_renews_certificates_resumes_after_a_crash_and_can_be_removed(
    lan: Lan, first: OnLan, second: OnLan
) -> None:
    second.mk8s(*join_command(first), "--name", second.name, "--node-name", "far")
    before, now = certificates(second), datetime.datetime.now(datetime.UTC)
    with inside(lan.namespace("second")):
        assert not asyncio.run(joinedcerts.renew(second.spec, second.home, now + datetime.timedelta(days=200)))
        assert certificates(second) == before
        assert asyncio.run(joinedcerts.renew(second.spec, second.home, now + datetime.timedelta(days=300)))
    after = certificates(second)
    assert len(after) == 3
    assert all(after[name] != before[name] for name in before)
    eventually(second.healthy, "kubelet and proxy work with their new certificates")
    with inside(lan.namespace("second")):
        shown = ssl.get_server_certificate((second.address, 10250))
    assert shown.strip().encode() == after["kubelet-far-server.crt"].strip()

    kill(second)
    assert second.up("--nodes", "2", check=False).stderr.startswith(
        "error: this machine is a node of a cluster on another"
    )
    assert "node far is Ready" in second.up().stdout
    second.mk8s("pause", "kubelet-far", "--name", second.name)
    assert "resumed kubelet-far" in second.up().stdout
    second.assert_healthy()

    running = first.mk8s("node", "remove", "far", "--name", first.name, check=False)
    assert running.stderr.startswith("error: far is on another machine and still running")
    kill(second)
    # what the node controller would set after 40 s
    status = {"status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
    first.kubectl("patch", "node", "far", "--subresource=status", f"--patch={json.dumps(status)}")
    assert "node/far removed" in first.mk8s("node", "remove", "far", "--name", first.name).stdout
    assert [node["metadata"]["name"] for node in first.get("nodes")["items"]] == ["node-1"]


def test_bootstrap_token_grants_only_certificate_requests(lan: Lan, first: OnLan, tmp_path: Path) -> None:
    _, server, _, token, *_ = join_command(first)
    stranger = OnLan(lan, "stranger", tmp_path)

    def code(path: str, *headers: str) -> str:
        shown = ("curl", "--silent", "--insecure", "--output", "/dev/null", "--write-out", "%{http_code}")
        return stranger.run(*shown, *headers, f"{server}{path}").stdout

    info, bearer = "/api/v1/namespaces/kube-public/configmaps/cluster-info", ("-H", f"Authorization: Bearer {token}")
    requests = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
    assert [code(path) for path in (info, info.rpartition("/")[0], requests)] == ["200", "401", "401"]
    assert code(requests, *bearer) == "200"
    for path in ("nodes", "pods", "secrets", "namespaces/kube-system/configmaps/minik8s-network"):
        assert code(f"/api/v1/{path}", *bearer) == "403", path
    assert first.mk8s("token", "delete", token, "--name", first.name).returncode == 0
    eventually(lambda: code(requests, *bearer) == "401", "a token that was taken back opens nothing", 10)


def test_join_rejects_a_wrong_ca_hash_or_token(first: OnLan, second: OnLan) -> None:
    join, server, _, token, _, pin = join_command(first)
    another = pin[:-4] + ("0000" if pin[-4:] != "0000" else "1111")
    for given, hashed, complaint in (
        (token, another, "the cluster's CA does not match"),
        (f"{token[:-4]}{'0000' if token[-4:] != '0000' else '1111'}", pin, "the token is wrong"),
        (f"zzzzzz{token[6:]}", pin, "the cluster has no token zzzzzz"),
    ):
        flags = ("--token", given, "--discovery-token-ca-cert-hash", hashed, "--name", second.name)
        refused = second.mk8s(join, server, *flags, check=False)
        assert refused.returncode == 1
        assert refused.stderr.startswith(f"error: {complaint}")
        assert not second.home.path.exists()
