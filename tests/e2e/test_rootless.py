"""Rootless clusters, and the fallback to host networking where user namespaces are restricted.

The unprivileged user is root mapped to uid 1000 in a user namespace.
"""

import contextlib
import http.server
import os
import re
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.apimachinery.release import RELEASE
from minik8s.componentbase.options import outgoing_address
from tests.e2e.notes import CLAIM, POD, note
from tests.e2e.plain_user import as_nobody
from tests.e2e.plain_user import prefix as prefix
from tests.e2e.running import ROOT, Running, deployment, eventually, node_port_service
from tests.ports import free_port

#: A command prefix under which creating network namespaces fails.
NO_NETWORKS = (
    *("unshare", "--user", "--map-root-user", "sh", "-c"),
    'echo 0 >/proc/sys/user/max_net_namespaces && exec unshare --user --map-user=1000 --map-group=1000 "$@"',
    "sh",
)
#: The store's default port.
_ROOTS = 2379
CLIENT: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "client"},
    "spec": {
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "shell", "image": "mk8s.local/host", "command": ["sleep", "3600"]}],
    },
}

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("unshare", "kubectl")]


@pytest.fixture
def plain(tmp_path: Path, prefix: tuple[str, ...]) -> Iterator[Running]:
    made = Running(tmp_path / "home", "plain", prefix)
    yield made
    made.mk8s("down", "--name", "plain", "--purge", check=False)


@contextlib.contextmanager
def answering(address: str) -> Iterator[int]:
    """Run an HTTP server on a host address, and yield its port."""

    class Page(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b"from this machine")

        def log_message(self, *_: object) -> None: ...

    with http.server.ThreadingHTTPServer((address, 0), Page) as server:
        threading.Thread(target=server.serve_forever).start()
        yield server.server_port
        server.shutdown()


def fetched(url: str) -> str:
    with urllib.request.urlopen(url, timeout=90) as page:
        return page.read().decode()


def leads_in(plain: Running, name: str, target: int) -> None:
    """Check that an Ingress and a LoadBalancer Service are reachable from the host."""
    leading = {"service": {"name": name, "port": {"number": 80}}}
    port = free_port()
    plain.apply(
        {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "Ingress",
            "metadata": {"name": "way-in"},
            "spec": {"defaultBackend": leading},
        },
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": {"name": "direct"},
            "spec": {
                "type": "LoadBalancer",
                "selector": {"app": name},
                "ports": [{"port": port, "targetPort": target}],
            },
        },
    )

    def page(kind: str, way: str) -> bool:
        (point,) = plain.get(kind, way)["status"]["loadBalancer"]["ingress"]
        number = point["ports"][0]["port"] if kind == "ingress" else port
        return f"{name}-" in fetched(f"http://{point['ip']}:{number}/")

    eventually(lambda: page("ingress", "way-in"), "the Ingress leads to the page")
    eventually(lambda: page("service", "direct"), "the Service answers at its address")


def uses_memory(plain: Running) -> bool:
    """Return whether ``kubectl top`` reports memory, which without cgroups comes from the pod's processes."""
    (line,) = plain.kubectl("top", "pods", "--selector=app=hello", "--no-headers").splitlines()
    return int(line.split()[-1].removesuffix("Mi")) > 0


def two_pages_on_port_80(name: str) -> list[dict[str, Any]]:
    made, service = deployment(name), node_port_service(name)
    [container] = made["spec"]["template"]["spec"]["containers"]
    container["command"][-1] = container["command"][-1].replace("8080", "80")
    container["readinessProbe"]["httpGet"]["port"] = 80
    service["spec"]["ports"] = [{"port": 80}]
    return [made, service]


def test_rootless_cluster_answers_after_an_upgrade(plain: Running) -> None:
    plain.up("--apiservers", "2")
    for flags in (["--dry-run"], []):
        assert f"goes from minik8s {RELEASE} to {RELEASE}" in plain.mk8s("upgrade", *flags).stdout
    assert re.search(rf"node-1 .*\+minik8s-{RELEASE}", plain.kubectl("get", "nodes"))
    assert plain.status()["releases"] == [RELEASE]
    assert re.search(rf"plain +running +{RELEASE} +[1-9]\S* MB", plain.mk8s("clusters").stdout)


