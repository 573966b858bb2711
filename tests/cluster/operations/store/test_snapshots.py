"""The planning of a snapshot restore, tested without a store."""

import os
from typing import Any

import orjson
import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations import scheduledsnapshot
from minik8s.cluster.operations.store import repair, snapshots
from minik8s.cluster.processes import snapshotschedule
from minik8s.cluster.state.home import Home
from minik8s.util.host import diskspace
from tests.cluster.specs import stored_spec


def pod(phase: str = "Running", uid: str = "1", text: str = "a", **meta: Any) -> bytes:
    metadata = {"name": "web", "uid": uid, "labels": {"text": text}, **meta}
    status = {"phase": phase, "podIP": "10.0.0.1", "conditions": [{"type": "PodScheduled"}, {"type": "Ready"}]}
    return orjson.dumps({"metadata": metadata, "spec": {"nodeName": "node-1"}, "status": status})


def wanted(key: str, then: bytes | None, now: bytes | None) -> Any:
    value = snapshots.restored_value(f"/registry/{key}", then, now)
    return value if value in (None, then, now) else orjson.loads(value)


def test_restore_reverts_recreates_and_deletes_objects() -> None:
    assert wanted("configmaps/a/b", b"1", b"2") == b"1"
    assert wanted("configmaps/a/b", b"1", None) == b"1"
    assert wanted("configmaps/a/b", None, b"2") is None


def test_events_and_leases_are_not_restored() -> None:
    for kind in ("events", "leases"):
        assert wanted(f"{kind}/a/b", b"1", None) is None
        assert wanted(f"{kind}/a/b", b"1", b"2") == b"2"
        assert wanted(f"{kind}/a/b", None, b"2") is None
    assert wanted("leases/kube-system/kube-scheduler", None, b"2") == b"2"


def test_running_pod_keeps_its_status_and_gets_its_saved_labels() -> None:
    assert wanted("pods/a/web", pod(podIP="old"), pod(podIP="old", managedFields=[1])) == pod(
        podIP="old", managedFields=[1]
    )
    changed = wanted("pods/a/web", pod(), pod(phase="Pending", text="b"))
    assert changed["metadata"]["labels"] == {"text": "a"}
    assert changed["status"]["phase"] == "Pending"


@pytest.mark.parametrize("now", [None, pod("Succeeded"), pod(uid="2"), pod(deletionTimestamp="now")])
def test_deleted_bare_pod_is_recreated_with_a_new_uid(now: bytes | None) -> None:
    again = wanted("pods/a/web", pod(), now)
    assert again["metadata"]["uid"] not in ("1", "2")
    assert again["spec"] == {"nodeName": "node-1"}
    assert again["status"] == {"phase": "Pending", "conditions": [{"type": "PodScheduled"}]}


def test_deleted_owned_pod_is_left_to_its_controller() -> None:
    owned = pod(ownerReferences=[{"uid": "9", "controller": True}])
    assert wanted("pods/a/web", owned, None) is None
    ended = pod("Succeeded", ownerReferences=[{"uid": "9", "controller": True}])
    assert wanted("pods/a/web", ended, None) == ended


def test_restore_updates_first_then_deletes_then_creates_pods() -> None:
    one, two = (f'{{"metadata":{{"uid":"{uid}"}}}}'.encode() for uid in "12")
    saved = {"pods/a/web": pod(), "secrets/a/again": one, "replicasets/a/web": one, "namespaces/old": one}
    present = {"secrets/a/again": two, "replicasets/a/web": one + b" ", "pods/a/more": pod(), "namespaces/new": one}
    steps = snapshots.changes(
        {f"/registry/{key}": value for key, value in saved.items()},
        {f"/registry/{key}": (value, 7) for key, value in present.items()},
    )
    assert [[(change.key.removeprefix("/registry/"), change.revision) for change in step] for step in steps] == [
        [("namespaces/old", 0), ("replicasets/a/web", 7)],
        [("namespaces/new", 7), ("secrets/a/again", 7), ("pods/a/more", 7)],
        [("secrets/a/again", 0), ("pods/a/web", 0)],
    ]


def test_owners_are_restored_before_their_dependents() -> None:
    def owned(uid: str, *owners: str) -> bytes:
        return orjson.dumps({"metadata": {"uid": uid, "ownerReferences": [{"uid": owner} for owner in owners]}})

    saved = {"a": owned("3", "2"), "b": owned("2", "1"), "c": owned("1"), "d": owned("5", "4"), "e": owned("4")}
    circle = {"x": owned("7", "8"), "y": owned("8", "7")}
    first, going, last = snapshots.changes(
        {f"/registry/{key}": value for key, value in (saved | circle).items()}, {"/registry/e": (owned("6"), 7)}
    )
    assert "".join(change.key[-1] for change in first) == "cbaxy"
    assert "".join(change.key[-1] for change in going) == "e"
    assert "".join(change.key[-1] for change in last) == "ed", (
        "what takes the place of another comes last, and so do its own"
    )


def test_snapshot_name_cannot_be_a_path(tmp_path: Any) -> None:
    with pytest.raises(ClusterError, match="cannot name a snapshot"):
        snapshots.file(Home("x", tmp_path), "../../etc/passwd")


