"""The stack of ``docker-compose.yml``, started from a fresh clone on an engine of its own."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from minik8s.cli.prerequisites import compose_command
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
def compose_stack(parent: Path, *images: str) -> Iterator[Composed]:
    """Run ``docker compose up --wait`` in ``parent/clone``, with ``images`` copied from the machine's engine.

    ``DOCKER_HOST`` names the stack's engine meanwhile. Ports are published in the namespace ``engine.network``.
    """
    folder = parent / "clone"
    clone(folder, ROOT / ".pytest_cache" / "wheels")
    with private_engine() as engine, pytest.MonkeyPatch.context() as patch:
        engine.copy_images(BASE, *images)
        patch.setenv("DOCKER_HOST", engine.host)
        stack = Composed(folder, engine)
        up = ("sh", "-c", '"$@" up --wait 2>&1', "-", *stack.compose_command)
        stack.first_up = run(*up, folder=folder, timeout=900)
        yield stack
