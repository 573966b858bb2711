"""``dependencies.lock``: that it matches pyproject.toml on every platform, and what the real uv does with it."""

import itertools
import subprocess
import sys
import tomllib
from pathlib import Path
from unittest import mock

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from minik8s.installer import environment, lock
from minik8s.installer.index import Index
from tests.conftest import REPOSITORY

RENEW = "run: .venv/bin/python -m tests.installer.renew"
MACHINES = [("linux", "x86_64"), ("linux", "aarch64"), ("darwin", "x86_64"), ("darwin", "arm64")]


def test_the_lock_file_was_made_from_todays_pyproject_and_names_no_index():
    assert tomllib.loads((REPOSITORY / lock.FILE).read_text())["ranges"] == lock.ranges(REPOSITORY), RENEW
    assert "://" not in (REPOSITORY / lock.FILE).read_text()


@pytest.mark.parametrize("group", lock.ranges(REPOSITORY))
def test_every_platform_gets_one_hashed_version_within_each_range(group):
    lines = lock.pins(REPOSITORY, ["base", group])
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


def test_the_dockerfile_gets_the_pins_from_the_module_alone():
    output = subprocess.check_output([sys.executable, "-I", "-S", lock.__file__, REPOSITORY, "otlp"], text=True)
    assert output.splitlines() == lock.pins(REPOSITORY, ["base", "otlp"])


@pytest.fixture(scope="module")
def uv():
    with mock.patch.dict("os.environ"):
        return environment.find_uv(REPOSITORY, Path(sys.prefix), Index(Path(sys.prefix)))


@pytest.fixture
def locked(clone, index, uv):
    """A clone with the real uv. It pins tiny 1.0, and the index also has 2.0."""
    (clone.bin / "uv").symlink_to(uv)
    index.add("tiny", "2.0", {"tiny.py": ""})
    return clone


def version(clone):
    return [path.name.removesuffix(".dist-info") for path in clone.path.glob(".venv/lib/*/site-packages/tiny-*")]


def test_the_pinned_version_is_installed_whatever_project_the_user_stands_in(locked):
    (locked.root / "pyproject.toml").write_text(
        '[tool.uv]\nindex-url = "file:///absent"\noverride-dependencies = ["tiny>1"]'
    )
    (locked.root / "constraints.txt").write_text("unrelated<2\n")
    elsewhere = locked.root / "elsewhere"
    locked.environment |= {"PIP_CONSTRAINT": "constraints.txt", "PIP_TARGET": str(elsewhere)}
    locked.run("status")
    assert version(locked) == ["tiny-1.0"]
    assert not elsewhere.exists()


def test_a_folder_of_wheels_needs_no_index(locked, index):
    (locked.root / "wheels").mkdir()
    for path in [path for path in index.pages if path.endswith(".whl")]:
        (locked.root / "wheels" / Path(path).name).write_bytes(index.pages[path])
    locked.environment |= {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": "wheels absent"}
    assert "descriptions" not in locked.run("status")[1]
    assert (version(locked), index.requests) == (["tiny-1.0"], [])


def test_changed_dependencies_need_a_renewed_lock(locked):
    pyproject = locked.path / "pyproject.toml"
    pyproject.write_text(pyproject.read_text().replace('"tiny"', '"tiny>1"'))
    assert "does not match pyproject.toml: run .venv/bin/python -m tests.installer" in locked.run("status", code=1)[1]


@pytest.mark.parametrize("obstacle", ["another hash", "no such version", "a constraint"])
def test_no_other_file_takes_the_place_of_a_pinned_one(locked, index, obstacle):
    if obstacle == "a constraint":
        (locked.root / "constraints.txt").write_text("tiny>1\n")
        locked.environment["PIP_CONSTRAINT"] = "constraints.txt"
    else:
        del index.pages["/simple/tiny/"]
        index.add("tiny", "2.0", {"tiny.py": ""})
    if obstacle == "another hash":
        index.add("tiny", "1.0", {"tiny.py": "changed = True"})
    stderr = locked.run("status", code=1)[1]
    assert "tiny" in stderr
    assert "error: uv could not install the files of dependencies.lock" in stderr
    assert version(locked) == []
