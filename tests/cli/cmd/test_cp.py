"""Tests that ``mk8s cp`` extracts a container's archive only into the target directory."""

import io
import tarfile
from pathlib import Path

import pytest

from minik8s.cli.cmd.cp import FileSpec, parse_file_spec, unpack


def archive(*members: tuple[str, bytes, bytes]) -> tarfile.TarFile:
    """Build a tar archive from ``(name, type, content or link target)`` members."""
    file = io.BytesIO()
    with tarfile.open(fileobj=file, mode="w") as made:
        for name, kind, content in members:
            member = tarfile.TarInfo(name)
            member.type = kind
            if kind == tarfile.REGTYPE:
                member.size = len(content)
                made.addfile(member, io.BytesIO(content))
            else:
                member.linkname = content.decode()
                made.addfile(member)
    file.seek(0)
    return tarfile.open(fileobj=file)


def test_malicious_archive_cannot_write_outside_the_target(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    sent = archive(
        ("logs/good", tarfile.REGTYPE, b"one"),
        ("logs/../../up", tarfile.REGTYPE, b"bad"),
        ("/etc/absolute", tarfile.REGTYPE, b"bad"),
        ("logs/link", tarfile.SYMTYPE, str(tmp_path).encode()),
        ("logs/link/through", tarfile.REGTYPE, b"two"),
    )
    unpack(sent, "/logs", tmp_path / "target", keep=True)
    found = {str(p.relative_to(tmp_path)) for p in tmp_path.rglob("*") if p.is_file()}
    assert found == {"target/good", "target/link/through"}
    assert not (tmp_path / "target" / "link").is_symlink()
    assert capsys.readouterr().err.count("warning: ") == 3


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("web-0:/srv", FileSpec("web-0", "", "/srv")),
        ("shop/web-0:/srv", FileSpec("web-0", "shop", "/srv")),
        ("./a/b:c", FileSpec("", "", "./a/b:c")),
        ("/tmp/file", FileSpec("", "", "/tmp/file")),
    ],
)
def test_file_spec_parses_as_a_pod_path_or_a_local_path(text: str, meant: FileSpec) -> None:
    assert parse_file_spec(text) == meant
