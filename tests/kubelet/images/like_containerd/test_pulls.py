import asyncio
import os
import stat
import subprocess
from contextlib import closing

import pytest

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore import registry as client
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.images.logins import sources
from minik8s.util.backoff import Backoff
from tests.kubelet.cri.conftest import CONTAINERD, own_containerd  # noqa: F401 - a fixture
from tests.kubelet.images.like_containerd import layers, registries
from tests.kubelet.images.like_containerd.mock import Registry

pytestmark = [pytest.mark.root, pytest.mark.long, *CONTAINERD]

#: Later than any time in a layer but the unpacking's own.
RECENT = range(1_700_000_000, 1 << 32)


def situations(*tables):
    return pytest.mark.parametrize(
        "prepare", [pytest.param(prepare, id=name) for table in tables for name, prepare in table.items()]
    )


def describe(path):
    info = path.lstat()
    fields = {"mode": oct(info.st_mode), "owner": (info.st_uid, info.st_gid), "device": info.st_rdev}
    fields["xattrs"] = {
        name: os.getxattr(path, name, follow_symlinks=False) for name in os.listxattr(path, follow_symlinks=False)
    }
    if stat.S_ISDIR(info.st_mode):
        return fields
    fields |= {"links": info.st_nlink, "time": "recent" if int(info.st_mtime) in RECENT else info.st_mtime}
    if stat.S_ISLNK(info.st_mode):
        fields["target"] = os.readlink(path)
    if stat.S_ISREG(info.st_mode):
        fields["content"] = path.read_bytes()
    return fields


def files_in(mount):
    """Describe the files below a mount point, and unmount it."""
    try:
        return {str(path.relative_to(mount)): describe(path) for path in mount.rglob("*")}
    finally:
        subprocess.run(["umount", mount], check=True)


class Pulls:
    """Each method pulls the registry's image, and returns its files, or the error as a text."""

    def __init__(self, registry, socket, directory):
        self.registry = registry
        self._ctr = ["ctr", "--address", socket, "--namespace", f"pulls{os.urandom(6).hex()}", "images"]
        self._store = ImageStore(str(directory / "store"))
        self._mount = directory / "mount"
        self._mount.mkdir()

    def _begin(self):
        self.registry.requests.clear()
        return f"{self.registry.host}/app{self.registry.reference}"

    def ours(self):
        try:
            files = self._store.files(asyncio.run(self._store.pull(self._begin(), self.registry.login)))
        except RuntimeServiceError as error:
            return str(error)
        lower = ":".join([*(f"{files.layers}/{name}" for name in files.lower), str(self._mount)])
        subprocess.run(["mount", "-t", "overlay", "-o", f"lowerdir={lower}", "overlay", self._mount], check=True)
        return files_in(self._mount)

    def containerds(self):
        name = self._begin()
        login = self.registry.login or {}
        flags = ["--user", f"{login['username']}:{login['password']}"] if "username" in login else []
        flags += ["--refresh", login["identitytoken"]] if "identitytoken" in login else []
        for command in (["pull", "--plain-http", *flags, name], ["mount", name, self._mount]):
            result = subprocess.run([*self._ctr, *command], capture_output=True, text=True, check=False)
            if result.returncode:
                return result.stderr
        return files_in(self._mount)


@pytest.fixture
def pulls(own_containerd, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setattr(client, "_BACKOFF", Backoff(0.001))
    monkeypatch.setattr(sources, "files", lambda _: [])
    with closing(Registry()) as registry:
        registry.tag(registry.image())
        yield Pulls(registry, own_containerd / "cri.sock", tmp_path)


@situations(registries.PULLED, layers.PULLED)
def test_both_end_with_the_same_files(pulls, prepare):
    prepare(pulls.registry)
    expected = pulls.containerds()
    assert isinstance(expected, dict), expected
    assert pulls.ours() == expected


@situations(registries.REFUSED, layers.REFUSED)
def test_both_refuse(pulls, prepare):
    prepare(pulls.registry)
    assert (type(pulls.containerds()), type(pulls.ours())) == (str, str)


@situations(registries.ONLY_WE_PULL, layers.ONLY_WE_PULL)
def test_we_pull_what_some_versions_of_containerd_refuse(pulls, prepare):
    prepare(pulls.registry)
    assert isinstance(pulls.ours(), dict)


@situations(registries.ONLY_CONTAINERD_PULLS, layers.ONLY_CONTAINERD_PULLS)
def test_we_refuse_what_containerd_pulls(pulls, prepare):
    prepare(pulls.registry)
    assert (type(pulls.containerds()), type(pulls.ours())) == (dict, str)


def test_an_unchanged_tag_costs_both_one_head_request(pulls):
    registries.index({})(pulls.registry)
    for pull in (pulls.containerds, pulls.ours):
        assert pull() == pull()
        assert [(request.method, request.name) for request in pulls.registry.requests] == [("HEAD", "latest")]
