"""The stack of ``docker-compose.yml``, started from a fresh clone on an engine of its own."""

import contextlib
import fcntl
import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.testrunner.prerequisites import compose_command
from tests.e2e.private_engine import PrivateEngine, private_engine
from tests.e2e.running import ROOT

#: What a test needs in order to use :func:`compose_stack`.
MARKS = [
    pytest.mark.cluster,
    pytest.mark.docker,
    pytest.mark.root,
    pytest.mark.binary("curl", "docker", "docker-compose", "dockerd", "debootstrap", "kubectl"),
]
PROJECT = "mk8stest"
PORT = 16443
IMAGE = "mk8s.local/minik8s-test"
BASE = "mk8s.local/base"
#: Whoever owns the clone: not root, who runs the engine.
OWNER = 12345
_CACHE = ROOT / ".pytest_cache"
#: Prints the name of the image that ``mk8s up`` wants. Given an engine, it first builds it there, as ``mk8s up`` does.
_IMAGE_SCRIPT = """
import pathlib, sys
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose import _files, _project
for host in sys.argv[1:]:
    _files.ensure_image(_project.Project(host, pathlib.Path(), {}), Progress(quiet=True))
print(_files.image_name())
"""


def run(*command: str, folder: Path = ROOT, stdin: str | None = None, check: bool = True, timeout: float = 300) -> str:
    settings = {"COMPOSE_PROJECT_NAME": PROJECT, "MK8S_API_PORT": str(PORT), "MK8S_IMAGE": IMAGE, "MK8S_BASE": BASE}
    environment = {**os.environ, **settings}
    done = subprocess.run(
        command, input=stdin, env=environment, cwd=folder, capture_output=True, text=True, timeout=timeout, check=False
    )
    assert not check or done.returncode == 0, f"{' '.join(command)}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def clone(target: Path, wheels: Path) -> None:
    """The files of the work tree that belong to the project. This machine may have no way to PyPI from inside a container."""
    one_worker_at_a_time = ("flock", "deploy")
    run(*one_worker_at_a_time, "deploy/build-base-image.sh", BASE, timeout=600)
    run(*one_worker_at_a_time, "deploy/fetch-wheels.sh", str(wheels), timeout=600)
    target.mkdir()
    listed = "git ls-files -z --cached --others --exclude-standard | grep -zv ^tests/"
    run(
        "sh",
        "-c",
        f'{listed} | tar -c --null -T - | tar -x -C "$0" && cp -r "$1" "$0/wheels"',
        str(target),
        str(wheels),
    )
    os.chown(target, OWNER, OWNER)


def provide_image(engine: PrivateEngine, folder: Path) -> str:
    """Give an engine the image of the clone in ``folder``, and return its name. Only the first engine builds it."""
    script = ("env", "-u", "MK8S_IMAGE", f"PYTHONPATH={folder}", sys.executable, "-P", "-c", _IMAGE_SCRIPT)
    image = run(*script).strip()
    docker = ("docker", f"--host={engine.host}")
    archive = _CACHE / "image" / f"{image.partition(':')[2]}.tar"
    with (_CACHE / "image.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if archive.exists():
            run(*docker, "load", f"--input={archive}", timeout=900)
            return image
        engine.copy_images(BASE)
        run(*script, engine.host, timeout=1500)
        shutil.rmtree(archive.parent, ignore_errors=True)  # it has that of earlier code
        archive.parent.mkdir()
        run(*docker, "save", f"--output={archive}", image, timeout=900)  # the file appears when it is complete
    return image


def container_of(service):
    return f"{PROJECT}-{service}-1"


class Composed:
    def __init__(self, folder: Path, engine: PrivateEngine) -> None:
        self.folder = folder
        self.engine = engine
        self.compose_command = compose_command()
        self.first_up = ""
        self.kubeconfig = folder / "kubeconfig"

    def compose(self, *arguments: str, check: bool = True) -> str:
        return run(*self.compose_command, *arguments, folder=self.folder, check=check, timeout=900)

    def inside(self, service: str, *command: str) -> str:
        """Quicker than ``docker-compose exec``."""
        return run("docker", "exec", container_of(service), *command)

    def kubectl(self, *arguments: str, stdin: str | None = None, check: bool = True) -> str:
        return run("kubectl", "--kubeconfig", str(self.kubeconfig), *arguments, stdin=stdin, check=check, timeout=90)

    def get(self, *arguments: str) -> Any:
        return json.loads(self.kubectl("get", *arguments, "-o", "json"))

    def available(self, name: str, replicas: int) -> bool:
        return self.get("deployment", name)["status"].get("availableReplicas", 0) == replicas


@contextlib.contextmanager
def compose_stack(parent: Path, *images: str, builds: bool = True) -> Iterator[Composed]:
    """Run ``docker compose up --wait`` in ``parent/clone``, with ``images`` copied from the machine's engine.

    Unless Compose ``builds`` the project's image, it is the one that all engines share.
    ``DOCKER_HOST`` names the stack's engine meanwhile. Ports are published in the namespace ``engine.network``.
    """
    folder = parent / "clone"
    clone(folder, _CACHE / "wheels")
    with private_engine() as engine, pytest.MonkeyPatch.context() as patch:
        if builds:
            images = (BASE, *images)
        else:
            run("docker", f"--host={engine.host}", "tag", provide_image(engine, folder), IMAGE)
        if images:
            engine.copy_images(*images)
        patch.setenv("DOCKER_HOST", engine.host)
        stack = Composed(folder, engine)
        up = ("sh", "-c", '"$@" up --wait 2>&1', "-", *stack.compose_command)
        stack.first_up = run(*up, folder=folder, timeout=900)
        yield stack
