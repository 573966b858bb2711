import os
from pathlib import Path

import pytest

from minik8s.kubelet.cri.shim import syscalls
from minik8s.util.host import trees


def test_remove_deletes_the_tree_without_following_symlinks(tmp_path: Path) -> None:
    kept, tree = tmp_path / "kept", tmp_path / "tree"
    kept.mkdir()
    (kept / "file").touch()
    for name in ("a/b/c", "a/d", "e"):
        (tree / name).mkdir(parents=True)
        (tree / name / "file").touch()
    (tree / "a" / "folder").symlink_to(kept)
    (tree / "a" / "file").symlink_to(kept / "file")
    os.mkfifo(tree / "pipe")
    trees.remove(tree)
    trees.remove(tree)
    assert [path.name for path in tmp_path.rglob("*")] == ["kept", "file"]


def test_remove_copes_with_any_depth_and_mode(tmp_path: Path) -> None:
    folder = os.open(tmp_path, os.O_RDONLY)
    for depth in range(2500):  # beyond the recursion limit, the usual limit of open files, and PATH_MAX
        os.mkdir("tree", dir_fd=folder)
        parent, folder = folder, os.open("tree", os.O_RDONLY, dir_fd=folder)
        if depth:
            os.fchmod(parent, (0, 0o400, 0o500, 0o300)[depth % 4])
        os.close(parent)
    os.close(folder)
    trees.remove(tmp_path / "tree")
    assert os.listdir(tmp_path) == []


def test_remove_refuses_a_symlink_in_place_of_the_tree(tmp_path: Path) -> None:
    (tmp_path / "kept/folder").mkdir(parents=True)
    (tmp_path / "link").symlink_to("kept")
    with pytest.raises(OSError, match="link"):
        trees.remove(tmp_path / "link")
    trees.remove(tmp_path / "link", ignore_errors=True)
    assert (tmp_path / "link/folder").exists()


@pytest.mark.root
@pytest.mark.parametrize("place", ["mounted", "deep/er/mounted"])
def test_remove_leaves_mounted_contents_intact(tmp_path: Path, place: str) -> None:
    kept, target = tmp_path / "kept", tmp_path / "tree" / place
    kept.mkdir()
    (kept / "file").touch()
    target.mkdir(parents=True)
    syscalls.mount(str(kept), str(target), "", syscalls.MS_BIND)
    try:
        with pytest.raises(OSError, match="busy"):
            trees.remove(tmp_path / "tree")
        assert (kept / "file").exists()
    finally:
        mounted = [line.split()[4] for line in Path("/proc/self/mountinfo").read_text().splitlines()]
        for found in [path for path in mounted if path.startswith(f"{tmp_path}/tree/")]:
            syscalls.umount(found)
