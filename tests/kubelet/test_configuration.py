from dataclasses import replace
from pathlib import Path

import pytest

from minik8s.kubelet.node import machine, status
from minik8s.kubelet.options import read
from tests.kubelet.making import NEEDED

HEAD = "kind: KubeletConfiguration\napiVersion: kubelet.config.k8s.io/v1beta1\n"


def test_kubelet_configuration_is_equivalent_to_flags(tmp_path: Path) -> None:
    file = tmp_path / "kubelet.yaml"
    file.write_text(
        HEAD
        + """
authentication: {anonymous: {enabled: true}, x509: {clientCAFile: /ca}}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.96.0.10, 10.96.0.11]
maxPods: 20
evictionHard: {memory.available: 1Gi, nodefs.available: 10%}
evictionSoft: {memory.available: 2Gi}
evictionSoftGracePeriod: {memory.available: 1m30s}
registerWithTaints: [{key: k, value: v, effect: NoSchedule}, {key: x, effect: NoExecute}]
shutdownGracePeriodByPodPriority: [{priority: 0, shutdownGracePeriodSeconds: 60}]
staticPodURL: https://pods
staticPodURLHeader: {X-One: [a, b]}
"""
    )
    flags = [
        "--anonymous-auth", "--client-ca-file=/ca", "--authorization-mode=AlwaysAllow",
        "--cluster-dns=10.96.0.10,10.96.0.11", "--eviction-hard=memory.available<1Gi,nodefs.available<10%",
        "--eviction-soft=memory.available<2Gi", "--eviction-soft-grace-period=memory.available=1m30s",
        "--register-with-taints=k=v:NoSchedule,x:NoExecute", "--manifest-url=https://pods",
        "--shutdown-grace-period-by-pod-priority=0=60", "--manifest-url-header=X-One:a,X-One:b",
    ]  # fmt: skip
    by_file, by_flags = read([*NEEDED, f"--config={file}", "--max-pods=30"]), read([*NEEDED, *flags, "--max-pods=30"])
    assert replace(by_file, sysctls=by_flags.sysctls) == by_flags


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("readOnlyPort: 10255", "readOnlyPort is not supported: 10255; there is no unauthenticated port"),
        ("enableServer: false", "enableServer is not supported"),
        ("authentication: {x509: {file: a}}", "authentication.x509.file is not supported"),
        ("maxPods: [1]", "maxPods: want a single value"),
        ("clusterDNS: 10.96.0.10", "clusterDNS: want a list"),
        ("evictionHard: {memory: 1Gi}", "'memory': want one of"),
        ("apiVersion: kubelet.config.k8s.io/v1", "apiVersion: want"),
    ],
)
def test_invalid_configuration_field_is_rejected_by_name(
    text: str, said: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "kubelet.yaml"
    file.write_text(f"kind: KubeletConfiguration\n{text}" if text.startswith("apiVersion") else HEAD + text)
    with pytest.raises(SystemExit):
        read([*NEEDED, f"--config={file}"])
    assert said in capsys.readouterr().err


def test_reserved_resources_are_not_allocatable(tmp_path: Path) -> None:
    file = tmp_path / "kubelet.yaml"
    file.write_text(HEAD + "systemReserved: {cpu: 500m, memory: 1Gi}\nkubeReserved: {cpu: 1, ephemeral-storage: 1Ki}")
    reserved = read([*NEEDED, f"--config={file}"]).reserved
    node = replace(machine.inspect(tmp_path), cpus=4, memory=2148 << 20, disk=10240, huge_pages={})
    expected = {"cpu": "2500m", "memory": "1048576Ki", "ephemeral-storage": "8192", "pods": "5"}
    assert status.allocatable(machine.reserve(node, reserved), 5) == expected
    with pytest.raises(ValueError, match="more cpu than the node has"):
        machine.reserve(replace(node, cpus=1), reserved)
