"""A restore that fails removes only what it created."""

from minik8s.etcd_raft.etcdutl import restore


def test_a_failed_restore_leaves_the_directory_that_the_user_prepared(tmp_path):
    snapshot = tmp_path / "snapshot"
    snapshot.write_bytes(b"no snapshot at all".ljust(1024, b"."))
    (tmp_path / "prepared").mkdir()
    for name in ("prepared", "new"):
        assert restore.main(["restore", str(snapshot), f"--data-dir={tmp_path / name}", "--skip-hash-check"]) == 1
    assert sorted(path.name for path in tmp_path.rglob("*")) == ["prepared", "snapshot"]
