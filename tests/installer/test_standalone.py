"""The environment that ``mk8s`` makes for an installation on Python 3.15, with a uv that only records its calls."""

import importlib.util
import shutil
import subprocess
import sys

import pytest

import minik8s
from minik8s.installer import bytecode
from tests import waiting
from tests.installer.conftest import UV

#: The command of an installation on 3.15.
_MK8S = """
import sys
import minik8s
minik8s.RUNS_CLUSTERS = False
from minik8s.installer import program
try:
    program.hand_over(sys.argv[1:])
except program.InstallationError as error:
    sys.exit(f"error: {error}")
"""
_MAIN = """
import sys
from minik8s.util import optional
def main():
    if sys.argv[1] == "needs":
        assert not optional.install_extra(sys.argv[2])
    print(sys.prefix, "{code}")
"""
#: It finds the Python ``found``, which it can download from ``mirror``.
_UV = UV.replace(
    '[ "$1" != python ] ||',
    """case "$1 $2" in
"python find") [ -e "$CALLS/found" ] && echo "$CALLS/found"; exit ;;
"python install") ln -s "$CALLS/mirror" "$CALLS/found"; [ -e "$CALLS/mirror" ] && exit
    printf 'error: Failed to install\\n  cause: one\\n  cause: no route\\n' >&2; exit 1 ;;
esac
: ||""",
)


class Installation:
    """The stub of ``clone`` in a virtual environment, as pip lays a wheel out."""

    def __init__(self, clone, name="venv", code="old"):
        self.clone = clone
        self.venv = clone.root / name
        subprocess.run([sys._base_executable, "-m", "venv", "--without-pip", self.venv], check=True)
        [self.packages] = self.venv.glob("lib/*/site-packages")
        package = shutil.copytree(clone.path / "minik8s", self.packages / "minik8s")
        shutil.copytree(clone.path / "apiserver", package / "apiserver")
        (project := package / "cluster/providers/compose/repository-files").mkdir(parents=True)
        for file in ("pyproject.toml", "dependencies.lock"):
            shutil.copy(clone.path / file, project)
        for folder in (package / "cli", self.packages / "minik8s-1.2.dist-info"):
            folder.mkdir()
        self.install(code)

    def install(self, code):
        (self.packages / "minik8s/cli/__main__.py").write_text(_MAIN.format(code=code))
        rows = f"../../../bin/mk8s,sha256={self.venv.name},1\nminik8s/cli/__main__.py,sha256={code},1\n"
        (self.packages / "minik8s-1.2.dist-info/RECORD").write_text(rows)

    def start(self, *arguments):
        return self.clone.start("-c", _MK8S, *arguments, launcher=self.venv / "bin/python")

    def run(self, *arguments, **options):
        return self.clone.run("-c", _MK8S, *arguments, launcher=self.venv / "bin/python", **options)


@pytest.fixture
def installation(clone):
    clone.tool("uv", _UV)
    (clone.bin / "ln").symlink_to(shutil.which("ln"))
    (clone.root / "found").symlink_to(sys._base_executable)
    return Installation(clone)


def test_the_environment_follows_the_installed_code_and_outlasts_it(installation, clone):
    stdout, stderr = installation.run("status")
    old = stdout.split()[0]
    assert old.startswith(f"{clone.root}/home/.local/share/mk8s-environments/")
    assert "this happens once" in stderr
    assert installation.run("status") == (f"{old} old\n", "")
    assert Installation(clone, "twin").run("status") == (f"{old} old\n", "")

    installation.install("new")
    new, code = installation.run("status")[0].split()
    assert (new != old, code) == (True, "new")
    shutil.rmtree(installation.venv)
    assert clone.run(f"{old}/bin/mk8s", "status", launcher=f"{old}/bin/python")[0] == f"{old} old\n"


def test_first_uses_at_once_wait_for_one_of_them(installation, clone):
    (clone.root / "hold").touch()
    first = installation.start("status")
    waiting.eventually(clone.uv_calls, "the first call installs")
    second = installation.start("status")
    assert "waiting for another call" in second.stderr.readline()
    (clone.root / "hold").unlink()
    assert first.communicate()[0] == second.communicate()[0] != ""
    assert clone.installed() == ["tiny"]


def test_extras_are_added_ahead_of_time_or_when_a_command_needs_them(installation, clone):
    clone.environment["MK8S_EXTRA"] = "docker"
    venv = installation.run("status")[0].split()[0]
    assert [*clone.root.glob(f"{venv.removeprefix(f'{clone.root}/')}/lib/*/*/minik8s/installer/*/bytecode.*.pyc")]
    assert installation.run("needs", "docker")[1] == ""
    installation.run("needs", "dashboard")
    assert clone.installed() == ["tiny whale", "tiny page"]


def test_a_missing_python_is_downloaded_or_else_the_error_is_one_line(installation, clone):
    (clone.root / "found").unlink()
    *progress, error = installation.run("status", code=1)[1].splitlines()
    assert all(line.startswith("mk8s: ") for line in progress)
    assert error.startswith("error: mk8s needs Python 3.14, which uv could not download (Failed to install; cause: no")
    assert "install Python 3.14, or set UV_PYTHON_INSTALL_MIRROR" in error

    (clone.root / "found").unlink()
    (clone.root / "mirror").symlink_to(sys._base_executable)
    assert "there is no Python 3.14; downloading it" in installation.run("status")[1]


def test_without_an_index_the_error_is_one_line(installation, clone, index):
    (clone.bin / "uv").unlink()
    index.pages.clear()
    _, error = installation.run("status", code=1)[1].splitlines()
    assert error.startswith("error: mk8s needs Python 3.14 and its packages, but cannot download uv")
    assert "MK8S_EXTRA=base mk8s --help" in error


def test_what_runs_in_the_users_process_says_what_it_needs(monkeypatch):
    monkeypatch.setattr(minik8s, "RUNS_CLUSTERS", False)
    minik8s.require_python_3_14("Informer", "orjson")
    with pytest.raises(ImportError, match=r"^the simulation runs in your own process, .* on Python 3\.14$"):
        minik8s.require_python_3_14("the simulation")
    with pytest.raises(ImportError, match=r"3\.14, or `pip install absent`"):
        minik8s.require_python_3_14("Informer", "absent")


def test_the_modules_that_are_compiled_first_exist():
    names = [*bytecode.START, *(f"minik8s.{name}" for name in bytecode.EARLY)]
    assert [name for name in names if not importlib.util.find_spec(name)] == []
