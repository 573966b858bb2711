import os
from pathlib import Path

import pytest

from minik8s.kubelet import trees
from minik8s.kubelet.cri.shim import syscalls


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
