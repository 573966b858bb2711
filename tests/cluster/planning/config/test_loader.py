"""Loading cluster configuration files, and the line numbers in their errors."""

import io
import re
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile
from minik8s.cluster.planning.config import loader, settings
from minik8s.cluster.unsupported import Unapplied
from tests.cluster.planning.config.files import planned, read


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        (
            "nodes:\n- lables: {a: b}",
            r":2: nodes\[0\]\.lables: unknown field; did you mean labels\? valid fields:",
        ),
        ("nodes:\n- labels:\n    a: [b]", r":3: nodes\[0\]\.labels\.a: must be a valid string"),
        ("nodes:\n- name: Front", r":2: nodes\[0\]\.name: 'Front': a lowercase RFC 1123 label"),
        (
            "nodes:\n- {}\n- taints: [{key: a, effect: Never}]",
            r":3: nodes\[1\]\.taints\[0\]\.effect: must be 'NoSchedule', ",
        ),
        (
            "nodes:\n- extraPortMappings:\n  - hostPort: 80",
            r":3: nodes\[0\]\.extraPortMappings\[0\]\.containerPort: is requ",
        ),
        (
            "nodes:\n- extraPortMappings: [{containerPort: 99999}]",
            r":2: .*containerPort: must be less than .*, not 99999",
        ),
        ("nodes:\n- memory: 8Gb", r":2: nodes\[0\]\.memory: "),
        ("etcd: 2", r":1: etcd: must be 1, 3, 5 or 7"),
        ("name: a\nname: b", r":2: duplicate key name"),
        ("flags: {api: {v: 1}}", r":1: flags\.api: must be 'etcd', 'apiserver'"),
        ("flags:\n  apiserver: {'a b': 1}", r":2: flags\.apiserver\.a b: 'a b' is not a flag name"),
        ("networking: {ipFamily: ipv6}", r":1: networking\.ipFamily: there are no IPv6-only clusters: write dual"),
        ("nodes: [", "is not YAML"),
        ("- a", "does not hold a cluster"),
        ("[" * 500, "is not YAML"),
        ("apiVersion: k3d.io/v1alpha5\nports: [{port: x}]", "port 'x' is not like 8080:80"),
        ("apiVersion: k3d.io/v1alpha5\nports: 1", "is not a valid k3d configuration"),
        *(
            (f"apiVersion: k3d.io/v1alpha5\n{text}", complaint)
            for text, complaint in {
                "agents: 1000000000": "agents must be a whole number from 0 to 99, not 1000000000",
                "agents: -1": "agents must be a whole number",
                "agents: 2.7": "agents must be a whole number",
                "servers: 0": "servers must be a whole number from 1",
                "kubeAPI: {hostPort: true}": "kubeAPI.hostPort must be a whole number",
                "ports: [{port: '80-82:80-81'}]": "the ranges have 3 and 2 ports",
                "ports: [{port: '82-80:82-80'}]": "the end of a range in 82-80:82-80 must be",
                "ports: [{port: '1-65535:1-65535'}]": "a range has at most 3000 ports",
                "ports: [{port: '80:80', nodeFilters: ['agent:*']}]": r"agent:\* select no node",
                "ports: [{port: '80:80', nodeFilters: ['server:0-9999999999']}]": "there is no server 1",
                "agents: 2\nports: [{port: '80:80', nodeFilters: ['agent:*:direct']}]": "direct mapping takes one node",
            }.items()
        ),
        ("nodes:\n- memory: 8", r":2: nodes\[0\]\.memory: '8' is only 8 bytes: give a unit"),
        ("nodes:\n- memory: 512m", r"memory: '512m' is only 1 bytes"),
        ("nodes:\n- memory: 9Ei", r"memory: '9Ei' is more than any machine has"),
        ("nodes:\n- cpu: 99999999999", r"cpu: must be less than or equal to 1000000"),
        ("apiservers: true", "apiservers: must be a number"),
        ("certificateValidityPeriod: 99999999h", "certificateValidityPeriod: .* the longest is 292 years"),
        ("apiVersion: kind.x-k8s.io/v1alpha4\nnodes: []", ":2: nodes: is empty"),
        ("kubeadmConfigPatches: ['[']", r"kubeadmConfigPatches\[0\] is not YAML"),
        ("kubeadmConfigPatches: ['a']", "each must be an object"),
        ("kubeadmConfigPatches: ['{kind: ClusterConfiguration, apiServer: 1}']", "kubeadmConfigPatches"),
    ],
)
def test_validation_error_names_its_line(tmp_path: Path, text: str, complaint: str) -> None:
    with pytest.raises(ClusterError, match=complaint):
        read(tmp_path, text)


