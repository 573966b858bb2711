"""The images of a cluster: those of its native runtime or its containerd, which all its nodes share, or of the Docker engine that its
nodes drive.

The work is done by a process of the kubelet's package (``python -m minik8s.kubelet.images``); here is what it works on, and the way
out of somebody's own engine: ``docker save`` or ``podman save``, as ``kind load docker-image`` does it.
"""

import os
import shutil
import subprocess
import sys

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home
from minik8s.cluster.processes import control
from minik8s.cluster.spec import Spec

ENGINES = ("docker", "podman")


def store_flags(home: Home) -> list[str]:
    """Which images are meant, as flags of ``minik8s.kubelet.images``."""
    if not home.exists():
        raise ClusterError(f"there is no cluster {home.name}: mk8s up makes one")
    spec = Spec.load(home)
    if spec.runtime == "native":
        return [f"--store={home.path / 'nodes' / '.images'}"]
    return [f"--engine={spec.runtime_endpoint(home)}"]


def run(home: Home, *arguments: str, stdin: int | None = None) -> int:
    """Its output is ours; returns the exit code."""
    sys.stdout.flush()
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.images", *store_flags(home), *arguments]

    def work() -> int:
        return subprocess.run(command, stdin=stdin, env=control.environment(), check=False).returncode

    if not Spec.load(home).rootless:
        return work()
    from minik8s.cluster.networking import rootless

    return rootless.inside(home, work)


def can_only_be_a_file(what: str) -> bool:
    """No image is called so."""
    return what.startswith(("-", ".", "/")) or what.endswith((".tar", ".gz", ".tgz", ".zst"))


def load(home: Home, what: str, tag: str = "") -> int:
    """``what`` is an archive, an OCI layout's folder, ``-`` (standard input), or the name of an image in an engine."""
    tagged = [f"--tag={tag}"] if tag else []
    if what == "-":
        return run(home, "load", *tagged, "--", "/dev/stdin")
    if os.path.exists(what):
        return run(home, "load", *tagged, "--", os.path.abspath(what))
    if can_only_be_a_file(what):
        raise ClusterError(f"{what}: there is no such file")
    engine = _engine_with(what)
    if engine == Spec.load(home).runtime and not tag:
        print(f"{what}: the cluster's nodes use this engine and have it already")
        return 0
    with subprocess.Popen([engine, "save", what], stdout=subprocess.PIPE) as saving:
        assert saving.stdout is not None
        code = run(home, "load", *tagged, "--", "/dev/stdin", stdin=saving.stdout.fileno())
        saving.stdout.close()  # lest it waits for ever for a reader that gave up
        return code or saving.wait()


def _engine_with(name: str) -> str:
    """The first engine of this machine that has the image."""
    said = []
    for engine in ENGINES:
        if shutil.which(engine) is None:
            continue
        asked = subprocess.run([engine, "image", "inspect", name], capture_output=True, text=True, check=False)
        if asked.returncode == 0:
            return engine
        said.append(f"{engine} says: {(asked.stderr.strip().splitlines() or ['nothing'])[-1]}")
    if not said:
        raise ClusterError(f"{name}: there is no such file, and neither docker nor podman is here to ask for an image")
    raise ClusterError(f"{name}: there is no such file or image; {'; '.join(said)}")
