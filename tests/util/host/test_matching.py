import os

from minik8s.util.host.matching import matching


def test_a_directory_that_vanishes_during_the_search_is_left_out(tmp_path, monkeypatch):
    for name in ("gone", "kept"):
        (tmp_path / name).mkdir()
    (tmp_path / "kept/.file").touch()
    scandir = os.scandir

    def after_removal(path):
        if os.path.basename(path) == "gone":
            os.rmdir(path)
        return scandir(path)

    monkeypatch.setattr(os, "scandir", after_removal)
    assert matching(tmp_path, "*/*") == [tmp_path / "kept/.file"]
    assert not (tmp_path / "gone").exists()
