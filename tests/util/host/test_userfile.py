"""An edit changes a user's file and nothing about it, and waits for whoever else edits it."""

import errno
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from minik8s.util.host import userfile


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "config"
    path.write_bytes(b"old content")
    return path


@pytest.mark.parametrize("data", [b"", b"new", b"new and longer content"])
def test_every_name_of_the_file_shows_the_edit(file, tmp_path, data):
    file.chmod(0o664)
    os.link(file, tmp_path / "hard")
    (tmp_path / "soft").symlink_to(file)
    before = file.stat()
    userfile.write(tmp_path / "soft", data)
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == dict.fromkeys(
        ["config", "hard", "soft"], data
    )
    assert file.stat()[:6] == before[:6]  # mode, inode, device, links, owner, group


@pytest.mark.root
def test_bind_mounted_file_can_be_edited(file, tmp_path):
    (tmp_path / "mounted").touch()
    code = "from minik8s.util.host.userfile import Path, write; write(Path('mounted'), b'new')"
    script = 'mount --bind config mounted && exec "$0" -c "$1"'
    subprocess.run(["unshare", "--mount", "sh", "-c", script, sys.executable, code], cwd=tmp_path, check=True)
    assert file.read_bytes() == b"new"


def test_parallel_edits_through_two_names_are_all_stored(file, tmp_path):
    (tmp_path / "soft").symlink_to(file)

    def append(number):
        path = tmp_path / ("config", "soft")[number % 2]
        with userfile.locked(path):
            userfile.write(path, path.read_bytes() + b"+")

    with ThreadPoolExecutor(6) as pool:
        list(pool.map(append, range(6)))
    assert file.read_bytes() == b"old content++++++"


def test_lock_of_another_program_stays_and_is_named(file, tmp_path, monkeypatch):
    monkeypatch.setattr(userfile, "_LOCK_TIMEOUT", 0)
    (tmp_path / "config.lock").touch(mode=0)
    with pytest.raises(userfile.EditError, match=f"remove {file}.lock"):
        userfile.write(file, b"new")
    userfile.substitute(file, [(b"absent", b"new")])
    assert file.read_bytes() == b"old content"
    assert (tmp_path / "config.lock").exists()


def test_lock_of_a_killed_command_is_taken_over(file, tmp_path):
    code = "import os, minik8s.util.host.userfile as u\nwith u.locked('config'): os._exit(0)"
    subprocess.run([sys.executable, "-c", code], cwd=tmp_path, check=True)
    assert (tmp_path / "config.lock").exists()
    userfile.write(file, b"new")
    assert os.listdir(tmp_path) == ["config"]


@pytest.mark.parametrize("failure", [KeyboardInterrupt(), OSError(errno.ENOSPC, "full")])
def test_interrupted_edit_leaves_the_old_content(file, tmp_path, monkeypatch, failure):
    truncate = os.ftruncate

    def fail_once(*_):
        monkeypatch.setattr(os, "ftruncate", truncate)
        raise failure

    monkeypatch.setattr(os, "ftruncate", fail_once)
    with pytest.raises(type(failure)):
        userfile.write(file, b"new and longer content")
    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"config": b"old content"}


def test_special_file_is_refused(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(userfile.EditError, match="not a regular file"):
        userfile.write(tmp_path / "pipe", b"new")
