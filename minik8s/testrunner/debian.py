"""Unpacks programs from another release of Debian for the tests, without installing them."""

import os
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from minik8s.util.host import programs

_MIRROR = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian"


def unpack(suite: str, packages: Sequence[str], target: Path) -> None:
    """Create ``target`` with the files of these packages, completely or not at all. Raises CalledProcessError."""
    with tempfile.TemporaryDirectory(dir=target.parent) as name:
        scratch = Path(name)
        (scratch / "lists/partial").mkdir(parents=True)
        (scratch / "sources.list").write_text(f"deb {_MIRROR} {suite} main\n")
        settings = {
            "Dir::Etc::SourceList": scratch / "sources.list",
            "Dir::Etc::SourceParts": "-",
            "Dir::State::Lists": scratch / "lists",
            "Dir::State::Status": os.devnull,
            "Dir::Cache": scratch,
            "APT::Sandbox::User": "root",
            "Acquire::Languages": "none",
        }
        apt = ["apt-get", "-qq", *(f"--option={key}={value}" for key, value in settings.items())]
        programs.run_attached([*apt, "update"], stdin=subprocess.DEVNULL, check=True)
        programs.run_attached([*apt, "download", *packages], stdin=subprocess.DEVNULL, cwd=scratch, check=True)
        for package in scratch.glob("*.deb"):
            programs.run_attached(["dpkg-deb", "--extract", package, scratch / "root"], check=True)
        (scratch / "root").rename(target)
