"""The directories in which CSI drivers mount volumes."""

import pytest

from minik8s.kubelet.volumes.csi.mountpoints import MountPoint, VolumeData


def test_only_an_empty_mount_point_is_removed(tmp_path):
    point = MountPoint(tmp_path / "volume", "mount")
    point.write(VolumeData("driver", "handle"))
    point.target.mkdir()
    (point.target / "data").touch()
    with pytest.raises(OSError, match="not empty"):
        point.remove()
    assert point.read() == VolumeData("driver", "handle")

    (point.target / "data").unlink()
    point.remove()
    assert not point.folder.exists()
