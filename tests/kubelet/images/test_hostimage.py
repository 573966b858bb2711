import io
from functools import partial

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


def test_the_fingerprint_changes_with_the_contents_and_not_otherwise(tmp_path):
    etc = tmp_path / "etc"
    (etc / "alternatives").mkdir(parents=True)
    (etc / "ssl/certs").mkdir(parents=True)
    changes = [
        lambda: (etc / "alternatives/java").symlink_to("/usr/bin/java-17"),
        lambda: (etc / "ssl/certs/ca-certificates.crt").write_text("one CA"),
        lambda: (etc / "ssl/certs/ca-certificates.crt").write_text("a second CA"),
        lambda: (etc / "java-17-openjdk").mkdir(),
        lambda: (tmp_path / "lib32").symlink_to("usr/lib32"),
    ]
    for change in changes:
        before = host.fingerprint(tmp_path)
        (etc / "shadow").write_text(before)
        assert host.fingerprint(tmp_path) == before
        change()
        assert host.fingerprint(tmp_path) != before


def test_the_host_layer_follows_the_machine_and_keeps_the_old_one(tmp_path, monkeypatch):
    (tmp_path / "etc/alternatives").mkdir(parents=True)
    monkeypatch.setattr(host, "contents", partial(host.contents, tmp_path))
    monkeypatch.setattr(host, "fingerprint", partial(host.fingerprint, tmp_path))
    layer = host.HostLayer(tmp_path / "layers")
    old = layer.directory / layer.name
    (tmp_path / "etc/alternatives/java").symlink_to("/usr/bin/java-17")
    assert (layer.directory / layer.name / "etc/alternatives/java").is_symlink()
    assert not list((old / "etc/alternatives").iterdir())
