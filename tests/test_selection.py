"""Tests of what the tiers and ``--changed`` select."""

import fnmatch
import os
import re
import subprocess
import sys

import pytest

import minik8s
from tests import affected, selection
from tests.conftest import REPOSITORY

PROJECT = {
    "minik8s/__init__.py": "",
    "minik8s/cluster/__init__.py": "MODULES = ['minik8s.scheduler']",
    "minik8s/testing/__init__.py": "",
    "minik8s/testing/plugin.py": "@pytest.fixture\ndef cluster():\n    import minik8s.cluster",
    "scheduler/__init__.py": "",
    "scheduler/__main__.py": "from . import queue",
    "scheduler/queue.py": "",
    "scheduler/weights.json": "",
    "controllers/__init__.py": "",
    "controllers/registry.py": 'import_module(f"minik8s.controllers.{name}")',
    "controllers/job.py": '"""Unlike minik8s.scheduler.queue, this has no heap."""',
    "tests/__init__.py": "",
    "tests/conftest.py": "from minik8s.testing import plugin",
    "tests/test_queue.py": "def test_it():\n    from minik8s.scheduler.queue import Queue",
    "tests/test_registry.py": "from minik8s.controllers import registry",
    "tests/test_cluster.py": "def test_it(cluster): pass",
    "tests/test_example.py": "PATH = ROOT / 'examples' / 'web.yaml'",
    "tests/test_old.py": "from minik8s.controllers import deleted",
    "tests/own/__init__.py": "",
    "tests/own/conftest.py": "@pytest.fixture\ndef cluster(): pass",
    "tests/own/test_own.py": "def test_it(cluster): pass",
}
EVERY_TEST = "own cluster example old queue registry"


def _write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.mark.parametrize(
    ("changed", "tests"),
    [
        ("scheduler/queue.py", "cluster queue"),
        ("scheduler/weights.json", "cluster queue"),
        ("controllers/job.py", "registry"),
        ("controllers/deleted.py", "old registry"),
        ("examples/web.yaml", "example"),
        ("tests/test_queue.py", "queue"),
        ("tests/test_deleted.py", ""),
        ("tests/own/conftest.py", "own"),
        ("LICENSE", ""),
        ("tests/conftest.py", EVERY_TEST),
        ("pyproject.toml", EVERY_TEST),
    ],
)
def test_a_change_selects_the_tests_that_depend_on_it(tmp_path, changed, tests):
    _write(tmp_path, PROJECT)
    found = affected.Graph(tmp_path, [changed]).tests([changed])
    assert [path.rpartition("test_")[2].removesuffix(".py") for path in found] == tests.split()


def test_in_this_repository_a_change_to_one_component_spares_the_unit_tests_of_others():
    graph = affected.Graph(REPOSITORY)
    found = graph.tests(["scheduler/queue.py"])
    assert {"tests/scheduler/backend/test_queue.py", "tests/e2e/test_smoke.py"} <= set(found)
    assert "tests/etcd_raft/test_wal.py" not in found
    assert "tests/e2e/test_smoke.py" not in graph.tests(["CONTRIBUTING.md", "tests/scheduler/backend/test_queue.py"])


@pytest.mark.binary("git")
def test_changes_are_the_branchs_commits_the_work_tree_and_new_files(tmp_path):
    def git(*arguments):
        identity = ("-c", "user.name=t", "-c", "user.email=t@example.com", "-c", "commit.gpgsign=false")
        subprocess.run(["git", *identity, *arguments], cwd=tmp_path, check=True, capture_output=True)

    _write(tmp_path, {"same": "1", "edited": "2", "old name": "3", ".gitignore": "ignored"})
    git("init", "--initial-branch=main")
    git("add", ".")
    git("commit", "-m", "first")
    assert affected.changed_files(tmp_path)[1] == []
    git("switch", "--create", "topic")
    git("mv", "old name", "new näme")
    git("commit", "-m", "second")
    _write(tmp_path, {"edited": "4", "untracked": "", "ignored": ""})
    assert affected.changed_files(tmp_path)[1] == ["edited", "new näme", "old name", "untracked"]
    assert affected.changed_files(tmp_path, "HEAD")[1] == ["edited", "untracked"]
    with pytest.raises(affected.GitError, match="'typo' is not a commit"):
        affected.changed_files(tmp_path, "typo")


def test_the_quick_tier_has_tests_of_every_package():
    files = selection.quick_files()
    assert [pattern for pattern, matched in files.items() if not matched] == []
    packages = {
        *minik8s.TOP_LEVEL,
        *(path.parent.name.lstrip("_") for path in REPOSITORY.glob("minik8s/*/__init__.py")),
    }
    tested = {file.split("/")[1] for matched in files.values() for file in matched}
    assert packages - tested == {"testing", "testserver"}, "the real cluster's test uses these two"


def test_every_pattern_of_a_tier_matches_a_test():
    for pattern in (*selection.long_patterns(), *selection.quick_exceptions()):
        files, _, function = pattern.partition("::")
        sources = [path.read_text() for path in REPOSITORY.glob(f"tests/{files}") if path.suffix == ".py"]
        functions = re.findall(r"def (test_\w+)", "".join(sources))
        assert fnmatch.filter(functions, function or "*"), pattern


TIERS = """
import pytest

def test_plain(): pass

@pytest.mark.long
def test_marked(): pass

@pytest.mark.binary("podman")
def test_program(): pass

@pytest.mark.docker
def test_engine(): pass
"""
LEFT = "left to ./mk8s test --all: "


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        ("", "plain"),
        ("-n1", "plain"),
        ("--all", "engine listed marked plain program"),
        ("--long", "engine listed marked program"),
        ("tests/e2e", "listed"),
        ("-k marked", "marked"),
    ],
)
def test_each_test_is_in_one_tier_and_runs_when_it_is_named(tmp_path, arguments, expected):
    files = {"tests/test_tiers.py": TIERS, "tests/e2e/test_lockouts.py": "def test_listed(): pass"}
    _write(tmp_path, {**files, "pytest.ini": "[pytest]\nmarkers =\n long\n binary\n docker"})
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTHONPATH": str(REPOSITORY)}
    command = [sys.executable, "-P", "-m", "pytest", "-p", "xdist.plugin", "-p", "tests.selection", "-rp"]
    done = subprocess.run([*command, *arguments.split()], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert sorted(re.findall(r"PASSED \S+::test_(\w+)", done.stdout)) == expected.split(), done.stdout + done.stderr
    assert (LEFT in done.stdout) == (expected == "plain")
