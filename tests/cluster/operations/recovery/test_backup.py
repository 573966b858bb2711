"""Backups of a stopped cluster, and archives that are none."""

import errno
import io
import json
import os
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.recovery import backup, packing, saving
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.operations.stopped import KEY, VALUE, stopped_cluster, stored

QUIET = Progress(quiet=True)
VOLUME = "nodes/node-1/local-volumes/pvc-1"


@pytest.fixture(scope="module")
def saved(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a backup of a cluster with one volume."""
    parent = tmp_path_factory.mktemp("saved")
    home = stopped_cluster(parent)
    volume = home.path / VOLUME
    (volume / "read-only").mkdir(parents=True)
    (volume / "read-only/notes").write_text("first")
    (volume / "read-only/notes").chmod(0o640)
    (volume / "read-only").chmod(0o555)
    (volume / "same").hardlink_to(volume / "read-only/notes")
    (volume / "outside").symlink_to("/etc")
    if os.geteuid() == 0:
        os.chown(volume / "same", 999, 998)
    saving.save(home, parent / "backup.tgz", QUIET)
    return parent / "backup.tgz"


def test_a_restore_has_the_objects_and_the_volumes_as_they_were(saved: Path, tmp_path: Path) -> None:
    home = Home("other", tmp_path)
    backup.restore(saved, home, QUIET)
    assert (Spec.load(home).name, stored(home)) == ("other", {KEY: VALUE})
    volume = home.path / VOLUME
    for name in ("read-only", "read-only/notes", "same", "outside"):
        before, after = (os.lstat(root / VOLUME / name) for root in (saved.parent / "demo", home.path))
        for field in ("st_mode", "st_uid", "st_gid", "st_nlink"):
            assert getattr(before, field) == getattr(after, field), (name, field)
    assert ((volume / "same").read_text(), os.readlink(volume / "outside")) == ("first", "/etc")


def test_the_files_of_whoever_saved_it_belong_to_whoever_restores_it(saved: Path, tmp_path: Path) -> None:
    with tarfile.open(saved) as old, tarfile.open(tmp_path / "theirs.tgz", "w:gz") as new:
        for entry in old:
            entry.uid, entry.gid = 4321, 1234
            new.addfile(entry, old.extractfile(entry) if entry.isreg() else None)
    home = Home("other", tmp_path)
    backup.restore(tmp_path / "theirs.tgz", home, QUIET)
    restored = (home.path / VOLUME / "same").stat()
    assert (restored.st_uid, restored.st_gid) == (os.geteuid(), os.getegid())


def test_owners_that_cannot_be_restored_are_dropped_only_on_request(saved, tmp_path, monkeypatch) -> None:
    def chown(*_, **__):
        raise PermissionError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(os, "chown", chown)
    home = Home("other", tmp_path)
    with pytest.raises(ClusterError, match="beyond this user; nothing was changed: restore as root"):
        backup.restore(saved, home, QUIET)
    assert not home.path.exists()
    monkeypatch.setenv("MK8S_ALLOW_UNSUPPORTED", "1")
    backup.restore(saved, home, QUIET)
    assert (home.path / VOLUME / "same").read_text() == "first"


def existing_cluster(parent: Path) -> Home:
    home = Home("demo", parent)
    home.create()
    home.spec_file.write_text("{damaged")
    (home.path / "mine").write_text("precious")
    return home


def test_an_existing_cluster_is_replaced_only_on_request_and_kept(saved: Path, tmp_path: Path) -> None:
    home = existing_cluster(tmp_path)
    with pytest.raises(ClusterError, match="add --replace"):
        backup.restore(saved, home, QUIET)
    backup.restore(saved, home, QUIET, replace=True)
    assert (home.path / VOLUME / "same").read_text() == "first"
    assert [path.read_text() for path in tmp_path.glob(".replaced/*/demo/mine")] == ["precious"]


def test_a_dry_run_tries_the_file_and_leaves_nothing(saved: Path, tmp_path: Path) -> None:
    home = Home("demo", tmp_path / "home")
    backup.restore(saved, home, QUIET, dry_run=True)
    with tarfile.open(saved) as old, tarfile.open(tmp_path / "keyless.tgz", "w:gz") as new:
        for entry in (entry for entry in old if entry.name != "pki/ca.key"):
            new.addfile(entry, old.extractfile(entry) if entry.isreg() else None)
    with pytest.raises(ClusterError, match=r"ca\.key is missing"):
        backup.restore(tmp_path / "keyless.tgz", home, QUIET, dry_run=True)
    assert not [path for path in home.path.parent.iterdir() if path.is_dir()]


def test_save_does_not_overwrite_a_file(saved: Path) -> None:
    with pytest.raises(ClusterError, match="exists: remove it"):
        saving.save(Home("demo", saved.parent), saved, QUIET)


def test_save_fails_if_a_pod_writes_meanwhile(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    home = stopped_cluster(tmp_path / "home")
    (home.path / VOLUME).mkdir(parents=True)
    pack = packing.Packer.pack

    def pack_while_a_pod_writes(packer, path, name, status):
        yield from pack(packer, path, name, status)
        (home.path / VOLUME / "notes").write_text(name)

    monkeypatch.setattr(packing.Packer, "pack", pack_while_a_pod_writes)
    with pytest.raises(ClusterError, match=r"notes changed while it was being saved.*stop what writes to it"):
        saving.save(home, tmp_path / "backup.tgz", QUIET)
    assert os.listdir(tmp_path) == ["home"]


def test_save_refuses_a_missing_volume_and_names_what_it_leaves_out(tmp_path: Path) -> None:
    home = stopped_cluster(tmp_path / "home")
    spec = Spec.load(home)
    spec.config.flags = {"kubelet": ["--resolv-conf=/etc/resolv.conf"]}
    spec.save(home)
    metadata = {"annotations": {"pv.kubernetes.io/provisioned-by": "minik8s.io/local"}}
    volumes = {
        "pvc-1": {"metadata": metadata, "spec": {"local": {"path": f"/{VOLUME}"}}, "status": {"phase": "Bound"}},
        "share": {"metadata": {}, "spec": {"nfs": {}}},
    }
    values = {f"/registry/persistentvolumes/{name}": json.dumps(value).encode() for name, value in volumes.items()}
    datadirs.rebuild(home, spec, None, values, rewinds=False)
    (home.path / ".backup.killed").mkdir()
    (home.path / ".backup.killed/partial").symlink_to(tmp_path / ".earlier.tgz.1")
    (tmp_path / ".earlier.tgz.1").touch()
    with pytest.raises(ClusterError, match="the data of volume pvc-1 is missing"):
        saving.save(home, tmp_path / "backup.tgz", QUIET)
    assert [*tmp_path.glob("*.tgz*"), *home.path.glob(".backup.*")] == []

    (home.path / VOLUME).mkdir(parents=True)
    output = io.StringIO()
    saving.save(home, tmp_path / "backup.tgz", Progress(output))
    assert "volume share was not provisioned" in output.getvalue()
    assert "/etc/resolv.conf (--resolv-conf) is not in the backup" in output.getvalue()


@pytest.mark.root
@pytest.mark.parametrize("version", [1, 2])
def test_a_plain_users_image_layers_are_restored_for_root(saved: Path, tmp_path: Path, version: int) -> None:
    images = "nodes/.images"
    header = json.dumps({"format": version, "name": "demo", "location": "/old/demo"}).encode()
    repack = repacked(
        *({"name": images + name, "type": tarfile.DIRTYPE} for name in ("", "/seals", "/layers")),
        {"name": f"{images}/seals/a"},
        {
            "name": f"{images}/layers/a",
            "type": tarfile.DIRTYPE,
            "pax_headers": {"SCHILY.xattr.user.overlay.opaque": "y"},
        },
        {"name": f"{images}/layers/a/whiteout", "type": tarfile.CHRTYPE},
        contents={"backup.json": header},
    )
    (tmp_path / "theirs.tgz").write_bytes(repack(saved.read_bytes()))
    home = Home("other", tmp_path)
    backup.restore(tmp_path / "theirs.tgz", home, QUIET)
    assert os.getxattr(home.path / images / "layers/a", "trusted.overlay.opaque") == b"y"
    assert (home.path / images / "layers/a/whiteout").is_char_device()
    assert (home.path / images / "seals/a").exists() == (version == 2)  # format 1 lacks devices, which a seal counts


def repacked(*extra: dict, contents: dict[str, bytes | None] | None = None) -> Callable[[bytes], bytes]:
    """Return a function that appends entries to an archive, and replaces or, with None, removes files."""

    def repack(original: bytes) -> bytes:
        output = io.BytesIO()
        with tarfile.open(fileobj=io.BytesIO(original)) as old, tarfile.open(fileobj=output, mode="w:gz") as new:
            for entry in old:
                content = (contents or {}).get(entry.name, old.extractfile(entry).read() if entry.isreg() else b"")
                if content is not None:
                    entry.size = len(content)
                    new.addfile(entry, io.BytesIO(content))
            for fields in extra:
                entry = tarfile.TarInfo()
                for name, value in fields.items():
                    setattr(entry, name, value)
                new.addfile(entry, io.BytesIO())
        return output.getvalue()

    return repack


NOT_BACKUPS = {
    "empty": lambda _: b"",
    "text": lambda _: b"apiVersion: v1\n",
    "truncated": lambda content: content[: len(content) // 2],
    "without its checksum": lambda content: content[:-4],
    "a flipped bit": lambda content: content[:-6] + bytes([content[-6] ^ 1]) + content[-5:],
    "no header": repacked(contents={"backup.json": None}),
    "a newer format": repacked(contents={"backup.json": b'{"format": 99, "name": "demo", "location": "/x"}'}),
    "no store": repacked(contents={"store.db": None}),
    "a damaged store": repacked(contents={"store.db": bytes(4096 + 32)}),
    "an invalid spec": repacked(contents={"cluster.json": b'{"name": "demo", "nodes": "two"}'}),
    "a name that leads up": repacked({"name": "pki/../../../mine"}),
    "a name through a link": repacked(
        {"name": f"{VOLUME}/up", "type": tarfile.SYMTYPE, "linkname": "../../../../../.."}, {"name": f"{VOLUME}/up/x"}
    ),
    "a hard link to elsewhere": repacked({"name": "x", "type": tarfile.LNKTYPE, "linkname": "../../demo/mine"}),
    "a volume that is a link": repacked({"name": f"{VOLUME}0", "type": tarfile.SYMTYPE, "linkname": "../.."}),
    "a device among the keys": repacked({"name": "pki/null", "type": tarfile.CHRTYPE, "devmajor": 1, "devminor": 3}),
    "pid files": repacked({"name": "run", "type": tarfile.DIRTYPE}),
    "a header past the limit": repacked({"name": "x", "pax_headers": {"comment": "x" * (1 << 20)}}),
    "a name past the limit": repacked({"name": "x" * 5000}),
    "a hard link to a link": repacked(
        {"name": f"{VOLUME}/out", "type": tarfile.SYMTYPE, "linkname": "/etc/hostname"},
        {"name": "x", "type": tarfile.LNKTYPE, "linkname": f"{VOLUME}/out"},
    ),
    "a sparse key": repacked({"name": "pki/x", "pax_headers": {"GNU.sparse.map": "0,0", "GNU.sparse.size": "9000"}}),
    "a name twice": repacked({"name": "pki/ca.key"}),
}


@pytest.mark.parametrize("kind", NOT_BACKUPS)
def test_a_bad_archive_is_refused_and_changes_nothing(saved: Path, tmp_path: Path, kind: str) -> None:
    home = existing_cluster(tmp_path / "home")
    file = tmp_path / "bad.tgz"
    file.write_bytes(NOT_BACKUPS[kind](saved.read_bytes()))
    before = set(tmp_path.rglob("*"))
    with pytest.raises(ClusterError, match=r"bad\.tgz is damaged, or not from mk8s backup save .* nothing was changed"):
        backup.restore(file, home, QUIET, replace=True)
    assert set(tmp_path.rglob("*")) - before == {tmp_path / "home/.demo.lock"}
    assert (home.path / "mine").read_text() == "precious"
