"""Tests for the validation of CNI configurations and plugin output."""

import json
import threading
from pathlib import Path
from typing import Any

import pytest

from minik8s.kubelet.criapi import PodSandboxConfig, PodSandboxMetadata, PortMapping
from minik8s.kubelet.network.cni import plugin
from minik8s.kubelet.network.cni.configuration import find, read
from minik8s.kubelet.network.cni.network import capability_args
from minik8s.kubelet.network.cni.plugin import PluginError, address, call


def program(folder: Path, script: str) -> Any:
    """Run ``script`` as the CNI plugin ``it`` and return its result."""
    folder.joinpath("it").write_text(f"#!/bin/sh\n{script}\n")
    folder.joinpath("it").chmod(0o755)
    return call("ADD", {"type": "it"}, [str(folder)], {"CNI_IFNAME": "eth0"})


@pytest.mark.parametrize(
    ("script", "words"),
    [
        (
            """printf '%s' '{"code": 7, "msg": "no\\nroom", "details": "at all"}'; exit 1""",
            r"failed \(add\): no room; at all",
        ),
        ("exit 3", "exit status 3"),
        ("echo hello", "no JSON"),
        ("yes", "longer than 1048576 bytes"),
        ("sleep 600 & sleep 600", "did not end within 0.5 s"),
    ],
)
def test_plugin_failure_invalid_output_or_hang_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, words: str
) -> None:
    monkeypatch.setattr(plugin, "_SECONDS", 0.5 if "sleep" in script else 30)
    with pytest.raises(PluginError, match=words):
        program(tmp_path, script)


def test_a_timeout_is_reported_while_the_timers_thread_still_runs(tmp_path, monkeypatch):
    kill = plugin._kill
    has_returned = threading.Event()

    def kill_and_linger(process):
        kill(process)
        has_returned.wait(60)

    monkeypatch.setattr(plugin, "_SECONDS", 0.01)
    monkeypatch.setattr(plugin, "_kill", kill_and_linger)
    with pytest.raises(PluginError) as raised:
        program(tmp_path, "sleep 600")
    has_returned.set()
    assert "did not end within" in str(raised.value)


def test_error_names_a_missing_cni_plugin(tmp_path: Path) -> None:
    with pytest.raises(PluginError, match='failed to find plugin "calico" in path'):
        call("ADD", {"type": "calico"}, [str(tmp_path)], {})


def test_pod_ip_is_taken_from_the_sandbox_interface_in_the_result() -> None:
    ips = [{"address": "10.0.0.1/24", "interface": 0}, {"address": "fd00::7/64", "interface": 1}]
    result = {
        "interfaces": [{"name": "cni0"}, {"name": "eth0"}],
        "ips": [*ips, {"address": "10.0.0.7/24", "interface": 1}],
    }
    assert address(result) == "10.0.0.7,fd00::7"


@pytest.mark.parametrize(
    "result",
    [
        None, [], {}, {"ips": 7}, {"ips": [7]}, {"ips": [{}]}, {"ips": [{"address": 7}]}, {"ips": [{"address": "../x"}]},
        {"ips": [{"address": "10.0.0.1/24", "interface": 9}]}, {"ips": []},
    ],
)  # fmt: skip
def test_a_result_without_an_address_is_an_error(result: Any) -> None:
    with pytest.raises(PluginError):
        address(result)


@pytest.mark.parametrize(
    ("changed", "words"),
    [
        ({"type": "../../bin/sh"}, "type"),
        ({"type": ["bridge"]}, "type"),
        ({"name": "a/b"}, "name"),
        ({"cniVersion": "0.1.0"}, "cniVersion"),
        ({"capabilities": [1]}, "capabilities"),
        ({"plugins": []}, "plugins"),
    ],
)
def test_invalid_cni_configuration_is_rejected(changed: dict[str, Any], words: str) -> None:
    with pytest.raises(ValueError, match=words):
        read(json.dumps({"cniVersion": "1.0.0", "name": "x", "type": "bridge", **changed}).encode())


def test_first_valid_cni_configuration_by_name_is_used(tmp_path: Path) -> None:
    assert find(str(tmp_path / "none")) == (None, f"{tmp_path}/none: No such file or directory")
    for name in ("20-b.conf", "10-a.conf", "05-c.txt"):
        (tmp_path / name).write_text(json.dumps({"cniVersion": "0.4.0", "name": name, "type": "bridge"}))
    (tmp_path / "01-broken.conflist").write_text("[]")
    found, _ = find(str(tmp_path))
    assert found is not None
    assert found.name == "10-a.conf"


def test_plugins_receive_port_mappings_and_bandwidth_limits() -> None:
    pod = PodSandboxConfig(PodSandboxMetadata("a", "u", "n"), port_mappings=[PortMapping(80, 8080), PortMapping(81, 0)])
    pod.annotations["kubernetes.io/egress-bandwidth"] = "1M"
    ports = [{"hostPort": 8080, "containerPort": 80, "protocol": "tcp", "hostIP": ""}]
    limits = {"egressRate": 1_000_000, "egressBurst": 2**32 - 1}
    assert capability_args(pod, "") == {"portMappings": ports, "bandwidth": limits}
    pod.annotations["kubernetes.io/egress-bandwidth"] = "1"
    with pytest.raises(ValueError, match="unreasonably small"):
        capability_args(pod, "")


def test_field_names_match_in_any_case(tmp_path: Path) -> None:
    result = {"IPs": [{"Address": "10.0.0.2/24", "Interface": 0}], "Interfaces": [{"Name": "eth0"}]}
    assert address(program(tmp_path, f"echo '{json.dumps(result)}'")) == "10.0.0.2"
    assert read(b'{"Name": "a", "CNIVersion": "1.0.0", "Plugins": [{"Type": "b"}]}').plugins == [{"type": "b"}]
