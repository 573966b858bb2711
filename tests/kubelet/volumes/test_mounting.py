import subprocess
from pathlib import Path

import pytest

from minik8s.kubelet.volumes import mounting

pytestmark = pytest.mark.root


def test_mounts_under_a_shared_directory_propagate_out_of_the_container(tmp_path: Path) -> None:
    folder = tmp_path / "pods"
    for name in ("before", "disk", "target"):
        (folder / name).mkdir(parents=True)
    (folder / "disk" / "file").touch()
    mounting.mount_tmpfs(folder / "before")
    (folder / "before" / "kept").touch()
    try:
        for _ in range(2):
            mounting.share(folder)
        # Where the parent is shared already, as under systemd, the directory needs no mount of its own.
        assert sorted(mounting.below(folder)) in ([folder, folder / "before"], [folder / "before"])
        assert (folder / "before" / "kept").exists()
        elsewhere = ["unshare", "--mount", "--propagation", "unchanged", "mount", "--bind"]
        subprocess.run([*elsewhere, folder / "disk", folder / "target"], check=True)
        assert (folder / "target" / "file").exists()
    finally:
        for path in reversed(mounting.below(folder)):
            mounting.unmount(path)
