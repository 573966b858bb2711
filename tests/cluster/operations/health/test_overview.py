"""``mk8s clusters`` on directories. ``tests/e2e/test_rootless.py`` lists a running cluster."""

import os

import pytest

from minik8s.apimachinery.release import RELEASE
from minik8s.cli import root
from minik8s.cluster.operations.health.overview import summaries
from minik8s.cluster.state import inventory, pidfile, selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.host import system


@pytest.fixture(autouse=True)
def own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
    monkeypatch.setattr(selection, "clone_kubeconfig", str)


def stopped(name):
    home = Home(name)
    inventory.record(home)
    Spec(name).save(home)
    return home


def test_size_counts_a_file_once_and_follows_only_the_users_links(tmp_path):
    home = stopped("shop")
    [empty] = summaries()
    disk = tmp_path / "disk"
    disk.mkdir()
    (disk / "db").write_bytes(os.urandom(1 << 20))
    (disk / "same").hardlink_to(disk / "db")
    (disk / "planted").symlink_to("/usr")
    (home.path / "etcd").symlink_to(disk)
    [shop] = summaries()
    assert (shop.state, shop.releases) == ("stopped", [RELEASE])
    assert 1 << 20 <= shop.size - empty.size < 1.2 * (1 << 20)


def test_stopping_a_cluster_does_not_change_its_release(monkeypatch):
    home = stopped("shop")
    monkeypatch.setattr(inventory, "RELEASE", "99.0.0")
    inventory.record(home, is_start=False)
    assert summaries()[0].releases == [RELEASE]


def test_a_half_upgraded_cluster_shows_both_releases_and_a_damaged_one_hides_no_other(capsys):
    home = stopped("mixed")
    home.run.mkdir(exist_ok=True)
    for name, release in (("scheduler", "0.10.0"), ("controllers", "0.9.0")):
        record = pidfile.Record(os.getpid(), system.start_time(os.getpid()), release=release)
        pidfile.save(home.run / f"{name}.pid", record)
    for file in stopped("damaged").path.glob("cluster.json*"):
        file.write_text("{")
    assert root.run("clusters", []) == 1
    output = capsys.readouterr()
    rows = [line.split()[:3] for line in output.out.splitlines()[1:]]
    assert rows == [["damaged", "unknown", "-"], ["mixed", "running", "0.9.0,0.10.0"]]
    assert "cluster.json is damaged" in output.err
