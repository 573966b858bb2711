"""A cluster of ``mk8s kind`` gets the system pods that it can have, and nothing runs both in a pod and as a process."""

from dataclasses import replace

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import kindlayout
from minik8s.cluster.planning import addonpods
from minik8s.cluster.planning import kubeadm as layout
from minik8s.cluster.planning.components import components
from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.upstream import checks
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import files
from minik8s.cluster.providers.kubeadm import addons, staticpods
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec

pytestmark = pytest.mark.linux

UPSTREAM = {"upstream": {"apiserver": "/bin/a", "scheduler": "/bin/s", "controllers": "/bin/c"}}


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(kindlayout.network, "has_filter_program", lambda: True)
    monkeypatch.setattr(kindlayout, "_needs_loopback", lambda: False)
    monkeypatch.setattr(kindlayout.overlays, "obstacle", lambda _: "")
    return Home("kind", tmp_path)


def chosen(home, settings=(), **fields):
    spec = stored_spec("kind", settings=dict(settings), **fields)
    spec = kindlayout.choose(spec, home, Progress(), may_use_layout=True)
    return replace(spec, ports=spec.preferred_ports())


@pytest.mark.parametrize(
    ("settings", "fields", "kept", "note"),
    [
        ({}, {}, {"layout", "addon-pods"}, ""),
        (UPSTREAM, {"rootless": True}, {"layout", "addon-pods"}, ""),
        ({}, {"apiservers": 3, "etcd": 3}, {"addon-pods"}, "more than one control-plane node"),
        ({"hosts": ["box.example"]}, {}, {"addon-pods"}, "certSANs"),
        ({"flags": {"apiserver": ["--audit-policy-file=/a"]}}, {}, {"addon-pods"}, "names a file"),
        ({"flags": {"kubelet": ["--machine-registries=localhost:5000"]}}, {}, {"addon-pods"}, "registries"),
        ({"flags": {"kubelet-node-1": ["--node-mounts=/etc/a/b=/c"]}}, {"rootless": True}, {"addon-pods"}, "/etc"),
        ({}, {"bridged": False}, set(), "kube-system has no pods"),
    ],
)
def test_what_stands_in_the_way_of_system_pods_is_named(home, capsys, settings, fields, kept, note):
    spec = chosen(home, settings, **fields)
    assert spec.config.save().keys() & {"layout", "addon-pods"} == kept
    output = "".join(capsys.readouterr())
    assert note in output
    assert bool(note) == bool(output)


@pytest.mark.parametrize("upstream", [{}, UPSTREAM])
def test_processes_leave_dns_and_volumes_to_the_pods(home, upstream):
    taint = {"kubelet-node-1": ["--register-with-taints=only=:NoSchedule"]}
    spec = chosen(home, upstream | {"hosts": ["box.example"], "flags": taint})
    flags = {process.name: process.flags for process in full_plan(spec, home).processes}
    assert "provisioner" not in flags
    assert (addonpods.PROVISIONER in flags["controllers"][-1]) == (not upstream)
    assert flags["proxy-node-1"][-1] == f"--cluster-dns={addonpods.NODE_RESOLVER}"
    objects = addons.Addons(spec, home).objects()
    dns, storage = (obj["spec"]["template"]["spec"] for obj in objects if obj["kind"] == "Deployment")
    assert dns["dnsConfig"]["nameservers"] == [addonpods.NODE_RESOLVER]
    assert {"key": "only", "operator": "Exists"} in storage["tolerations"]


KIND = {"name": "kind", "directory": "kind"}


@pytest.mark.parametrize(
    ("settings", "fields", "expected"),
    [
        ({"kind": KIND | {"host-paths": "node"}}, {"apiservers": 3, "etcd": 3}, ["--host-paths=node"]),
        ({"kind": KIND | {"host-paths": "node"}}, {"bridged": False}, ["--host-paths=node"]),
        ({"kind": KIND, "hosts": ["box.example"]}, {}, ["--host-paths=formerly-machine"]),
        ({"kind": KIND}, {}, []),
        ({}, {"bridged": False}, []),
    ],
    ids=["addons", "none", "of 0.7.0", "kubeadm layout", "not of kind"],
)
def test_a_kubelet_of_kind_that_sees_the_machine_keeps_host_paths_apart(home, settings, fields, expected):
    spec = chosen(home, settings, **fields)
    [kubelet] = [process for process in components(spec, home) if process.name == "kubelet-node-1"]
    assert [flag for flag in kubelet.flags if flag.startswith("--host-paths")] == expected


def test_a_kubelet_of_kind_under_compose_keeps_host_paths_apart(tmp_path):
    files.write(tmp_path, stored_spec("kind", settings={"kind": KIND | {"host-paths": "node"}, "compose": {}}))
    assert "MK8S_HOST_PATHS=node" in (tmp_path / ".env").read_text().splitlines()
    assert "--host-paths=${MK8S_HOST_PATHS:-machine}" in (tmp_path / "docker-compose.yml").read_text()


def test_a_cluster_of_kind_refuses_upstreams_kubelet(home):
    spec = chosen(home, {"kind": KIND, "upstream": {"kubelet": "/bin/true"}})
    with pytest.raises(ClusterError, match="takes every hostPath from this machine"):
        checks.preflight(spec, home)


def test_upstreams_static_pods_name_only_files_that_they_mount(home):
    spec = chosen(home, UPSTREAM | {"flags": {"apiserver": ["--enable-admission-plugins=AlwaysPullImages"]}})
    pods = staticpods.manifests(spec, home, layout.flags(spec, home))
    for pod in pods.values():
        [container] = pod["spec"]["containers"]
        mounted = ("/tmp/", *(mount["mountPath"] for mount in container["volumeMounts"]))
        values = [word.partition("=")[2] for word in container["command"]]
        assert [value for value in values if value.startswith("/") and not value.startswith(mounted)] == []
    plugins = "--enable-admission-plugins=DenyServiceExternalIPs,NodeRestriction,AlwaysPullImages"
    assert plugins in pods["kube-apiserver"]["spec"]["containers"][0]["command"]