def test_all_validation_errors_are_reported_at_once(tmp_path: Path) -> None:
    with pytest.raises(ClusterError) as caught:
        read(tmp_path, "nodes:\n- lables: {}\n  cpu: 0\n- cpu: x\netcd: 2\n")
    told = [line.split(": ")[1] for line in str(caught.value).splitlines()]
    assert told == ["nodes[0].lables", "nodes[0].cpu", "nodes[1].cpu", "etcd"], "from top to bottom"


def test_the_error_for_a_missing_config_file_names_it(tmp_path: Path) -> None:
    with pytest.raises(ClusterError, match=r"none\.yaml: No such file"):
        loader.read(tmp_path / "none.yaml")


def test_missing_image_and_manifest_files_are_reported_before_start(tmp_path: Path) -> None:
    (tmp_path / "there.yaml").touch()
    file = tmp_path / "cluster.yaml"
    file.write_text("images: [shop.tar, 'shop:1']\nmanifests: [there.yaml, gone.yaml, 'https://example.com/a.yaml']\n")
    with pytest.raises(ClusterError) as caught:
        ClusterConfigFile(str(file))
    assert str(caught.value).splitlines() == [
        f"{file}: images: shop.tar: there is no such file",
        f"{file}: manifests: gone.yaml: there is no such file",
    ]


def test_config_dash_reads_standard_input(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"name: shop")))
    assert loader.read(Path("-"))[0].name == "shop"


KIND = """
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
nodes:
- role: control-plane
  image: kindest/node:v1.33.0
  kubeadmConfigPatches:
  - |
    kind: InitConfiguration
    nodeRegistration:
      kubeletExtraArgs:
        node-labels: "ingress-ready=true"
  - |
    kind: ClusterConfiguration
    apiServer:
      certSANs: [localhost, box.example]
      extraArgs:
        audit-policy-file: /etc/kubernetes/policies/audit-policy.yaml
      extraVolumes:
      - name: audit-policies
        hostPath: /etc/kubernetes/policies
        mountPath: /etc/kubernetes/policies
        readOnly: true
  extraMounts:
  - hostPath: ./audit-policy.yaml
    containerPath: /etc/kubernetes/policies/audit-policy.yaml
  extraPortMappings:
  - containerPort: 80
    hostPort: 80
    protocol: TCP
- role: worker
- role: worker
"""


def test_kind_configuration_is_translated_to_settings(tmp_path: Path) -> None:
    config, notes = read(tmp_path, KIND)
    assert notes == []
    found = settings.from_config(config, "shop", tmp_path).save()
    assert found["names"] == ["shop-control-plane", "shop-worker", "shop-worker2"]
    master = "node-role.kubernetes.io/control-plane"
    assert found["nodes"]["shop-control-plane"] == {
        "labels": {"ingress-ready": "true", master: ""},
        "taints": [{"key": master, "effect": "NoSchedule"}],
    }
    assert found["nodes"]["shop-worker"] == {"labels": {}, "taints": []}
    assert found["published"] == [["tcp", "127.0.0.1", 80, "shop-control-plane", 80]]
    assert found["hosts"] == ["box.example"]
    assert found["flags"] == {
        "apiserver": [f"--audit-policy-file={tmp_path}/audit-policy.yaml"],
        "kubelet-shop-control-plane": [
            "--node-labels=ingress-ready=true",
            f"--register-with-taints={master}=:NoSchedule",
            f"--node-mounts=/etc/kubernetes/policies/audit-policy.yaml={tmp_path}/audit-policy.yaml",
        ],
    }


K3D = """
apiVersion: k3d.io/v1alpha5
kind: Simple
metadata: {name: shop}
servers: 1
agents: 2
image: rancher/k3s:v1.33
kubeAPI: {hostPort: "6445"}
ports:
- {port: "8080:80", nodeFilters: [loadbalancer]}
- {port: "0.0.0.0:8090:30090/udp", nodeFilters: ["agent:1"]}
options:
  k3s:
    extraArgs: [{arg: --disable=traefik}]
    nodeLabels: [{label: tier=front, nodeFilters: ["agent:*"]}]
"""


def test_k3d_configuration_is_translated_to_settings(tmp_path: Path) -> None:
    config, notes = read(tmp_path, K3D)
    assert notes == [
        "image cannot be applied: nodes are not containers; leave it out, or give mk8s up --kubernetes-version 1.33"
    ]
    assert [type(note) for note in loader.read(tmp_path / "cluster.yaml", "1.33")[1]] == [str]
    assert not config.addons.ingress
    assert (config.name, config.networking.apiServerPort) == ("shop", 6445)
    found = settings.from_config(config, "shop", tmp_path).save()
    assert found["names"] == ["k3d-shop-server-0", "k3d-shop-agent-0", "k3d-shop-agent-1"]
    assert found["nodes"]["k3d-shop-agent-1"]["labels"] == {"tier": "front"}
    assert found["published"] == [
        ["tcp", "127.0.0.1", 8080, "k3d-shop-server-0", 80],
        ["udp", "0.0.0.0", 8090, "k3d-shop-agent-1", 30090],
    ]


