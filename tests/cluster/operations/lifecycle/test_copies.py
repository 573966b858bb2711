"""The name and the kubeconfigs of a restored or copied cluster never lead to its original, whose CA it has."""

import json
import shutil
import subprocess
import sys

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.operations.lifecycle.down import take_down
from minik8s.cluster.operations.recovery import backup, saving
from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import inventory, origin, target
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.kubeclient.config.environment import kubeconfig_of
from tests.cluster.operations.stopped import stopped_cluster
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)
ORIGINALS = "https://127.0.0.1:6443"
COPYS = "https://127.0.0.1:20444"
PRODUCTION = "https://127.0.0.1:64430"


def content(name, server, keys="Q0E="):
    cluster = {"server": server, "certificate-authority-data": keys}
    user = {"client-key-data": keys}
    return {"apiVersion": "v1", "kind": "Config"} | kubeconfig_of(f"mk8s-{name}", cluster, user, f"admin@mk8s-{name}")


def servers(file):
    return {entry["name"]: entry["cluster"]["server"] for entry in kubeconfigfile.read(str(file))["clusters"]}


@pytest.fixture
def original(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    home = stopped_cluster(tmp_path / "home")
    kubeconfig.renew(home, content("demo", ORIGINALS))
    kubeconfig.update(home.path / "kubeconfig-remote", content("demo", "https://shop.example:6443"))
    edited = content("demo", ORIGINALS)
    for name, server in (("alias", ORIGINALS), ("production", PRODUCTION)):
        edited["clusters"].append({"name": name, "cluster": {"server": server}})
    kubeconfig.save(home.kubeconfig, edited)
    kubeconfig.merge(kubeconfig.user_file(), content("demo", ORIGINALS))
    return home


def copied(original):
    return Home.at(shutil.copytree(original.path, original.path.with_name("trial")))


def restored(original):
    file = original.path.parent / "backup.tgz"
    saving.save(original, file, QUIET)
    backup.restore(file, home := Home("trial"), QUIET)
    return home


def claimed(copy):
    relocation.claim(copy, Spec.load(copy), QUIET)
    return copy


def assert_is_refused(copy, monkeypatch):
    merged = str(kubeconfig.user_file())
    for name, file in (("trial", ""), ("trial", merged), ("", str(copy.kubeconfig))):
        with pytest.raises(ClusterError, match="start it: mk8s up --name trial"):
            target.resolve(name, file)
    with monkeypatch.context() as patch:
        patch.setenv("KUBECONFIG", str(copy.kubeconfig))
        with pytest.raises(ClusterError, match="start it: mk8s up --name trial"):
            target.resolve()


@pytest.mark.parametrize("make", [copied, restored])
def test_a_copy_leads_nowhere_until_it_has_its_own_port(original, make, monkeypatch):
    copy = make(original)
    remote = copy.path / "kubeconfig-remote"
    assert_is_refused(copy, monkeypatch)
    assert (ORIGINALS in servers(copy.kubeconfig).values()) == (make is copied)

    assert_is_refused(claimed(copy), monkeypatch)
    nowhere = {"mk8s-demo": origin.NO_SERVER}
    assert servers(copy.own_kubeconfig) == servers(remote) == nowhere
    assert servers(copy.kubeconfig) == nowhere | {"alias": origin.NO_SERVER, "production": PRODUCTION}

    kubeconfig.renew(copy, content("trial", COPYS))
    kubeconfig.update(remote, content("trial", COPYS))
    assert servers(copy.kubeconfig) == {"mk8s-trial": COPYS, "alias": COPYS, "production": PRODUCTION}
    assert kubeconfigfile.read(str(remote)) == content("trial", COPYS)
    assert target.resolve("trial").kubeconfig == str(copy.kubeconfig)
    assert servers(original.own_kubeconfig) == servers(kubeconfig.user_file()) == {"mk8s-demo": ORIGINALS}


def test_a_merged_entry_is_not_taken_for_another_cluster_with_the_same_ca(original):
    copy = claimed(copied(original))
    kubeconfig.renew(copy, content("trial", COPYS))
    merged = str(kubeconfig.user_file())
    with pytest.raises(ClusterError, match="has no context of the cluster trial"):
        target.resolve("trial", merged)
    kubeconfig.merge(kubeconfig.user_file(), content("trial", COPYS))
    assert target.resolve().home == str(copy.path)
    assert target.resolve("demo", merged).context == "mk8s-demo"


def test_new_keys_of_a_copy_leave_the_originals_merged_entries(original):
    copy = claimed(copied(original))
    kubeconfig.renew(copy, content("trial", COPYS))
    kubeconfig.merge(kubeconfig.user_file(), content("trial", COPYS))
    kubeconfig.renew(copy, renewed := content("trial", COPYS, "TkVX"))
    merged = kubeconfigfile.read(str(kubeconfig.user_file()))
    for section in ("clusters", "users"):
        assert merged[section] == content("demo", ORIGINALS)[section] + renewed[section]


def test_purging_a_copy_whose_first_start_failed_keeps_the_originals_merged_entry(original):
    take_down(claimed(copied(original)), QUIET, purge=True)
    assert servers(kubeconfig.user_file()) == {"mk8s-demo": ORIGINALS}


@pytest.mark.skipif(sys.platform != "linux", reason="/proc")
def test_a_stopped_cluster_is_refused_while_another_runs_with_its_ca_and_port(original, tmp_path):
    twin = Home.at(shutil.copytree(original.path, tmp_path / "elsewhere/demo"))
    inventory.record_location(twin)
    command = ["sh", "-c", "echo; read -r _", "minik8s.cluster.supervisor", str(twin.path)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as supervisor:
        supervisor.stdout.readline()
        with pytest.raises(ClusterError, match=f"the cluster in {twin.path} has its keys and its port"):
            target.resolve("demo")
        assert target.resolve(kubeconfig=str(twin.kubeconfig)).kubeconfig == str(twin.kubeconfig)


@pytest.mark.parametrize("port", [5111, 20112])
def test_images_follow_the_registry_to_another_port(tmp_path, port):
    def objects(address):
        images = [{"image": f"{address}/shop:1"}, {"image": "localhost:51110/other"}, {"value": "localhost:5111/shop"}]
        hosting = {"data": {"localRegistryHosting.v1": f'host: "{address}"\n'}}
        values = {"configmaps/kube-public/local-registry-hosting": hosting, "deployments/default/shop": images}
        return {f"/registry/{key}": json.dumps(value, separators=",:").encode() for key, value in values.items()}

    home = Home("trial", tmp_path)
    (home.path / "registry").mkdir(parents=True)
    spec = stored_spec("trial", bridged=False, ports={"registry": port})
    spec.config.registry = True
    expected = {} if port == 5111 else objects(f"localhost:{port}")
    assert localize.changes(objects("localhost:5111"), spec, home) == expected
