"""The stack of ``docker-compose.yml``, started from a fresh clone on an engine of its own."""

import contextlib
import fcntl
import hashlib
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from tests import cleanlogs
from tests.e2e.clone import copy_work_tree
from tests.e2e.private_engine import PrivateEngine, private_engine
from tests.e2e.running import ROOT
from tests.runner.pinned import docker_suite

#: What a test needs in order to use :func:`fresh_clone`.
MARKS = [
    pytest.mark.cluster,
    pytest.mark.root,
    pytest.mark.timeout(1800),  # the setup may build the image, or wait for that
    pytest.mark.binary("apt-get", "curl", "docker", "dockerd", "mmdebstrap", "kubectl"),
]
#: The name of the clone's directory, and so of its project.
PROJECT = "clone"
IMAGE = "mk8s.local/minik8s"
#: The only stand-in: an image of Debian's packages gets this name, since the tests reach no registry.
BASE = "python:3.14-slim"
#: Whoever owns the clone: not root, who runs the engine.
OWNER = 12345
#: Shared by all clones, like the guest's disk: building the base image takes minutes.
_CACHE = Path("/var/cache/mk8s/compose")
#: Prints the name of the image that ``mk8s up`` wants. Given an engine, it first builds it there, as ``mk8s up`` does.
_IMAGE_SCRIPT = """
import pathlib, sys
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import files, project
for host in sys.argv[1:]:
    files.ensure_image(project.Project(host, pathlib.Path(), {}), Progress(quiet=True))
print(files.image_name())
"""


def run(*command: str, folder: Path = ROOT, stdin: str | None = None, check: bool = True, timeout: float = 300) -> str:
    done = subprocess.run(
        command, input=stdin, cwd=folder, capture_output=True, text=True, timeout=timeout, check=False
    )
    assert not check or done.returncode == 0, f"{' '.join(command)}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def _engine_data() -> Path:
    recipe = b"".join((ROOT / name).read_bytes() for name in ("deploy/build-base-image.sh", "dependencies.lock"))
    return _CACHE / f"{docker_suite()}-{hashlib.sha256(recipe).hexdigest()[:12]}"


@contextlib.contextmanager
def _locked_cache() -> Iterator[None]:
    _CACHE.mkdir(parents=True, exist_ok=True)
    with (_CACHE / "image.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def _prepare_engine_data(folder: Path) -> Path:
    """Return the data of an engine that has built the clone in ``folder``, and give the clone its wheels.

    A build has no way to PyPI. After a change of the code, it starts from the previous build's cache.
    """
    data = _engine_data()
    built = data.with_suffix(".image")
    script = ("env", "-u", "MK8S_IMAGE", f"PYTHONPATH={folder}", sys.executable, "-P", "-c", _IMAGE_SCRIPT)
    copy_wheels = ("cp", "-r", str(_CACHE / "wheels"), str(folder))
    if built.exists():
        run(*copy_wheels)
        if run(*script) == built.read_text():
            return data
    else:
        run("rm", "-rf", *map(str, _CACHE.glob(f"{docker_suite()}-*")))
    with private_engine(data if built.exists() else None) as engine, mock.patch.dict(os.environ, engine.variables):
        run("deploy/build-base-image.sh", BASE, timeout=1500)
        run("deploy/fetch-wheels.sh", str(_CACHE / "wheels"), timeout=600)
        run(*copy_wheels)
        if built.exists():
            run("docker", "rmi", "--force", IMAGE, built.read_text().strip())
            run("docker", "builder", "prune", "--force", "--filter=until=24h")
        image = run(*script, engine.host, timeout=1500)
        run("docker", "tag", image.strip(), IMAGE)
        built.unlink(missing_ok=True)
        engine.save_data(data)
        built.write_text(image)
    return data


def container_of(service):
    return f"{PROJECT}-{service}-1"


class Composed:
    def __init__(self, folder: Path, engine: PrivateEngine) -> None:
        self.folder = folder
        self.engine = engine
        self.kubeconfig = folder / "kubeconfig"

    def compose(self, *arguments: str, check: bool = True) -> str:
        return self.run("docker", "compose", *arguments, check=check)

    def run(self, *command: str, check: bool = True) -> str:
        """Run a command in the clone, where the engine publishes its ports."""
        variables = [f"{name}={value}" for name, value in self.engine.variables.items()]
        enter = ("nsenter", f"--net={self.engine.network}", "env", *variables)
        return run(*enter, *command, folder=self.folder, check=check, timeout=900)

    def shell(self, script: str, check: bool = True) -> str:
        """Return all that a terminal would show of a script."""
        return self.run("bash", "-ec", f"exec 2>&1 </dev/null\n{script}", check=check)

    def check_logs(self) -> None:
        """Report the errors that any service has logged. The stack must have met no fault."""
        listed = ("docker", "ps", "--all", "--filter=label=com.docker.compose.oneoff", "--format={{.Names}}")
        for name in self.run(*listed).split():
            cleanlogs.check(name, self.shell(f"docker logs {name}"))

    def inside(self, service: str, *command: str) -> str:
        """Quicker than ``docker compose exec``."""
        return self.run("docker", "exec", container_of(service), *command)

    def kubectl(self, *arguments: str, stdin: str | None = None, check: bool = True) -> str:
        return run("kubectl", "--kubeconfig", str(self.kubeconfig), *arguments, stdin=stdin, check=check, timeout=90)

    def get(self, *arguments: str) -> Any:
        return json.loads(self.kubectl("get", *arguments, "-o", "json"))

    def available(self, name: str, replicas: int) -> bool:
        return self.get("deployment", name)["status"].get("availableReplicas", 0) == replicas


@contextlib.contextmanager
def fresh_clone(parent: Path) -> Iterator[Composed]:
    """Copy the work tree to ``parent/clone``, and start an engine that has its image. All tests share one build."""
    folder = parent / PROJECT
    copy_work_tree(folder)
    os.chown(folder, OWNER, OWNER)
    with _locked_cache():
        data = _prepare_engine_data(folder)
    with private_engine(data) as engine:
        yield Composed(folder, engine)


def prepare_base_image() -> None:
    """Build the base image and fetch the wheels, unless that has been done. Only this needs a network."""
    with _locked_cache(), tempfile.TemporaryDirectory() as directory:
        if not _engine_data().with_suffix(".image").exists():
            copy_work_tree(Path(directory, PROJECT))
            _prepare_engine_data(Path(directory, PROJECT))


@contextlib.contextmanager
def engine_with_base_image(folder: Path) -> Iterator[PrivateEngine]:
    """Give the clone in ``folder`` its wheels, and start an engine that can build its image but does not have it."""
    prepare_base_image()
    with contextlib.ExitStack() as stack:
        with _locked_cache():
            run("cp", "-r", str(_CACHE / "wheels"), str(folder))
            engine = stack.enter_context(private_engine(_engine_data()))
        Composed(folder, engine).shell(f"docker rmi --force $(docker images --quiet {IMAGE})")
        yield engine
