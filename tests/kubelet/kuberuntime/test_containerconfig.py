from pathlib import Path
from typing import Any

import pytest

from minik8s.kubelet.container.labels import HASH, RESTART_COUNT
from minik8s.kubelet.criapi import Image, Mount, NamespaceMode
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings, container_config, port_mappings, sandbox_config
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.pleg import termination
from tests.kubelet.making import container, pod, run

IMAGE = Image("sha256:1", [], [], 0)


@pytest.fixture
def node(tmp_path: Path) -> NodeSettings:
    return NodeSettings("n1", ["192.168.0.1"], Layout(str(tmp_path)), memory_capacity=8 << 30)


def test_sandbox_labels_identify_the_pod(node: NodeSettings) -> None:
    of = pod()
    of["metadata"]["labels"] = {"app": "web"}
    config = sandbox_config(of, node, 2)
    assert config.labels == {
        "app": "web",
        "io.kubernetes.pod.name": "web",
        "io.kubernetes.pod.namespace": "default",
        "io.kubernetes.pod.uid": "uid-web",
    }
    assert (config.metadata.attempt, config.hostname) == (2, "web")
    assert config.log_directory.endswith("/logs/pods/default_web_uid-web")
    assert (config.network, config.pid, config.ipc) == (NamespaceMode.POD, NamespaceMode.CONTAINER, NamespaceMode.POD)


def test_the_hosts_namespaces_are_shared_when_asked_for(node: NodeSettings) -> None:
    shared = sandbox_config(pod(hostNetwork=True, hostPID=True, hostIPC=True), node, 0)
    assert {shared.network, shared.pid, shared.ipc} == {NamespaceMode.NODE}
    assert shared.hostname == "n1"
    assert sandbox_config(pod(shareProcessNamespace=True), node, 0).pid is NamespaceMode.POD
    assert [sandbox_config(pod(hostUsers=asked), node, 0).host_users for asked in (None, True, False)] == [
        True,
        True,
        False,
    ]


def test_only_host_ports_are_mapped() -> None:
    ports = [
        {"containerPort": 80, "hostPort": 8080},
        {"containerPort": 81},
        {"containerPort": 53, "hostPort": 53, "protocol": "UDP"},
    ]
    found = port_mappings(pod(container(ports=ports)))
    assert [(m.container_port, m.host_port, m.protocol) for m in found] == [(80, 8080, "TCP"), (53, 53, "UDP")]
    assert port_mappings(pod(container(ports=ports), hostNetwork=True)) == []


def test_a_container_gets_its_command_environment_and_files(node: NodeSettings) -> None:
    own = container(command=["run", "$(NAME)"], args=["$$(NAME)"], workingDir="/w", stdin=True, tty=True)
    config = container_config(pod(own), own, node, image=IMAGE, attempt=3, environment={"NAME": "x"}, volume_mounts=[])
    assert (config.command, config.args, config.working_dir) == (["run", "x"], ["$(NAME)"], "/w")
    assert config.envs == [("NAME", "x")]
    assert (config.stdin, config.tty, config.log_path) == (True, True, "c/3.log")
    assert config.annotations[RESTART_COUNT] == "3"
    assert config.annotations[HASH]
    assert {m.container_path for m in config.mounts} == {"/etc/hosts", "/dev/termination-log"}


def test_host_network_pod_gets_a_managed_hosts_file(node: NodeSettings) -> None:
    own = container()
    config = container_config(
        pod(own, hostNetwork=True), own, node, image=IMAGE, attempt=0, environment={}, volume_mounts=[]
    )
    assert "/etc/hosts" in {m.container_path for m in config.mounts}


@pytest.mark.parametrize(
    ("image_user", "context", "expected"),
    [
        ("", {}, (None, "", None)),
        ("1000:2000", {}, (1000, "", None)),
        ("app:other", {}, (None, "app", None)),
        (":2000", {}, (0, "", None)),
        ("app:other", {"runAsGroup": 9}, (None, "app", 9)),
        ("app", {"runAsUser": 0}, (0, "", None)),
    ],
)
def test_image_gives_its_user_but_not_its_group(node, image_user, context, expected):
    own = container(securityContext=context)
    image = Image("sha256:1", [], [], 0, image_user)
    security = container_config(pod(own), own, node, image=image, attempt=0, environment={}, volume_mounts=[]).security
    assert (security.run_as_user, security.run_as_username, security.run_as_group) == expected


def test_container_hash_depends_only_on_name_and_image(node: NodeSettings) -> None:
    def hash_of(**fields: Any) -> str:
        own = container(**fields)
        config = container_config(pod(own), own, node, image=IMAGE, attempt=0, environment={}, volume_mounts=[])
        return config.annotations[HASH]

    assert hash_of() == hash_of(command=["other"])
    assert hash_of() != hash_of(image="busybox:2")


def test_host_port_of_a_sidecar_is_not_forwarded() -> None:
    sidecar = container("s", restartPolicy="Always", ports=[{"containerPort": 80, "hostPort": 8080}])
    assert port_mappings(pod(init=[sidecar])) == []


@pytest.mark.linux
def test_volume_at_the_message_path_is_covered_and_yet_gives_the_message(node: NodeSettings, tmp_path: Path) -> None:
    of = pod()
    file = tmp_path / "volume" / "message"
    file.parent.mkdir()
    file.write_text("of the volume")
    mount = Mount("/dev/termination-log", str(file), volume=str(file.parent))
    config = container_config(of, container(), node, image=IMAGE, attempt=0, environment={}, volume_mounts=[mount])
    sources = [each.host_path for each in config.mounts if each.container_path == mount.container_path]
    assert sources == [str(node.layout.termination_message("uid-web", "c", 0))]
    ended = run(of, exit=1, annotations=config.annotations)
    assert termination.message(node.layout, ended) == "of the volume"
    file.rename(tmp_path / "outside")
    file.symlink_to(tmp_path / "outside")
    assert termination.message(node.layout, ended) == "Error on reading termination message: it became a symbolic link"
