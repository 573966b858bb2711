"""``mk8s.local/host`` has only the files that every user of the machine may read."""

import os
import time
from pathlib import Path

import pytest

from minik8s.kubelet.cri import hostprograms
from minik8s.kubelet.cri.native import survey
from minik8s.kubelet.cri.shim import private
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import host

pytestmark = pytest.mark.linux


def write(path: Path, mode: int) -> None:
    path.write_text(f"{path.name}\n")
    path.chmod(mode)


@pytest.fixture
def usr(tmp_path, monkeypatch):
    """A program directory with a public file, a private one, and a private directory."""
    usr = tmp_path / "usr"
    for name, mode in (("", 0o755), ("etc", 0o755), ("data", 0o750)):
        (usr / name).mkdir()
        (usr / name).chmod(mode)
    for name, mode in (("etc/public", 0o644), ("etc/key", 0o640), ("data/table", 0o644)):
        write(usr / name, mode)
    (usr / "link").symlink_to("etc/key")
    (usr / "settings").symlink_to("etc")
    monkeypatch.setattr(private, "LOCAL", str(usr))
    monkeypatch.setattr(host, "programs", lambda: [str(usr)])
    monkeypatch.setattr(host, "listings_directory", lambda directory: directory)
    return usr


def found(usr: Path) -> list[str]:
    return [os.path.relpath(path, usr) for path in private.find([str(usr)], str(usr.parent))]


def test_a_later_search_finds_new_files_and_new_modes(usr):
    assert found(usr) == ["data", "etc/key"]
    write(usr / "etc/later", 0o600)
    assert found(usr) == ["data", "etc/key", "etc/later"]
    (usr / "etc/public").chmod(0o600)
    (usr / "etc/key").chmod(0o644)
    assert found(usr) == ["data", "etc/later", "etc/public"]


def test_new_files_and_modes_are_found_deep_in_the_distributions_files_too(usr, monkeypatch):
    monkeypatch.setattr(private, "LOCAL", "/nowhere")
    assert found(usr) == ["data", "etc/key"]
    write(usr / "etc/later", 0o600)
    assert found(usr) == ["data", "etc/key", "etc/later"]
    (usr / "etc/public").chmod(0o600)
    assert found(usr) == ["data", "etc/key", "etc/later", "etc/public"]


def test_a_new_mode_of_the_users_own_file_is_found_in_an_old_directory(usr, monkeypatch):
    monkeypatch.setattr(private, "_ALWAYS_LISTED", 1)
    (usr / "newer").mkdir()
    (usr / "newer").chmod(0o755)
    while (usr / "newer").stat().st_ctime_ns <= (usr / "etc").stat().st_ctime_ns:  # the kernel's clock is coarse
        os.utime(usr / "newer")
    public = usr / "etc/public"
    assert str(public) not in private.find_for_user([str(usr)], str(usr.parent))
    public.chmod(0o600)
    assert str(public) in private.find_for_user([str(usr)], str(usr.parent))


def test_a_users_container_is_kept_from_private_files_in_directories_that_the_user_cannot_write(usr, monkeypatch):
    monkeypatch.setattr(private, "users_own", lambda _: [])

    def surveyed():
        return [os.path.relpath(path, usr) for path in survey.private_paths([str(usr)], str(usr.parent))]

    assert surveyed() == ["data", "etc/key"]
    write(usr / "etc/later", 0o640)
    monkeypatch.setattr(survey, "_search", None)  # a directory with the user's files needs no new search
    assert surveyed() == ["data", "etc/key", "etc/later"]


def test_a_survey_is_repeated_for_a_new_application_and_after_some_minutes(usr, monkeypatch):
    monkeypatch.setattr(private, "users_own", lambda _: [])
    searches = []
    search = survey._search
    monkeypatch.setattr(survey, "_search", lambda *arguments: searches.append(1) or search(*arguments))
    arguments = ([str(usr)], str(usr.parent))
    assert survey.private_paths(*arguments) == survey.private_paths(*arguments)
    assert len(searches) == 1
    before = usr.stat().st_ctime_ns
    (usr / "app").mkdir(mode=0o700)
    while usr.stat().st_ctime_ns == before:  # the kernel's clock is coarse
        os.utime(usr)
    assert str(usr / "app") in survey.private_paths(*arguments)
    later = time.time() + 301
    monkeypatch.setattr(time, "time", lambda: later)
    survey.private_paths(*arguments)
    assert len(searches) == 3


def test_an_old_directory_is_listed_once_an_hour(usr, monkeypatch):
    monkeypatch.setattr(private, "_ALWAYS_LISTED", 1)
    listed = []
    list_directory = private._list
    monkeypatch.setattr(private, "_list", lambda path, *rest: listed.append(path) or list_directory(path, *rest))
    assert found(usr) == found(usr) == ["data", "etc/key"]
    assert len(listed) == 2 + 1
    later = time.time() + 3601
    monkeypatch.setattr(time, "time", lambda: later)
    assert found(usr) == ["data", "etc/key"]
    assert len(listed) == 2 + 1 + 2


@pytest.mark.parametrize(
    ("volume", "expected"),
    [
        (None, {".": "usr", "data": "empty-directory", "etc/key": "empty-file"}),
        ("data", {".": "usr", "etc/key": "empty-file"}),
        ("data/table", {"etc": "etc", "settings": "etc", "etc/key": "empty-file", "settings/key": "empty-file"}),
    ],
)
async def test_an_engine_gets_mounts_that_cover_private_files_also_behind_links(usr, volume, expected):
    volumes = [Mount(str(usr / volume), "/volume")] if volume else []
    mounts = await hostprograms.mounts(volumes, [], usr.parent, recursive=False)
    assert {os.path.relpath(each.container_path, usr): Path(each.host_path).name for each in mounts} == expected
