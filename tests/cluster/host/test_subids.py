"""Subordinate ids come from the files, or from the provider that nsswitch.conf names."""

import os
import pwd

import pytest

from minik8s.cluster.host import subids

NAME = pwd.getpwuid(os.getuid()).pw_name


@pytest.fixture
def host(tmp_path, monkeypatch):
    """Return a function that writes the host's nsswitch.conf, its two files of ids, and its getsubids."""
    monkeypatch.setattr(subids, "_NSSWITCH", tmp_path / "nsswitch.conf")
    monkeypatch.setattr(subids, "Path", lambda file: tmp_path / os.path.basename(file))
    monkeypatch.setenv("PATH", str(tmp_path))

    def write(nsswitch, ids, getsubids=""):
        (tmp_path / "nsswitch.conf").write_text(nsswitch)
        for file in ("subuid", "subgid"):
            (tmp_path / file).write_text(ids)
        if getsubids:
            (tmp_path / "getsubids").write_text(f"#!/bin/sh\n{getsubids}\n")
            (tmp_path / "getsubids").chmod(0o755)

    return write


def refusal():
    with pytest.raises(subids.Unavailable) as raised:
        subids.find(os.getuid())
    return raised.value


@pytest.mark.parametrize("nsswitch", ["passwd: sss\n", "#subid: sss\n", "subid:\tfiles sss\n"])
def test_without_a_provider_the_first_range_of_the_files_that_is_large_enough_counts(host, nsswitch):
    host(nsswitch, f"{NAME}:broken\n{NAME}:5:10\nother:7:65536\n{os.getuid()}:200000:70000\n", "exit 1")
    assert subids.find(os.getuid()) == ((200000, 65535), (200000, 65535))


def test_a_provider_takes_the_place_of_the_files(host):
    listing = '[ "$1" = -g ] && echo "0: a b 4000000 65536" || printf "0: a b 9 10\\n1: a b 3000000 65536\\n"'
    host("passwd: files\nsubid: sss\n", f"{NAME}:100000:65536\n", listing)
    assert subids.find(os.getuid()) == ((3000000, 65535), (4000000, 65535))


def test_a_user_to_whom_the_provider_gives_no_ids_is_not_sent_to_the_files(host):
    host("subid: sss\n", "", "echo Error fetching ranges >&2; exit 1")
    unavailable = refusal()
    assert "the provider sss" in str(unavailable)
    assert "Error fetching ranges" in str(unavailable)
    assert "administrator" in unavailable.fix
    assert not unavailable.commands


def test_a_provider_needs_getsubids(host):
    host("subid: sss\n", "")
    assert str(refusal()).startswith("getsubids is missing")


def test_a_file_that_cannot_be_read_is_not_said_to_lack_the_ids(host, tmp_path):
    (tmp_path / "subuid").mkdir()
    assert str(refusal()) == "/etc/subuid cannot be read (Is a directory)"
