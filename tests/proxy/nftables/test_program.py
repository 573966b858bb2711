"""Tests for the errors on hosts where the nftables mode is unusable."""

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