@pytest.mark.binary("ip")
def test_a_host_network_pod_has_its_capabilities_in_the_nodes_network_without_subordinate_ids(plain: Running) -> None:
    plain.up("--nodes", "1")
    bind = "import socket; socket.create_server(('', 81)); socket.socket(socket.AF_PACKET, socket.SOCK_RAW)"
    script = f'ip address add 192.0.2.7/32 dev lo && python3 -c "{bind}" && touch /done; exec sleep 600'
    container = {"image": "mk8s.local/host", "command": ["sleep", "600"]}
    agent = {"command": ["sh", "-c", script], "readinessProbe": {"exec": {"command": ["test", "-e", "/done"]}}}
    containers = [
        container | agent | {"name": "agent", "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}}},
        container | {"name": "other", "securityContext": {"runAsUser": 101}},
    ]
    plugin = {"name": "plugin", "securityContext": {"privileged": True}}
    mounts = [{"name": "plugins", "mountPath": "/plugins", "mountPropagation": "Bidirectional"}]
    containers.append(container | plugin | {"volumeMounts": mounts})
    spec = {"hostNetwork": True, "hostPID": True, "terminationGracePeriodSeconds": 0, "containers": containers}
    spec["volumes"] = [{"name": "plugins", "hostPath": {"path": "/var/lib/kubelet/plugins"}}]
    plain.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "agent"}, "spec": spec})
    waited = plain.mk8s("wait", "--for=condition=Ready", "pod/agent", "--timeout=120s", check=False)
    assert not waited.returncode, (
        plain.mk8s("describe", "pod/agent").stdout + plain.mk8s("logs", "agent", check=False).stdout
    )
    look = ("--", "sh", "-c", "id -u; ip -br address show lo | grep -o 192.0.2.7")
    assert plain.mk8s("exec", "agent", "-c", "agent", *look).stdout.split() == ["0", "192.0.2.7"]
    assert plain.mk8s("exec", "agent", "-c", "other", *look).stdout.split() == ["101", "192.0.2.7"]
    assert "NoNodeNetworkRights" not in plain.mk8s("get", "events").stdout


def test_up_of_a_running_rootless_cluster_keeps_the_ports_of_an_addon_that_is_off(plain: Running, tmp_path: Path):
    (tmp_path / "cluster.yaml").write_text("addons: {ingress: false}")
    plain.up("--config", str(tmp_path / "cluster.yaml"))
    ports = plain.spec.ports
    plain.up()
    assert plain.spec.ports == ports


def test_rootless_cluster_serves_on_port_80_and_resumes(plain: Running) -> None:
    said = plain.up("--nodes", "2").stdout
    assert "no CPU or process limits" not in said
    plain.apply(CLIENT, *two_pages_on_port_80("web"))
    plain.kubectl("wait", "--for=condition=Available", "deployment/web", "--timeout=60s")
    plain.kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=60s")

    rules = ("node", "shell", "node-2", "--name=plain", "--", "iptables-save")
    address = plain.get("service", "web")["spec"]["clusterIP"]
    eventually(lambda: address in plain.mk8s(*rules).stdout, "a node's shell shows the Service's rules")

    def asked(url: str, *flags: str) -> str:
        return plain.kubectl("exec", "client", "--", "curl", "-sS", "--max-time", "5", *flags, url, check=False).strip()

    pods = {pod["metadata"]["name"] for pod in plain.get("pods", "--selector=app=web")["items"]}
    assert len(pods) == 2
    eventually(lambda: {asked("http://web") for _ in range(4)} == pods, "both replicas answer by their Service's name")
    plain.kubectl("expose", "deployment/web", "--name=public", "--type=LoadBalancer", "--port=80")
    plain.kubectl("wait", "--for=jsonpath={.status.loadBalancer.ingress}", "service/public", "--timeout=60s")
    [public] = plain.get("service", "public")["status"]["loadBalancer"]["ingress"]
    eventually(lambda: asked(f"http://{public['ip']}") in pods, "a pod reaches the load balancer's address")
    events = ("get", "events", "--field-selector=reason=StandInPort")
    url = eventually(lambda: re.search(r"http://\S+", plain.kubectl(*events)), "an event has the URL")[0]
    assert url.startswith(f"http://{public['ip']}:88")
    eventually(lambda: fetched(url).strip() in pods, "the machine reaches the port that stands in")
    plain.kubectl("delete", "service/public")
    plain.assert_healthy()

    output = plain.down("--grace-period=1s").stdout
    assert "stopped 3 pods" in output
    assert "its data are kept" in output
    assert "resuming" in plain.up().stdout
    eventually(lambda: asked("http://web") in pods, "all is as before")


