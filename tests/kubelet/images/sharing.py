"""A user with a home of their own, whose clusters share layers, and ways to kill what they do."""

import asyncio
import itertools
import os
import subprocess
import sys
import threading
import traceback
import warnings
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from minik8s.images import imagecache
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.util.host import trees
from tests.kubelet.images.registry_server import FakeRegistry

_KILLED = 137
_CHANGES = {"os.rename", "os.symlink", "os.link", "os.remove", "os.mkdir", "os.rmdir", "os.utime", "subprocess.Popen"}


@contextmanager
def at_home(home):
    """Use the default directories of a user whose home is ``home``."""
    with mock.patch.dict(os.environ, HOME=str(home)):
        for name in (imagecache.VARIABLE, "XDG_CACHE_HOME", "XDG_DATA_HOME", "MK8S_HOME"):
            os.environ.pop(name, None)
        yield


@contextmanager
def own_disk(folder, size="256m"):
    folder.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", folder], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", folder], check=True)


@contextmanager
def serving(images):
    """Serve ``{tag: image}`` from a thread, and yield the registry."""
    loop = asyncio.new_event_loop()
    registry = loop.run_until_complete(FakeRegistry().__aenter__())
    for tag, image in images.items():
        registry.add("app", tag, image)
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    try:
        yield registry
    finally:
        asyncio.run_coroutine_threadsafe(registry.__aexit__(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def store_of(cluster):
    return ImageStore(str(cluster / "nodes/.images"))


def pull_as_released(cluster, name):
    """Pull an image, and leave the cache and the store as release 0.5.0 did."""
    cache = imagecache.location()
    with mock.patch.dict(os.environ, {imagecache.VARIABLE: str(cache)}):
        image_id = asyncio.run(store_of(cluster).pull(name))
    for pattern in ("canary", "lease", "held-by.*"):
        for file in cache.glob(f"layers/*/{pattern}"):
            file.unlink()
    trees.remove(cluster / "nodes/.images/leases")
    return image_id


def run_killed(work, step):
    """Run ``work`` in a process that dies before its change number ``step`` to a file. Return whether it got there."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # the child does not need the registry's thread
        pid = os.fork()
    if pid:
        code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
        assert code in (0, _KILLED)
        return code == _KILLED
    steps = itertools.count()
    sys.addaudithook(lambda event, _: event in _CHANGES and next(steps) == step and os._exit(_KILLED))
    try:
        work()
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def leftovers(home):
    """Return all but the directories in a user's cache and data directories, and any entry of a layer."""
    paths = [path for top in (".cache", ".local") for path in Path(home, top).rglob("*")]
    return [path for path in paths if path.is_symlink() or not path.is_dir() or path.parent.name == "layers"]
