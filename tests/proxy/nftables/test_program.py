"""Tests for the errors on hosts where the nftables mode is unusable, and for what a start runs."""

import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.proxy.nftables.program import Nftables


async def test_missing_nft_error_says_what_to_install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert await Nftables().why_unusable() == (
        "could not find nftables binary: there is no nft (Debian: apt install nftables)"
    )


async def test_an_old_nft_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An old nft parses the whole ruleset first and fails on rules that it does not know."""
    program = tmp_path / "nft"
    program.write_text("#!/bin/sh\necho 'nftables v0.9.8 (E.D.S.)'\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/bin")
    found = await Nftables().why_unusable()
    assert found == "nft version must be v1.0.1 or later (got nftables v0.9.8 (E.D.S.))"


_PRESENT = """
import asyncio, os
from minik8s.proxy.nftables.program import Nftables

async def main():
    nft = Nftables(family=6)
    path = os.environ["PATH"]
    os.environ["PATH"] = "/nonexistent"
    print(await nft.present())
    os.environ["PATH"] = path
    await nft.write("add table ip6 kube-proxy; add chain ip6 kube-proxy old")
    print(await nft.present())

asyncio.run(main())
"""


@pytest.mark.root
@pytest.mark.binary("nft", "unshare")
def test_nft_lists_the_table_only_if_it_exists() -> None:
    output = subprocess.check_output(["unshare", "--net", sys.executable, "-c", _PRESENT], text=True)
    assert output.splitlines() == ["(set(), set())", "({'old'}, set())"]
