"""A user's clone: a copy of the work tree, which can go back to the previous release and be pulled again."""

import os
import re
import shutil
import subprocess
import sys
import sysconfig
import venv
from pathlib import Path

import pytest

from tests.e2e.running import ROOT

#: The commit from which users upgrade. "Releasing" in CONTRIBUTING.md says when it moves.
PREVIOUS_RELEASE = "241cbba899c291823b6052d3a474a75d3e52b1eb"
_BYTECODE = rf"__pycache__/\1.{sys.implementation.cache_tag}.pyc"


def _git(*arguments, folder=ROOT):
    done = subprocess.run(["git", *arguments], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, f"git {' '.join(arguments)}: {done.stderr}"
    return done.stdout.strip()


def copy_work_tree(folder, source=ROOT):
    """Create ``folder`` with the work tree's files, committed or not, except for the tests."""
    folder.mkdir()
    files = _git("ls-files", "-z", "--cached", "--others", "--exclude-standard", ":!tests", folder=source).split("\0")
    # The launcher would compile these.
    files += [re.sub(r"(\w+)\.py$", _BYTECODE, name) for name in files if name.endswith(".py")]
    existing = "\0".join(name for name in files if name and os.path.lexists(source / name))
    subprocess.run(
        ["sh", "-c", 'tar -c --null -T - | tar -x -C "$0"', folder], input=existing.encode(), cwd=source, check=True
    )


def require_previous_release():
    found = subprocess.run(["git", "cat-file", "-e", PREVIOUS_RELEASE], cwd=ROOT, capture_output=True)
    if found.returncode:
        pytest.fail(
            f"git's history lacks the previous release, {PREVIOUS_RELEASE}. "
            "In a shallow clone, run: git fetch --unshallow",
            pytrace=False,
        )


def _link_or_copy(source, target):
    try:
        os.link(source, target)
    except OSError:  # another file system
        shutil.copy2(source, target)


class Clone:
    """Makes a repository of a copy of the work tree. Its files stay with the folder's owner.

    ``./mk8s`` finds the suite's packages in the clone's ``.venv``, and so downloads none. Both versions therefore run
    on today's dependencies.
    """

    def __init__(self, folder):
        self.folder = folder
        self._venv = folder / ".venv"
        self._packages = Path(sysconfig.get_path("purelib", "venv", {"base": str(self._venv)}))
        self._git("init")
        objects = ROOT / _git("rev-parse", "--git-path", "objects")
        (folder / ".git/objects/info/alternates").write_text(f"{objects}\n")
        self._git("add", "--all")
        self._today = self._git("write-tree")
        venv.create(self._venv, symlinks=True)
        # The launcher writes its own minik8s*, and would change the suite's through a link.
        suites = sysconfig.get_path("purelib")
        ours = shutil.ignore_patterns("*minik8s*", "*.pyc.*")
        shutil.copytree(suites, self._packages, ignore=ours, copy_function=_link_or_copy, dirs_exist_ok=True)

    def check_out_previous_release(self):
        self.check_out(PREVIOUS_RELEASE)

    def pull(self):
        """Change the files to today's, as ``git pull`` does."""
        self.check_out(self._today)

    def _git(self, *arguments):
        return _git("--git-dir=.git", *arguments, folder=self.folder)  # named, it may have any owner

    def check_out(self, tree):
        self._git("read-tree", "--reset", "-u", tree)
        for stamp, source in {"base": "pyproject.toml", "lock": "dependencies.lock"}.items():
            shutil.copy2(self.folder / source, self._venv / f".mk8s-{stamp}")
        (self._venv / ".mk8s-root").unlink(missing_ok=True)  # the launcher registers the version
        owner = self.folder.stat()
        for directory, subdirectories, names in os.walk(self.folder):
            if Path(directory) == self._packages:
                subdirectories.clear()
                names.clear()
            for name in (".", *names):
                os.lchown(Path(directory, name), owner.st_uid, owner.st_gid)
