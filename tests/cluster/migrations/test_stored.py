"""Today's code opens the cluster and the backup of every release: nothing is lost, and nothing is rolled out.

:mod:`.record` has made the archives. Those with a ``+`` are commits between 0.1.0 and 0.2.0 that stored differently.
"""

import json
import subprocess

import pytest

from minik8s.cluster import migrations
from minik8s.cluster.certs import keyfiles, validity
from minik8s.cluster.processes import releases
from tests.cluster.migrations import application
from tests.cluster.migrations.record import CLUSTER, STORED
from tests.e2e.running import Running, eventually

_RECORDED = sorted(
    (file.name.removesuffix(".tar.xz") for file in STORED.iterdir()),
    key=lambda name: [int(number) for number in name.replace("+", ".").split(".")],
)
#: The ids of the others begin with ``between``, by which tests/shards.txt knows them.
_ENDS = {_RECORDED[0]: "oldest", _RECORDED[-1]: "newest"}
_FIRST_BACKUP = "0.1.0+4"


def _each(names):
    marks = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long, pytest.mark.binary("kubectl")]
    params = [pytest.param(name, id=f"{_ENDS.get(name, 'between')}-{name}", marks=marks) for name in names]
    return pytest.mark.parametrize("release", params)


@pytest.fixture
def unpacked(release, tmp_path):
    folder = tmp_path / "unpacked"
    folder.mkdir()
    subprocess.run(["tar", "-xf", STORED / f"{release}.tar.xz", "-C", folder], check=True)
    return folder


@pytest.fixture
def cluster(tmp_path):
    cluster = Running(tmp_path / "home", CLUSTER)
    cluster.parent.mkdir()
    yield cluster
    cluster.mk8s("down", "--name", CLUSTER, "--purge", check=False)


def _contains(new, old):
    """Return whether ``new`` has all that ``old`` has. A later release may show more defaults, and drop empty values."""
    if isinstance(old, dict) and isinstance(new, dict):
        return all(_contains(new.get(key), value) for key, value in old.items())
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(map(_contains, new, old, strict=False))
    return (new is None and old in ({}, [], None)) or (type(new), new) == (type(old), old)


def _assert_same(found, recorded):
    def rollout(obj):
        metadata = obj["metadata"]
        revision = obj.get("revision") or metadata.get("annotations", {}).get("deployment.kubernetes.io/revision")
        return metadata["uid"], metadata.get("generation") if obj["kind"] != "Pod" else None, revision

    # It has the CA, which is renewed one day. The oldest releases lack it.
    found, recorded = (
        {k: v for k, v in each.items() if k != "ConfigMap/kube-root-ca.crt"} for each in (found, recorded)
    )
    assert {name: rollout(obj) for name, obj in found.items()} == {name: rollout(obj) for name, obj in recorded.items()}
    for name, obj in recorded.items():
        for field in ("spec", "data", "type"):
            assert _contains(found[name].get(field), obj.get(field)), (name, found[name].get(field), obj.get(field))


def _start_and_check(cluster, unpacked):
    facts = json.loads((unpacked / "facts.json").read_text())
    if validity.implausible_clock(cluster.home.pki):  # today precedes the recording: do as `up` would advise
        for name in keyfiles.AUTHORITIES:
            (cluster.home.pki / f"{name}.crt").unlink()
    cluster.up()
    read = ("exec", "deployment/store", "--", "cat", "/mnt/data/note", "/mnt/login/password")
    files = eventually(lambda: application.kubectl(cluster, *read), "the pod runs again", 120, interval=0.5)
    assert files == application.NOTE + application.PASSWORD
    application.apply(cluster, facts["manifest"])  # as the user's next deployment does
    application.await_controllers(cluster)
    _assert_same(application.objects(cluster, facts["manifest"]), facts["objects"])


@_each(_RECORDED)
def test_a_stopped_cluster_resumes(cluster, unpacked):
    (unpacked / CLUSTER).rename(cluster.home.path)
    _start_and_check(cluster, unpacked)


@_each(_RECORDED[_RECORDED.index(_FIRST_BACKUP) :])
def test_a_backup_is_restored(cluster, unpacked):
    cluster.mk8s("backup", "restore", str(unpacked / "backup.tgz"), "--name", CLUSTER)
    _start_and_check(cluster, unpacked)


def test_the_previous_release_is_recorded():
    assert releases.PREVIOUS in _RECORDED


def test_the_migrations_are_in_the_order_of_their_releases():
    positions = [_RECORDED.index(each.release) for each in migrations.MIGRATIONS]
    assert positions == sorted(positions)