@pytest.mark.parametrize(
    ("settings", "keep"),
    [
        ({}, 0),
        ({"hosts": ["a"]}, 5),
        ({"snapshots": {"interval": 60}}, 5),
        ({"hosts": ["a"], "snapshots": {"keep": 0}}, 0),
        ({"hosts": ["a"], "store-elsewhere": {"etcd_servers": "https://a:2379"}}, 0),
        ({"joined": {}}, 0),
        ({"joined": {"members": ""}}, 5),
    ],
)
def test_which_machines_schedule_snapshots(tmp_path, settings, keep):
    assert snapshotschedule.retention(stored_spec("a", settings=settings), Home("a", tmp_path)) == keep


def test_the_last_scheduled_snapshots_survive_a_clock_that_goes_back_and_a_full_disk(tmp_path, monkeypatch):
    home = Home("a", tmp_path)
    home.create()
    spec = stored_spec("a", settings={"snapshots": {"keep": 2}})
    spec.save(home)
    objects = {"/registry/pods/a/web": pod()}
    for number in (1, 2, 3):
        scheduledsnapshot.save(home, objects)
        os.utime(snapshotschedule.taken(home)[number], (0, 1000 - number))
    (home.path / "snapshots/order").unlink()  # earlier releases wrote none
    assert repair._newest_snapshot(home).startswith("scheduled-00003-")
    snapshots.save(home, "scheduled-by-me", objects)
    os.utime(snapshots.file(home, "scheduled-by-me"), (0, 0))
    assert repair._newest_snapshot(home) == "scheduled-by-me"
    partial = home.path / f"snapshots/.{snapshotschedule.taken(home)[3].name}.123"
    partial.touch()
    scheduledsnapshot.save(home, objects)
    assert not partial.exists()

    monkeypatch.setattr(diskspace, "containing", lambda path: diskspace.Disk(path, 10**9, 10**7, True))
    with pytest.raises(ClusterError, match="needs 100 MB free"):
        scheduledsnapshot.save(home, objects)
    assert [name.split("-")[1] for name in snapshots.names(home)] == ["00003", "00004", "by"]
    (home.run / "snapshot-error").write_text("no room")
    problems = []
    assert snapshotschedule.describe(spec, home, problems).endswith("the last attempt failed: no room")
    os.utime(snapshotschedule.taken(home)[4], (0, 0))
    snapshotschedule.describe(spec, home, problems)
    assert problems == ["the scheduled snapshots fail: no room"]


async def test_restore_retries_only_the_object_that_was_written_meanwhile(monkeypatch) -> None:
    saved = {f"/registry/configmaps/a/{name}": b"saved" for name in "abc"}
    contended = "/registry/configmaps/a/b"
    stored = dict.fromkeys(saved, (b"later", 1))

    async def read(client, start, end=None):
        found = dict(stored)
        stored[contended] = (b"meanwhile", 2)
        return found

    async def commit(client, batch):
        is_current = all(stored[key][1] == revision for key, _, revision in batch)
        if is_current:
            stored.update({key: (value, revision + 10) for key, value, revision in batch})
        return is_current

    monkeypatch.setattr(snapshots, "_read", read)
    monkeypatch.setattr(snapshots, "_commit", commit)
    assert await snapshots.restore(None, saved) == 3
    assert stored == dict.fromkeys(saved, (b"saved", 11)) | {contended: (b"saved", 12)}


def claim_and_volume(uid):
    claim = {"kind": "PersistentVolumeClaim", "metadata": {"uid": uid}}
    volume = {"kind": "PersistentVolume", "metadata": {"uid": f"pv-{uid}"}, "spec": {"claimRef": {"uid": uid}}}
    return {
        "/registry/persistentvolumeclaims/default/data": orjson.dumps(claim),
        f"/registry/persistentvolumes/pvc-{uid}": orjson.dumps(volume),
    }


@pytest.mark.parametrize(("then", "now"), [("", "new"), ("old", ""), ("old", "new")])
def test_no_volume_is_without_its_claim_at_any_point_of_a_restore(then, now):
    saved = claim_and_volume(then) if then else {}
    stored = claim_and_volume(now) if now else {}
    for step in snapshots.changes(saved, {key: (value, 1) for key, value in stored.items()}):
        for change in step:
            stored[change.key] = change.value
            objects = [orjson.loads(value) for value in stored.values() if value]
            claimed = {obj["spec"]["claimRef"]["uid"] for obj in objects if "spec" in obj}
            assert claimed <= {obj["metadata"]["uid"] for obj in objects}
    assert {key: value for key, value in stored.items() if value} == saved


def test_a_snapshot_is_never_replaced(tmp_path):
    home = Home("shop", tmp_path)
    home.create()
    snapshots.save(home, "before", {"/registry/a": b"1"})
    with pytest.raises(ClusterError, match="mk8s snapshot rm before --name shop"):
        snapshots.save(home, "before", {"/registry/a": b"2"})
    assert snapshots.load(home, "before") == {"/registry/a": b"1"}
