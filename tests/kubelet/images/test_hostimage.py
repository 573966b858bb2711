import io

import pytest

from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import host, hostimage


@pytest.fixture
def usr(tmp_path, monkeypatch):
    usr = tmp_path / "usr"
    for path in ("bin/sh", "lib/libc", "local/bin/tool", "local/state/key", "../secret"):
        (usr / path).parent.mkdir(parents=True, exist_ok=True)
        (usr / path).touch()
    for name, target in (
        ("bin/alias", "sh"),
        ("bin/outside", "../../secret"),
        ("bin/broken", "none"),
        ("opt", "local"),
    ):
        (usr / name).symlink_to(target)
    monkeypatch.setattr(host, "programs", lambda: [str(usr)])
    return usr


@pytest.mark.parametrize(
    ("volumes", "excluded", "mounted"),
    [
        ([], [], [""]),
        (["/lib"], [], [""]),
        ([""], [], []),
        (["/bin/new/file"], [], ["/bin/alias", "/bin/sh", "/lib", "/local", "/opt"]),
        (["/new", "/lib/"], [], ["/bin", "/local", "/opt"]),
        ([], ["/local/state"], ["/bin", "/lib", "/local/bin"]),
    ],
)
def test_a_program_directory_is_split_only_around_what_a_bind_mount_would_cover(usr, volumes, excluded, mounted):
    volumes = [Mount(f"{usr}{path}", "/volume") for path in volumes]
    mounts = hostimage.program_mounts(volumes, [f"{usr}{path}" for path in excluded], recursive=False)
    assert [mount.container_path.removeprefix(str(usr)) for mount in mounts] == mounted
    assert all(mount.readonly for mount in mounts)


def test_the_host_image_is_reproducible():
    first, second = io.BytesIO(), io.BytesIO()
    hostimage.write(first)
    hostimage.write(second)
    assert first.getvalue() == second.getvalue() != b""
