"""``dependencies.lock``: that it matches pyproject.toml on every platform, and what the real uv and pip do with it."""

import hashlib
import itertools
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from minik8s.installer import lock, packages, renew
from minik8s.installer.pipconfig import PipConfig
from tests.conftest import REPOSITORY

RENEW = "run: .venv/bin/python -m minik8s.installer.renew"
MACHINES = [("linux", "x86_64"), ("linux", "aarch64"), ("darwin", "x86_64"), ("darwin", "arm64")]
FALLBACK = "installing the newest versions that pyproject.toml allows"
TINY = "/files/tiny-1.0-py3-none-any.whl"


def test_the_lock_file_was_made_from_todays_pyproject_and_names_no_index():
    assert lock.read(REPOSITORY)["ranges"] == lock.ranges(REPOSITORY), RENEW
    assert "://" not in (REPOSITORY / lock.FILE).read_text()


@pytest.mark.parametrize("group", lock.ranges(REPOSITORY))
def test_every_platform_gets_one_hashed_version_within_each_range(group):
    lines = lock.pins(REPOSITORY, [group], lock.OLDEST_PYTHON)
    assert all(" --hash=sha256:" in line for line in lines)
    pins = [Requirement(line.partition(" --hash=")[0]) for line in lines]
    ranges = [Requirement(line) for line in lock.ranges(REPOSITORY)[group]]
    for (system, machine), minor in itertools.product(MACHINES, range(11, 16)):
        target = {"sys_platform": system, "platform_machine": machine}
        target |= {"python_version": f"3.{minor}", "python_full_version": f"3.{minor}.0"}
        versions = {}
        for pin in applying(pins, target):
            [specifier] = pin.specifier
            assert versions.setdefault(pin.name, specifier.version) == specifier.version
        for requirement in applying(ranges, target):
            assert versions[canonicalize_name(requirement.name)] in requirement.specifier, RENEW


def applying(requirements, target):
    return [each for each in requirements if not each.marker or each.marker.evaluate(target)]


def test_a_newer_python_and_the_dockerfile_are_told_when_the_lock_does_not_fit(tmp_path):
    with pytest.raises(lock.DoesNotFit, match=r"not for Python 3\.16"):
        lock.pins(REPOSITORY, [], (3, 16))
    shutil.copy(REPOSITORY / "pyproject.toml", tmp_path)
    command = [sys.executable, "-I", "-S", lock.__file__, tmp_path, "docker"]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    assert result.stdout.splitlines() == [*lock.ranges(tmp_path)["base"], *lock.ranges(tmp_path)["docker"]]
    assert f"there is no dependencies.lock: {FALLBACK}" in result.stderr


@pytest.fixture(scope="module")
def uv():
    return packages.find_uv(Path(sys.prefix), PipConfig.load(Path(sys.prefix)))


@pytest.fixture
def locked(clone, index, uv):
    """A clone with the real uv. It pins tiny 1.0, and the index also has 2.0."""
    (clone.bin / "uv").symlink_to(uv)
    index.add("pip", "99", {"pip/__init__.py": ""})
    index.add("tiny", "2.0", {"tiny.py": ""})
    files = {"tiny==1.0": TINY, "pip==99": "/files/pip-99-py3-none-any.whl"}
    hashes = {pin: [f"sha256:{hashlib.sha256(index.pages[path]).hexdigest()}"] for pin, path in files.items()}
    tables = {"ranges": lock.ranges(clone.path), "pins": {"base": ["tiny==1.0"], "pip": ["pip==99"]}, "hashes": hashes}
    (clone.path / lock.FILE).write_text("".join(renew._table(name, rows) for name, rows in tables.items()))
    return clone


def without_uv(clone, index):
    (clone.bin / "uv").unlink()
    del index.pages["/simple/uv/"]


def version(clone):
    return [path.name.removesuffix(".dist-info") for path in clone.path.glob(".venv/lib/*/site-packages/tiny-*")]


def test_the_pinned_version_is_installed_whatever_project_the_user_stands_in(locked):
    (locked.root / "pyproject.toml").write_text(
        '[tool.uv]\nindex-url = "file:///absent"\noverride-dependencies = ["tiny>1"]'
    )
    (locked.root / "constraints.txt").write_text("unrelated<2\n")
    locked.environment["PIP_CONSTRAINT"] = "constraints.txt"
    stderr = locked.run("status")[1]
    assert version(locked) == ["tiny-1.0"]
    assert FALLBACK not in stderr
    assert "with pip" not in stderr
    assert locked.run("status")[1] == ""
    with open(locked.path / lock.FILE, "a") as file:
        file.write("# changed\n")
    assert "installing minik8s" in locked.run("status")[1]


def test_changed_dependencies_are_installed_from_their_ranges(locked):
    pyproject = locked.path / "pyproject.toml"
    pyproject.write_text(pyproject.read_text().replace('"tiny"', '"tiny>1"'))
    assert f"other dependencies than pyproject.toml has: {FALLBACK}" in locked.run("status")[1]
    assert version(locked) == ["tiny-2.0"]


@pytest.mark.parametrize("installer", ["uv", pytest.param("pip", marks=pytest.mark.long)])
def test_an_index_without_the_pinned_version_gives_another(locked, index, installer):
    if installer == "pip":
        without_uv(locked, index)
    del index.pages["/simple/tiny/"]
    index.add("tiny", "2.0", {"tiny.py": ""})
    assert f"{installer} cannot get the versions of dependencies.lock here: {FALLBACK}" in locked.run("status")[1]
    assert version(locked) == ["tiny-2.0"]


@pytest.mark.long
def test_a_file_with_another_hash_is_refused_and_no_other_version_takes_its_place(locked, index):
    del index.pages["/simple/tiny/"]
    index.add("tiny", "2.0", {"tiny.py": ""})
    index.add("tiny", "1.0", {"tiny.py": "changed = True"})
    stderr = locked.run("status", code=1)[1]
    assert stderr.count("could not install the files of dependencies.lock") == 2, "by uv and by pip"
    assert version(locked) == []


@pytest.mark.long
def test_pip_takes_over_from_a_uv_that_crashes_and_ignores_other_destinations(locked):
    locked.tool("uv", '#!/bin/sh\n[ "$1" != --version ] || exec sh -c "echo uv 0.99.0"\nkill -KILL $$\n')
    elsewhere = locked.root / "elsewhere"
    locked.environment |= {"PIP_USER": "yes", **dict.fromkeys(("PIP_TARGET", "PIP_PREFIX", "PIP_ROOT"), str(elsewhere))}
    assert "uv died of signal 9; installing with pip" in locked.run("status")[1]
    assert version(locked) == ["tiny-1.0"]
    assert not elsewhere.exists()
