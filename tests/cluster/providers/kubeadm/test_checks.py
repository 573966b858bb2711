"""What ``--layout kubeadm`` cannot do is refused, before anything is created or changed."""

import json

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle.up import UpOptions, up
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.kubeadm import checks, staticpods
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.specs import stored_spec

pytestmark = pytest.mark.linux

QUIET = Progress(quiet=True)


def spec_of(settings=(), **fields):
    return stored_spec("demo", etcd=0, settings={"layout": "kubeadm", **dict(settings)}, **fields)


def stored(folder, spec):
    home = Home("demo", folder)
    home.create()
    spec.save(home)
    inventory.record_location(home)
    return home


@pytest.fixture(autouse=True)
def iptables(monkeypatch):
    monkeypatch.setattr(checks.network, "has_iptables", lambda: True)


@pytest.mark.parametrize(
    ("spec", "complaint"),
    [
        (spec_of(nodes=0), "does not go with --nodes 0"),
        (spec_of(runtime="docker"), "does not go with --runtime docker"),
        (spec_of(apiservers=2), "more than one control-plane node or API server"),
        (spec_of({"hollow": {"nodes": "5"}}), "hollow nodes"),
        (spec_of({"upstream": {"kubelet": "/bin/true"}}), "--upstream for a kubelet"),
        (spec_of({"hosts": ["example.test"]}), "--listen"),
        (spec_of({"publish-services": True}), "--publish-services"),
        (spec_of({"dual": True}), "ipFamily: dual"),
        (spec_of({"flags": {"proxy-node-1": ["--v=4"]}}), "set flags.proxy"),
        (spec_of({"flags": {"apiserver": ["--audit-log-path=/a.log"]}}), "add the flag and a volume"),
        (spec_of({"flags": {"proxy": ["--config=/a.yaml"]}}), "add the flag and a volume"),
        (spec_of({"flags": {"apiserver": ["--audit-policy-file=/a.yaml"]}}), "there is no such file"),
    ],
)
def test_unsupported_feature_is_refused(spec, complaint):
    with pytest.raises(ClusterError, match=complaint):
        checks.check(spec, None, "", is_running=False)


def test_machine_without_namespaces_or_iptables_is_told_what_is_missing(monkeypatch):
    with pytest.raises(ClusterError, match="namespaces of their own, and not root"):
        checks.check(spec_of(bridged=False), None, "not root", is_running=False)
    monkeypatch.setattr(checks.network, "has_filter_program", lambda: False)
    monkeypatch.setattr(checks.network.xtables, "error", lambda: "iptables is missing")
    monkeypatch.setattr(checks.network.nfttrial, "error", lambda: "no nftables")
    with pytest.raises(ClusterError, match="no nftables, and iptables is missing"):
        checks.check(spec_of(), None, "", is_running=False)


def test_extra_mounts_change_only_while_the_cluster_is_down():
    changed = spec_of({"flags": {"kubelet-node-1": ["--node-mounts=/a=/b"]}})
    checks.check(changed, spec_of(), "", is_running=False)
    with pytest.raises(ClusterError, match="extraMounts of node-1 cannot change while it runs"):
        checks.check(changed, spec_of(), "", is_running=True)


def test_control_plane_does_not_move():
    role = {"nodes": {"node-2": {"labels": {"node-role.kubernetes.io/control-plane": ""}}}}
    with pytest.raises(ClusterError, match="runs on node-1, and cannot move"):
        checks.check(spec_of(role, nodes=2), spec_of(nodes=2), "", is_running=False)


@pytest.mark.root
@pytest.mark.parametrize(
    ("options", "complaint"),
    [({"layout": "kind"}, "use kubeadm"), ({"layout": "kubeadm", "etcd": 3}, "one store member")],
)
def test_bad_option_creates_nothing(tmp_path, options, complaint):
    with pytest.raises(ClusterError, match=complaint):
        up(UpOptions("demo", parent=tmp_path, **options), QUIET)
    assert not (tmp_path / "demo").exists()


def test_existing_cluster_keeps_its_layout(tmp_path):
    stored(tmp_path, Spec("demo"))
    with pytest.raises(ClusterError, match="was made without --layout"):
        up(UpOptions("demo", parent=tmp_path, layout="kubeadm"), QUIET)


def test_the_stores_directory_follows_its_manifest_but_no_symlink(tmp_path):
    pod = staticpods.pod_spec("etcd", ["etcd", "--data-dir=/data/new"], {"data": ("/data", "Directory")})
    pod["volumes"][0]["hostPath"]["path"] = "/restored"
    manifest = tmp_path / "layers/etc/upper/kubernetes/manifests/etcd.yaml"
    manifest.parent.mkdir(parents=True)
    manifest.write_text(json.dumps({"spec": pod}))
    assert staticpods.store_directory(tmp_path) == tmp_path / "root/restored/new"

    (tmp_path / "root").mkdir()
    (tmp_path / "root/restored").symlink_to(tmp_path / "of-the-machine")
    with pytest.raises(ClusterError, match="behind a symlink"):
        staticpods.store_directory(tmp_path)
    manifest.write_text("spec: [")
    with pytest.raises(ClusterError, match="names no --data-dir"):
        staticpods.store_directory(tmp_path)
