"""A follower of a log skips no file, whenever the log is rotated."""

from minik8s.kubelet.server import logs


def test_rotation_just_after_the_listing_skips_no_file(tmp_path, monkeypatch):
    path = tmp_path / "main.log"
    first = tmp_path / "main.log.20260101-000001.000000000"
    second = tmp_path / "main.log.20260101-000002.000000000"
    first.write_text("first")
    path.write_text("second")
    listing = logs.rotated

    def list_then_rotate(log):
        found = [*listing(log)]
        if not second.exists():
            path.rename(second)
            path.write_text("third")
        return found

    monkeypatch.setattr(logs, "rotated", list_then_rotate)
    with first.open("rb") as file, logs._open_successor(path, file) as following:
        assert following.read() == b"second"
