"""``./mk8s`` and its installer, with the real Python, a local index, and a uv that only records its calls."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests import waiting
from tests.conftest import REPOSITORY
from tests.installer.conftest import UV, Clone

#: It runs the code of `-c` as if it had another minor version.
OTHER_PYTHON = """#!/bin/sh
[ "$1" != --version ] || {{ echo Python 3.{minor}.1; exit; }}
while [ "$1" != -c ]; do shift; done
code=$2 && shift 2
exec {python} -I -c "import sys; sys.version_info = (3, {minor}, 1); sys.executable = '$0'
$code" "$@"
"""
#: It has a prefix and configure flags. Asked to install, it prints its own path.
BUILT_PYTHON = """#!/bin/sh
[ "$2" = -c ] || {{ echo "$0"; exit 7; }}
exec {} -I -S -c "import sys, sysconfig
sys.executable = '$0'
sys.base_prefix = '{}'
sysconfig.get_config_var = lambda name: '{}'
$3"
"""
#: It has no tomllib, and prints its version.
OLD_PYTHON = """#!/bin/sh
case $* in
    *tomllib*) exit 1 ;;
    *) echo {} ;;
esac
"""


def python_prints(clone, program):
    return subprocess.check_output([clone.path / ".venv/bin/python", "-I", "-c", program], text=True).strip()


def test_the_first_call_installs_from_pips_index_and_later_ones_need_no_network(clone, index):
    stdout, stderr = clone.run("get", "pods", "-l", "a=b c")
    assert stdout == f"ran get pods -l a=b c in {clone.path}/.venv\n"
    assert stderr == f"mk8s: installing minik8s (base) into {clone.path}/.venv: this happens once\n"
    [call] = clone.uv_calls()
    assert call.endswith(f" pip tiny index=http://{index.address}/simple")
    metadata = "import importlib.metadata as m; print(m.version('minik8s'), *m.entry_points(group='pytest11').names)"
    assert python_prints(clone, metadata) == "1.2 minik8s"
    assert "A pod." in python_prints(clone, "from minik8s.apiserver.openapi.descriptions import load; print(load())")
    index.requests.clear()
    for launcher in (clone.path / "mk8s", clone.path / ".venv/bin/mk8s"):
        assert clone.run("status", launcher=launcher) == (f"ran status in {clone.path}/.venv\n", "")
    assert (index.requests, clone.installed()) == ([], ["tiny"])


def test_an_extra_is_installed_once_when_a_command_asks_and_never_because_of_a_word(clone):
    for line in (
        "create secret docker-registry a",
        "run a --image=docker.io/a",
        "dashboard",
        "trace --otlp-endpoint x",
    ):
        clone.run(*line.split())
    assert clone.installed() == ["tiny"]
    for line in ("needs dashboard", "test", "needs docker", "needs dashboard", "test"):
        assert clone.run(*line.split())[0].startswith(f"ran {line} in")
    assert clone.installed() == ["tiny", "tiny page", "tiny whale tools kubernetes-validate"]


def test_a_changed_lock_and_a_lost_interpreter_reinstall_and_a_new_version_or_a_moved_clone_does_not(clone):
    clone.run("status")
    pyproject = clone.path / "pyproject.toml"
    pyproject.write_text(pyproject.read_text().replace('"1.2"', '"1.3"'))
    assert clone.run("status")[1] == ""
    assert python_prints(clone, "import importlib.metadata as m; print(m.version('minik8s'))") == "1.3"
    with open(clone.path / "dependencies.lock", "a") as file:
        file.write("# changed\n")
    clone.run("status")
    clone.path = clone.path.rename(clone.root / "moved")
    assert clone.run("status")[0] == f"ran status in {clone.path}/.venv\n"
    for link in clone.path.glob(".venv/bin/python*"):
        link.unlink()
        link.symlink_to("/usr/bin/python3.that-was-upgraded-away")
    clone.run("status")
    clone.run("status")
    assert len(clone.installed()) == 3


def test_an_environment_of_the_released_launcher_is_up_to_date_from_any_directory_and_through_symlinks(clone):
    (clone.path / ".venv/bin").mkdir(parents=True)
    clone.tool("../my clone/.venv/bin/python", '#!/bin/sh\necho "$*"\n')
    shutil.copy2(clone.path / "pyproject.toml", clone.path / ".venv/.mk8s-base")
    shutil.copy2(clone.path / "dependencies.lock", clone.path / ".venv/.mk8s-lock")
    (clone.path / ".venv/.mk8s-root").write_text(f"{clone.path}\n")
    (clone.root / "first").symlink_to("my clone/mk8s")
    (clone.bin / "mk8s").symlink_to(clone.root / "first")
    for launcher, directory in (("./mk8s", clone.path), ("./first", clone.root), ("mk8s", "/")):
        assert clone.run("status", launcher=launcher, cwd=directory) == ("-P -m minik8s.cli status\n", "")


def test_of_two_calls_at_once_one_installs_and_the_other_waits(clone):
    (clone.root / "hold").touch()
    first = clone.start("status")
    try:
        waiting.eventually(clone.uv_calls, "uv called", 120)
        second = clone.start("status")
        assert "waiting for another call" in second.stderr.readline()
        # uv would wait five minutes for a lock on this file.
        assert not (clone.path / ".venv/.lock").exists()
    finally:
        (clone.root / "hold").unlink()
    assert [process.communicate()[0].split()[:2] for process in (first, second)] == [["ran", "status"]] * 2
    assert len(clone.installed()) == 1


def test_an_interrupted_installation_is_repaired_by_the_next_call(clone):
    (clone.root / "hold").touch()
    first = clone.start("status", process_group=0, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL))
    try:
        waiting.eventually(clone.uv_calls, "uv called", 120)
        os.killpg(first.pid, signal.SIGINT)
        stdout, stderr = first.communicate()
    finally:
        (clone.root / "hold").unlink()
    assert stdout == ""
    assert stderr.endswith("mk8s: interrupted; the next call finishes the installation\n")
    clone.run("status")
    assert ["--reinstall" in call for call in clone.uv_calls()] == [False, True]


def test_a_mirror_without_uv_is_refused_with_the_remedies_and_tried_again(clone, index):
    page = index.pages.pop("/simple/uv/")
    stdout, stderr = clone.run("status", code=1)
    assert stdout == ""
    assert f"error: cannot download uv==0.9.0: http://{index.address}/simple/uv/: HTTP Error 404" in stderr
    assert "put uv on the PATH" in stderr
    index.pages["/simple/uv/"] = page
    clone.run("status")
    assert clone.installed() == ["tiny"]


def test_a_cluster_does_without_the_descriptions(clone, index):
    del index.pages["/simple/kubernetes-validate/"]
    assert "explain has no descriptions: cannot download kubernetes-validate" in clone.run("status")[1]


@pytest.mark.parametrize(
    ("system", "python", "advice"),
    [
        ("Linux", "#!/bin/sh\nexit 1\n", "and found none; install one (Ubuntu 26.04: apt install python3;"),
        ("Linux", OLD_PYTHON.format("3.10"), "and found 3.10; install one"),
        ("MINGW64_NT-10.0", OLD_PYTHON.format("3.10"), "use WSL 2"),
        ("MSYS_NT-10.0", OLD_PYTHON.format("3.10"), "use WSL 2"),
    ],
    ids=["none", "too old", "Git Bash", "MSYS"],
)
def test_an_unsuitable_system_is_refused_with_what_to_install(clone, system, python, advice):
    clone.tool("uname", f"#!/bin/sh\necho {system}\n")
    clone.tool("python3", python)
    assert advice in clone.run("status", code=1)[1]
    assert not (clone.path / ".venv").exists()


@pytest.mark.parametrize(
    ("prefix", "flags", "chosen"),
    [("/usr", "", "later"), ("/opt", "--enable-optimizations", "later"), ("/opt", "", "bin")],
)
def test_an_optimized_python_is_preferred_wherever_it_is_on_the_path(clone, prefix, flags, chosen):
    (clone.root / "later").mkdir()
    clone.environment["PATH"] += f":{clone.root}/later"
    clone.tool("python3", BUILT_PYTHON.format(sys.executable, "/opt", ""))
    clone.tool("../later/python3", BUILT_PYTHON.format(sys.executable, prefix, flags))
    assert clone.run("status", code=7)[1] == f"{clone.root}/{chosen}/python3\n"


@pytest.mark.parametrize("minor", [11, 15])
def test_another_python_gets_uv_which_fetches_ours(clone, minor):
    clone.tool("python3", OTHER_PYTHON.format(python=sys.executable, minor=minor))
    (clone.root / "python").symlink_to(sys._base_executable)
    stdout, stderr = clone.run("status")
    assert stdout == f"ran status in {clone.path}/.venv\n"
    assert stderr.startswith(f"mk8s: there is no Python 3.14; fetching it into {clone.path}/.venv")
    assert clone.run("status")[1] == ""


@pytest.mark.parametrize("minor", [11, 15])
def test_another_pythons_environment_stays_until_ours_is_there_and_keeps_its_packages(clone, minor):
    old = OTHER_PYTHON.format(python=sys.executable, minor=minor)
    (clone.path / ".venv/bin").mkdir(parents=True)
    (packages := clone.path / f".venv/lib/python3.{minor}/site-packages").mkdir(parents=True)
    for name in ("python3", "../my clone/.venv/bin/python"):
        clone.tool(name, old)
    stderr = clone.run("status", code=1)[1]
    assert f"needs Python 3.14, and found 3.{minor}; install one" in stderr
    assert (clone.path / ".venv/bin/python").read_text() == old
    (clone.bin / "python3.14").symlink_to(sys._base_executable)
    assert clone.run("status")[0] == f"ran status in {clone.path}/.venv\n"
    assert python_prints(clone, "import sys; print(sys.version)") == sys.version
    assert packages.is_dir()


def test_the_launcher_and_the_images_take_the_projects_python():
    version = (REPOSITORY / ".python-version").read_text().strip()
    assert f"--no-bin {version} " in (REPOSITORY / "mk8s").read_text()
    for name in ("Dockerfile", "docker-compose.yml", ".devcontainer/Dockerfile", "deploy/fetch-wheels.sh"):
        assert f"python:{version}-slim" in (REPOSITORY / name).read_text()


def test_on_macos_a_newer_python_is_found_beyond_the_path(clone):
    clone.tool("uname", "#!/bin/sh\necho Darwin\n")
    (clone.root / "home/.local/bin").mkdir(parents=True)
    (clone.bin / "python3").rename(clone.root / "home/.local/bin/python3.14")
    clone.tool("python3", OLD_PYTHON.format("3.9"))
    assert clone.run("status")[0] == f"ran status in {clone.path}/.venv\n"


@pytest.mark.parametrize("script", ["echo uv 0.12.9", "kill -KILL $$"], ids=["old", "crashing"])
def test_an_unusable_uv_on_the_path_is_passed_over(clone, script):
    clone.tool("uv", f"#!/bin/sh\n{script}\n")
    clone.run("status")
    assert clone.installed() == ["tiny"]


@pytest.mark.root
def test_a_second_path_to_the_checkout_leaves_its_environment_alone(clone):
    clone.run("needs", "docker")
    second = clone.root / "second"
    second.mkdir()
    script = f'{shutil.which("mount")} --bind "$0" "$1" && exec "$1/mk8s" needs docker'
    arguments = ("--mount", "sh", "-c", script, clone.path, second)
    assert clone.run(*arguments, launcher=shutil.which("unshare")) == (f"ran needs docker in {clone.path}/.venv\n", "")
    assert clone.installed() == ["tiny", "tiny whale"]


@pytest.mark.root
def test_a_read_only_checkout_gets_what_its_environment_lacks_in_the_users_home(index):
    nobody = {"user": 65534, "group": 65534}
    public = all(directory.stat().st_mode & 1 for directory in Path(sys._base_executable).resolve().parents)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        root = Path(directory)
        root.chmod(0o755)
        clone = Clone(root, index, sys._base_executable if public else "/usr/bin/python3")
        clone.tool("uv", UV)
        (root / "uv").touch()
        (root / "home").mkdir()
        for name in ("uv", "home"):
            shutil.chown(root / name, **nobody)
        own = f"{root}/home/.cache/mk8s{clone.path}"
        clone.run("status")
        assert clone.run("status", **nobody)[0] == f"ran status in {clone.path}/.venv\n"
        assert clone.run("needs", "docker", **nobody)[0] == f"ran needs docker in {own}\n"
        shutil.move(clone.path / ".venv", root / "moved away")
        assert clone.run("status", **nobody)[0] == f"ran status in {own}\n"
        assert clone.installed() == ["tiny", "tiny whale"]
        assert not (clone.path / ".venv").exists()
