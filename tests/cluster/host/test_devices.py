"""Which mounts on a device ``doctor`` reports."""

import pytest

from minik8s.cluster.host.devices import stray_mounts
from minik8s.util.linux import mounts

MACHINE = ["2 1 0:5 / /dev rw shared:2 - devtmpfs udev rw"]
CONTAINER = ["2 1 0:60 / /dev rw - tmpfs tmpfs rw"]
BOUND = "3 2 0:5 /null /dev/null rw master:2 - devtmpfs udev rw"
MESSAGE = "8:1 /root/.mk8s/pods/a/containers/main/0//deleted /dev/null rw shared:1 - ext4 /dev/sda1 rw"


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        pytest.param([*MACHINE, "3 2 0:20 / /dev/shm rw - tmpfs tmpfs rw"], [], id="a clean machine"),
        pytest.param([*MACHINE, f"3 2 {MESSAGE}"], ["/dev/null"], id="a termination message"),
        pytest.param([*MACHINE, f"3 2 {MESSAGE}", f"4 3 {MESSAGE}"], ["/dev/null"] * 2, id="two of them"),
        pytest.param([*MACHINE, "3 2 0:5 /urandom /dev/random rw - devtmpfs udev rw"], ["/dev/random"], id="a device"),
        pytest.param([*CONTAINER, BOUND], [], id="a rootless container"),
        pytest.param([*CONTAINER, "3 2 0:50 /null /dev/null rw - tmpfs tmpfs rw"], [], id="a nested container"),
        pytest.param([*CONTAINER, "3 2 0:5 /urandom /dev/random rw - devtmpfs udev rw"], [], id="docker run -v"),
        pytest.param([*CONTAINER, "3 2 0:21 /0 /dev/console rw - devpts devpts rw"], [], id="docker run -t"),
        pytest.param([*CONTAINER, f"3 2 {MESSAGE}"], ["/dev/null"], id="a message in a container"),
        pytest.param([*CONTAINER, BOUND, f"4 3 {MESSAGE}"], ["/dev/null"], id="a message on the engine's mount"),
    ],
)
def test_only_mounts_that_cover_a_device_are_stray(lines, expected):
    assert stray_mounts(mounts.parse("\n".join(lines))) == expected
