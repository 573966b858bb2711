"""What ``pip install minik8s`` does to somebody's project: it adds one name, and works beside folders that are called like ours."""

import importlib.util
import os
import subprocess
import sys
import tomllib
import zipfile
from pathlib import Path

import pytest

import minik8s
from tests.conftest import REPOSITORY

OUR_FOLDERS = sorted({*minik8s.TOP_LEVEL, *(path.parent.name for path in REPOSITORY.glob("minik8s/*/__init__.py"))})

pytestmark = pytest.mark.binary("git")


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """As a release is built: the source archive first, and the wheel from that."""
    folder = tmp_path_factory.mktemp("dist")
    source = folder / "source"
    listed = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ":!tests"]
    files = subprocess.run(listed, cwd=REPOSITORY, capture_output=True, check=True).stdout
    source.mkdir()
    packed = subprocess.run(["tar", "-c", "--null", "-T", "-"], cwd=REPOSITORY, input=files, capture_output=True)
    subprocess.run(["tar", "-x", "-C", str(source)], input=packed.stdout, check=True)
    run([sys.executable, "-m", "build", "--no-isolation", "--outdir", str(folder), str(source)], cwd=folder)
    return next(folder.glob("*.whl"))


def run(command: list[str], cwd: Path, **variables: str) -> str:
    environment = {k: v for k, v in os.environ.items() if k not in ("PYTHONPATH", "VIRTUAL_ENV", "KUBECONFIG")}
    done = subprocess.run(
        command, cwd=cwd, env={**environment, **variables}, capture_output=True, text=True, timeout=600, check=False
    )
    assert done.returncode == 0, f"{command} exited with {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def lowest() -> list[str]:
    """Every dependency at the least version that we claim to run on."""
    project = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["project"]
    return [requirement.partition(",")[0].replace(">=", "==") for requirement in project["dependencies"]]


def test_the_wheel_adds_one_name_and_holds_every_folder(wheel: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        names = archive.namelist()
    assert {name.split("/")[0] for name in names if ".dist-info/" not in name} == {"minik8s"}
    assert {name.split("/")[1] for name in names if name.count("/") > 1 and ".dist-info/" not in name} == {*OUR_FOLDERS}
    assert "minik8s/apiserver/openapi/descriptions.NOTICE" in names
    page = {str(file.relative_to(REPOSITORY)) for file in REPOSITORY.glob("minik8s/addons/dashboard/page/**/*.*")}
    assert "minik8s/addons/dashboard/page/index.html" in page
    assert page <= set(names)
    course = {file for file in REPOSITORY.glob("minik8s/learn/*/**/*.*") if file.suffix != ".pyc"}
    assert REPOSITORY / "minik8s/learn/exercises/use/01-pod/files/hello.yaml" in course
    assert {str(file.relative_to(REPOSITORY)) for file in course} <= set(names)


@pytest.mark.cluster
def test_a_project_with_packages_named_as_ours_starts_a_cluster_on_the_oldest_dependencies(
    wheel: Path, tmp_path: Path
) -> None:
    environment, project = tmp_path / "venv", tmp_path / "operator"
    # This pip works for it: installing another one takes longer than most packages.
    run([sys.executable, "-m", "venv", "--without-pip", str(environment)], cwd=tmp_path)
    python = str(environment / "bin" / "python")
    pip = [
        sys.executable,
        "-m",
        "pip",
        "--python",
        python,
        "install",
        "--quiet",
        "--disable-pip-version-check",
        "--no-compile",  # a cluster imports a small part of it
        "--only-binary=:all:",
    ]
    run([*pip, str(wheel), *lowest()], cwd=tmp_path)
    for name in OUR_FOLDERS:
        (project / name).mkdir(parents=True)
        (project / name / "__init__.py").write_text(f"OWNER = 'the operator, not minik8s: {name}'\n")

    home = {"MK8S_HOME": str(tmp_path / "home")}
    command = [python, "-m", "minik8s"]  # puts the project's own folder in front of everything installed
    run([*command, "up", "--name", "beside", "--runtime=native"], cwd=project, **home)
    try:
        nodes = run([*command, "get", "nodes", "--kubeconfig", str(tmp_path / "home/beside/kubeconfig")], cwd=project)
        assert " Ready " in nodes
    finally:
        run([*command, "down", "--name", "beside", "--purge"], cwd=project, **home)
    # With what a cluster loads late.
    imports = "import controllers, minik8s.kubeclient, minik8s.kubelet.volumes.csi.client"
    mine = run([python, "-c", f"{imports}; print(controllers.OWNER)"], cwd=project)
    assert mine == "the operator, not minik8s: controllers\n"
    as_json = (
        "from minik8s.etcd_raft.server import gateway; from minik8s.etcd_raft.proto import rpc_pb2 as pb;"
        "print(gateway.to_json(pb.MemberAddRequest(peerURLs=['a'], isLearner=True)))"
    )
    assert run([python, "-c", as_json], cwd=project) == "{'peerURLs': ['a'], 'isLearner': True}\n"


def test_the_repository_has_no_symbolic_links():
    """A Windows checkout or an unpacked zip would have text files in their place."""
    entries = run(["git", "ls-files", "--stage"], cwd=REPOSITORY).splitlines()
    assert [entry for entry in entries if entry.startswith("120000")] == []


def test_the_wheel_has_what_compose_needs_to_build_its_image(wheel: Path, tmp_path: Path) -> None:
    with zipfile.ZipFile(wheel) as archive:
        archive.extractall(tmp_path)
    script = "from minik8s.cluster.providers.compose import files; print(files.ROOT, *files.build_context())"
    root, *names = subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path, text=True).split()
    assert Path(root) == tmp_path
    assert {"Dockerfile", "setup.py", "dependencies.lock", "cli/__main__.py", "minik8s/installer/lock.py"} <= {*names}
    assert not [name for name in names if name.startswith("minik8s/cli/")]


def test_only_the_components_at_the_top_of_a_checkout_are_importable_below_minik8s():
    importlib.invalidate_caches()
    names = {path.stem for path in REPOSITORY.iterdir() if path.stem.isidentifier()} - {"__pycache__"}
    assert {name for name in names if importlib.util.find_spec(f"minik8s.{name}")} == set(minik8s.TOP_LEVEL)
