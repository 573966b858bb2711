import os
from pathlib import Path

import pytest

from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.volumes import envfile

TEXT = """
# written by an init container
A='one'   # with a comment
  B='two
lines # and no comment'
C= 'nothing'
D=''
LAST='x'"""


@pytest.mark.parametrize(
    ("key", "value"),
    [("A", "one"), ("B", "two\nlines # and no comment"), ("C", ""), ("D", ""), ("LAST", "x"), ("E", None)],
)
def test_single_quoted_values_are_parsed(tmp_path: Path, key: str, value: str | None) -> None:
    (tmp_path / "env").write_text(TEXT)
    assert envfile.variable(str(tmp_path), "env", key) == value


@pytest.mark.parametrize("line", ["A=x", "A=", 'A="x"', "A='x' y", "A='x", "A ='x'", "A", "='x'"])
def test_invalid_line_is_rejected_with_its_line_number(tmp_path: Path, line: str) -> None:
    (tmp_path / "env").write_text(f"FIRST='1'\n{line}\n")
    assert envfile.variable(str(tmp_path), "env", "FIRST") == "1"
    with pytest.raises(ContainerFailure, match="'env' at line 2"):
        envfile.variable(str(tmp_path), "env", "NONE")


def test_symlinks_cannot_escape_the_volume_and_only_regular_files_are_read(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("A='the host'")
    volume = tmp_path / "volume"
    volume.mkdir()
    (volume / "link").symlink_to("../secret")
    (volume / "absolute").symlink_to(tmp_path / "secret")
    for missing in ("link", "absolute", "none"):
        with pytest.raises(ContainerFailure, match="No such file"):
            envfile.variable(str(volume), missing, "A")
    os.mkfifo(volume / "pipe")
    for odd in ("pipe", "."):
        with pytest.raises(ContainerFailure, match="is not a file"):
            envfile.variable(str(volume), odd, "A")
    (volume / "large").write_bytes(b"#" * (1 << 20) + b"\n")
    with pytest.raises(ContainerFailure, match="larger than 1 MiB"):
        envfile.variable(str(volume), "large", "A")