def test_k3ds_load_balancer_leads_to_every_node_and_then_to_the_ingress_controller(tmp_path):
    found = settings.from_config(read(tmp_path, K3D)[0], "shop", tmp_path).save()
    balanced = "tcp:127.0.0.1:8080:10.64.0.11:80+10.64.0.12:80+10.64.0.13:80|10.64.0.10:80"
    assert planned(found)["published"][0] == f"--publish={balanced},udp:0.0.0.0:8090:10.64.0.13:30090"


@pytest.mark.parametrize(
    ("text", "refusals"),
    [
        ("registries: {create: {name: r, hostPort: '5000'}}", [r"registries\.create .* --registry,"]),
        ("options: {k3s: {extraArgs: ['--disable=traefik,runtimes,servicelb']}}", [r"--disable=runtimes cannot"]),
        ("options: {k3s: {extraArgs: ['--tls-san=localhost,127.0.0.1']}}", []),
        ("options: {k3s: {extraArgs: [--tls-san=box.example]}}", [r"--tls-san=box\.example .* --listen"]),
    ],
)
def test_a_refusal_of_a_k3d_file_names_the_word_and_its_counterpart(tmp_path, text, refusals):
    config, notes = read(tmp_path, f"apiVersion: k3d.io/v1alpha5\n{text}")
    assert not config.listen
    for note, pattern in zip(notes, refusals, strict=True):
        assert isinstance(note, Unapplied)
        assert re.search(pattern, note)


def test_variables_are_expanded_in_a_file_of_k3d_only(tmp_path, monkeypatch):
    monkeypatch.setenv("TEAM", "shop")
    monkeypatch.setenv("AGENTS", "2")
    monkeypatch.delenv("UNSET", raising=False)
    config, _ = read(tmp_path, "apiVersion: k3d.io/v1alpha5\nname: ${TEAM}$UNSET-ci\nagents: $AGENTS")
    assert (config.name, len(config.nodes)) == ("shop-ci", 3)
    assert read(tmp_path, "images: [$TEAM]")[0].images == ["$TEAM"]


K3D_NODES = ("server-0", "agent-0", "agent-1", "agent-2")


@pytest.mark.parametrize(
    ("port", "filters", "published", "notes"),
    [
        ("31000-31001:30000-30001", "server:0", [[31000, "server-0", 30000], [31001, "server-0", 30001]], 0),
        ("80:80", "agent:1:proxy", [[80, "agent-1", 80]], 0),
        ("80:80", "agents:2:direct", [[80, "agent-2", 80]], 0),
        ("80:80", "agent:1-", [[80, "agent-1", 80], [80, "agent-2", 80]], 0),
        ("80:80", "loadbalancer:0:proxy", [[80, node, 80] for node in K3D_NODES], 0),
        ("80:80", "", [[80, node, 80] for node in K3D_NODES], 0),
        ("53:53/udp", "loadbalancer", [[53, "server-0", 53]], 1),
        ("53:30053/udp", "loadbalancer", [[53, "server-0", 30053]], 0),
        ("1000-1999:1000-1999", "loadbalancer", [[port, "server-0", port] for port in range(1000, 2000)], 1),
    ],
)
def test_k3d_port_ranges_and_node_filters(tmp_path, port, filters, published, notes):
    text = f"apiVersion: k3d.io/v1alpha5\nagents: 3\nports: [{{port: '{port}', nodeFilters: {filters.split()}}}]"
    config, found_notes = read(tmp_path, text)
    found = settings.from_config(config, "a", tmp_path).published
    assert [[host, node.removeprefix("k3d-default-"), target] for _, _, host, node, target in found] == published
    assert [type(note) for note in found_notes] == [Unapplied] * notes


def test_empty_list_of_nodes_means_no_nodes(tmp_path):
    assert settings.from_config(read(tmp_path, "nodes: []")[0], "a", tmp_path).save()["names"] == []


def test_scalars_are_read_as_kind_reads_them(tmp_path: Path) -> None:
    text = """
name: 010
networking:
nodes:
- labels: &labels {edge: true, version: 1.10, on: no, empty: }
  extraPortMappings: [{containerPort: 53, protocol: udp}]
  extraMounts: [{hostPath: /a, containerPath: /a, readOnly: yes}]
- labels: {edge: false, <<: *labels}
"""
    config, _ = read(tmp_path, text)
    first, second = config.nodes
    assert config.name == "010"
    assert first.labels == {"edge": "true", "version": "1.10", "on": "no", "empty": ""}
    assert second.labels == {**first.labels, "edge": "false"}
    assert (first.extraPortMappings[0].protocol, first.extraMounts[0].readOnly) == ("UDP", True)
