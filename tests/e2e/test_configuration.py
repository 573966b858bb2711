"""Runs the documented example of ``mk8s up --config``."""

import re
import socket
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from minik8s.componentbase.options import outgoing_address
from tests.e2e.conftest import start_and_purge
from tests.e2e.running import ROOT, Running, eventually
from tests.kubelet.images.archives import docker_files, packed
from tests.kubelet.images.docker_registry import busybox_image
from tests.ports import free_port
from tests.waiting import stretched

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl", "ip", "iptables-restore", "busybox")]

PAGE = ["-c", "/bin/busybox echo from the image >/index.html; exec /bin/busybox httpd -f -p 80 -h /"]


def example(folder: Path, port: int) -> None:
    """Write the example's files to ``folder``, with a free port substituted."""
    text = (ROOT / "docs/user/configuration.md").read_text()
    for name, content in re.findall(r"```yaml\n# (\S+)\n(.*?)```", text, re.DOTALL):
        (folder / name).write_text(content.replace("hostPort: 8080", f"hostPort: {port}"))
    image = busybox_image(Cmd=PAGE, Entrypoint=["/bin/busybox", "sh"], User="", WorkingDir="")
    (folder / "shop.tar").write_bytes(packed(docker_files((image, ["shop:1"]))))


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("shop")


@pytest.fixture(scope="module")
def port() -> int:
    return free_port()


@pytest.fixture(scope="module")
def shop(folder: Path, port: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Running]:
    example(folder, port)
    for made in start_and_purge(tmp_path_factory.mktemp("home"), "shop"):
        made.mk8s("up", "--config", str(folder / "cluster.yaml"), "--listen", "0.0.0.0")
        yield made


def test_nodes_match_the_configuration_file(shop: Running) -> None:
    front, back = sorted(shop.get("nodes")["items"], key=lambda node: node["metadata"]["name"], reverse=True)
    assert (front["metadata"]["name"], back["metadata"]["name"]) == ("front", "back")
    assert front["metadata"]["labels"].items() >= {"tier": "front", "topology.kubernetes.io/zone": "eu-1a"}.items()
    assert {k: back["status"]["capacity"][k] for k in ("cpu", "memory")} == {"cpu": "4", "memory": "8Gi"}
    assert {"key": "dedicated", "value": "data", "effect": "NoSchedule"} in back["spec"]["taints"]


def test_configured_pod_runs_the_loaded_image_and_serves_on_a_host_port(shop: Running, port: int) -> None:
    def page() -> str:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=stretched(5)) as answer:
            return str(answer.read().decode())

    assert eventually(page, "the page of the pod") == "from the image\n"
    assert shop.get("pod", "shop")["spec"]["nodeName"] == "front"


def test_configured_component_flags_enable_the_audit_log(shop: Running, folder: Path) -> None:
    shop.kubectl("create", "secret", "generic", "one", "--from-literal=a=b")
    eventually(lambda: '"resource":"secrets"' in (folder / "audit.log").read_text(), "the secret in the audit log")


def test_remote_kubeconfig_reaches_the_api_server(shop: Running) -> None:
    """It uses the host's outgoing address, which the serving certificate must name."""
    command = [shop.kubectl_binary, "--kubeconfig", str(shop.home.path / "kubeconfig-remote")]
    server = subprocess.run([*command, "config", "view", "-o", "jsonpath={.clusters[0].cluster.server}"], **TEXT)  # type: ignore[call-overload]
    assert server.stdout == f"https://{outgoing_address()}:{shop.spec.port('apiserver-0')}"
    assert "front" in subprocess.run([*command, "get", "nodes"], **TEXT).stdout  # type: ignore[call-overload]


TEXT = {"capture_output": True, "text": True, "check": True, "timeout": 60}


def test_second_up_restarts_only_components_whose_flags_changed(shop: Running, folder: Path) -> None:
    before = {name: shop.record(name).pid for name in ("apiserver-0", "scheduler", "controllers")}
    file = folder / "cluster.yaml"
    file.write_text(file.read_text().replace("node-monitor-grace-period: 20s", "node-monitor-grace-period: 30s"))
    shop.mk8s("up", "--config", str(file), "--listen", "0.0.0.0")
    after = {name: shop.record(name).pid for name in before}
    assert {name for name in before if before[name] != after[name]} == {"controllers"}
    shop.assert_healthy()


def test_host_port_mapped_to_node_port_80_reaches_ingresses(shop: Running, folder: Path) -> None:
    """This is the usual ingress set-up with kind."""
    file, port = folder / "cluster.yaml", free_port()
    mapping = "extraPortMappings:\n      - {hostPort: %d, containerPort: 80}"
    file.write_text(re.sub(r"extraPortMappings:.*", mapping % port, file.read_text(), count=1))
    shop.mk8s("up", "--config", str(file), "--listen", "0.0.0.0")
    shop.kubectl("create", "ingress", "shop", "--rule=shop.example/*=shop:80")

    def page() -> str:
        request = urllib.request.Request(f"http://127.0.0.1:{port}/", headers={"Host": "shop.example"})
        with urllib.request.urlopen(request, timeout=stretched(5)) as answer:
            return str(answer.read().decode())

    assert eventually(page, "the page behind the Ingress") == "from the image\n"


def test_mapped_port_in_use_is_reported_before_start(tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        (tmp_path / "c.yaml").write_text(f"nodes: [{{extraPortMappings: [{{containerPort: 80, hostPort: {port}}}]}}]")
        said = Running(tmp_path / "home", "busy").mk8s("up", "--config", str(tmp_path / "c.yaml"), check=False)
    assert said.returncode == 1
    assert f"host port {port}, mapped to port 80 of node-1, is in use by" in said.stderr
    assert not (tmp_path / "home" / "busy").exists()