@pytest.fixture(scope="module")
def nobodys() -> Iterator[Running]:
    """Yield a shared cluster that runs as the user ``nobody``."""
    reserved = Path(f"/run/mk8s-of-{os.getpid()}.lock")
    reserved.write_text(f"{os.getpid()} {os.stat('/proc/self/ns/net').st_ino} {_ROOTS}\n")
    try:
        with as_nobody("nobodys") as made:
            made.up()
            yield made
    finally:
        reserved.unlink()


def test_the_fixture_sees_a_rootless_cluster_healthy(prefix: tuple[str, ...], tmp_path: Path) -> None:
    script = (
        "from minik8s.cluster.state.spec import Spec\n"
        "from minik8s.testing import Cluster\n"
        "with Cluster() as cluster:\n"
        "    assert Spec.load(cluster.home).as_dict()['rootless']\n"
        "    cluster.wait_until(lambda: cluster.status().healthy, timeout=60)\n"
    )
    environment = Running(tmp_path, "fixture").environment
    subprocess.run([*prefix, sys.executable, "-c", script], env=environment, check=True, timeout=300)


def test_rootless_cluster_avoids_ports_reserved_by_root(nobodys: Running) -> None:
    """A reservation holds even while the port's process is restarting."""
    assert _ROOTS not in nobodys.spec.ports.values()


@pytest.mark.binary("newuidmap")
def test_rootless_pods_reach_the_outside_but_not_the_hosts_loopback(nobodys: Running) -> None:
    nobodys.apply(CLIENT)
    nobodys.kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=60s")
    with answering("0.0.0.0") as everywhere, answering("127.0.0.1") as private:

        def reached(host: str, port: int) -> str:
            ask = ("curl", "-s", "--max-time", "5", f"http://{host}:{port}")
            return nobodys.kubectl("exec", "client", "--", *ask, check=False)

        assert "from this machine" in fetched(f"http://127.0.0.1:{private}")
        assert "from this machine" in reached(outgoing_address(), everywhere)
        assert "from this machine" in reached("host.minik8s.internal.", everywhere)
        for address in ("127.0.0.1", "10.64.0.1", outgoing_address(), "host.minik8s.internal."):
            assert reached(address, private) == "", address


@pytest.mark.long
@pytest.mark.binary("newuidmap")
def test_a_backup_keeps_the_private_files_of_a_pods_other_user(nobodys: Running) -> None:
    nobodys.apply(CLAIM, {**POD, "spec": {**POD["spec"], "securityContext": {"runAsUser": 1234}}})
    note(nobodys, "saved")
    nobodys.kubectl("exec", "notes", "--", "chmod", "600", "/data/notes")
    file = str(nobodys.parent / "backup.tgz")
    nobodys.mk8s("backup", "save", file, "--name", nobodys.name)
    restored = Running(nobodys.parent, "restored", nobodys.prefix)
    try:
        restored.mk8s("backup", "restore", file, "--name", restored.name)
        restored.up()
        assert note(restored, "restored") == ["saved", "restored"]
    finally:
        restored.down("--purge")
    assert note(nobodys, "original") == ["saved", "original"]


@pytest.mark.parametrize("prefix", [NO_NETWORKS])
def test_rootless_cluster_falls_back_to_host_networking(plain: Running) -> None:
    said = plain.up("-f", str(ROOT / "examples" / "01-hello.yaml")).stdout
    assert "No space left on device: pods share this machine's network, Services are forwarded in userspace" in said
    found = re.search(r"answers at (http://\S+)", said)
    assert found, said
    with urllib.request.urlopen(found[1], timeout=90) as page:
        assert b"Hello from hello-" in page.read()
    leads_in(plain, "hello", 8080)
    eventually(lambda: uses_memory(plain), "kubectl top shows the page's server")
    through_the_api = plain.kubectl("get", "--raw", "/api/v1/namespaces/default/services/hello/proxy/")
    assert "Hello from hello-" in through_the_api
    assert plain.get("nodes")["items"][0]["metadata"]["name"] == "node-1"
    assert "its data are kept" in plain.down().stdout
    assert "resuming" in plain.up().stdout
    assert plain.get("deployment", "hello")["spec"]["replicas"] == 1
