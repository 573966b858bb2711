"""Real clusters are copied, moved, saved, restored and repaired."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest

from minik8s.cluster.state.spec import Spec
from tests.cluster.operations.stopped import KEY, flip_a_bit
from tests.e2e.notes import CLAIM, POD, note
from tests.e2e.running import Running, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.binary("kubectl")]


def container_id(cluster: Running) -> str:
    return cluster.get("pod", "notes")["status"]["containerStatuses"][0]["containerID"]


@pytest.mark.root
def test_a_copy_of_a_running_cluster_runs_beside_it_and_a_damaged_member_is_replaced(
    mine: Running, another: Running
) -> None:
    mine.up("--etcd", "3")
    mine.apply(CLAIM, POD)
    note(mine, "first")
    container = eventually(lambda: container_id(mine), "the pod's status names its container")
    members = [f"etcd-{number}" for number in range(3)]
    for member in members:  # a store that is written meanwhile may be copied inconsistently
        mine.mk8s("pause", member, "--name", mine.name)
    another.parent.mkdir()
    subprocess.run(["cp", "-a", mine.home.path, another.parent], check=False, capture_output=True)
    mine.up()

    assert "is a copy of" in another.mk8s("get", "pods", check=False).stderr
    another.down()
    another.up()
    assert note(another, "copy") == ["first", "copy"]
    assert another.get("pv")["items"][0]["spec"]["local"]["path"].startswith(str(another.home.path))
    assert another.get("node", "node-1")["spec"]["podCIDR"] != mine.get("node", "node-1")["spec"]["podCIDR"]
    another.kubectl("create", "configmap", "of-the-copy")
    another.down("--purge")

    assert note(mine, "original") == ["first", "original"]
    assert container_id(mine) == container
    assert "of-the-copy" not in mine.kubectl("get", "configmaps")
    assert_damaged_member_is_named_and_replaced_while_the_cluster_runs(mine)


@pytest.mark.root
def test_a_backup_is_restored_elsewhere_and_an_old_snapshot_converges(mine: Running, another: Running) -> None:
    mine.up()
    mine.apply(CLAIM, POD)
    note(mine, "saved")
    mine.mk8s("snapshot", "save", "before")
    file = str(mine.parent / "backup.tgz")
    mine.mk8s("backup", "save", file)
    note(mine, "later")
    mine.down()

    another.mk8s("backup", "restore", file)
    another.up()
    assert note(another, "restored") == ["saved", "restored"]

    another.kubectl("delete", "pod/notes", "pvc/notes")
    eventually(lambda: not another.get("pv")["items"], "the volume is deleted")
    another.mk8s("snapshot", "restore", "before")
    assert note(another, "again") == ["again"]
    eventually(lambda: "VolumeRecreated" in another.kubectl("get", "events"), "the pod's event says why it is empty")


def create_marked_object(cluster: Running) -> None:
    cluster.kubectl("create", "configmap", "kept", "--from-literal=k=a-marked-value")


def start_with_a_damaged_member(mine: Running) -> str | None:
    """Return what `up` prints, or None if another test's cluster took a port meanwhile: that rebuilds the store."""
    mine.kubectl("delete", "configmap", "kept", "--ignore-not-found")
    create_marked_object(mine)
    ports = Spec.load(mine.home).ports
    mine.down()
    [segment] = mine.home.etcd("etcd-0").glob("member/wal/*.wal")
    flip_a_bit(segment)
    printed = mine.up().stdout
    return printed if Spec.load(mine.home).ports == ports else None


def assert_damaged_member_is_named_and_replaced_while_the_cluster_runs(mine: Running) -> None:
    printed = eventually(lambda: start_with_a_damaged_member(mine), "the cluster keeps its ports", 300)
    assert "store member etcd-0 is damaged" in printed
    mine.kubectl("create", "configmap", "later")
    eventually(
        lambda: "mk8s store repair" in json.dumps(mine.status()["problems"]), "status names the repair", interval=1
    )
    mine.mk8s("store", "repair")
    eventually(mine.healthy, "every process is healthy", 180, interval=1)
    eventually(lambda: mine.kubectl("get", "configmap", "kept", "later"), "no object is lost")


def assert_up_names_a_corrupt_object(mine: Running) -> None:
    mine.down()
    flip_a_bit(mine.home.etcd("etcd-0") / "member/snap/db")
    assert f"mk8s store delete {KEY}" in mine.up(check=False).stderr
    mine.mk8s("store", "delete", KEY)
    mine.up()
    assert "kept" not in mine.kubectl("get", "configmaps")


@pytest.mark.binary("etcdctl")
def test_the_etcdctl_drill_and_a_corrupt_object(mine: Running, tmp_path: Path) -> None:
    mine.up("--nodes", "0")
    create_marked_object(mine)
    [address] = [row["address"] for row in mine.status()["processes"] if row["name"] == "etcd-0"]
    pki, file = mine.home.pki, tmp_path / "etcd.db"
    client = pki / "apiserver-etcd-client"
    tls = [f"--cacert={pki}/etcd/ca.crt", f"--cert={client}.crt", f"--key={client}.key"]
    subprocess.run(["etcdctl", f"--endpoints=https://{address}", *tls, "snapshot", "save", file], check=True)
    mine.kubectl("delete", "configmap", "kept")
    mine.down()
    shutil.rmtree(mine.home.path / "etcd")
    assert "the store's data is missing" in mine.up(check=False).stderr
    subprocess.run(["etcdctl", "snapshot", "restore", file, f"--data-dir={mine.home.etcd('etcd-0')}"], check=True)
    mine.up()
    assert mine.get("configmap", "kept")["data"] == {"k": "a-marked-value"}
    assert_up_names_a_corrupt_object(mine)
