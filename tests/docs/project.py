"""A plain user's machine with an example, and a registry on loopback that has a stand-in for ``python:3.14-slim``.

The stand-in is this machine's Python. Its pip installs from wheels that are repacked from this environment.
"""

import asyncio
import contextlib
import io
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tarfile
import tempfile
import zipfile
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

from minik8s.checkout import ROOT
from tests.e2e.plain_user import READABLE_CODE
from tests.kubelet.images.registry_server import FakeRegistry, build, tar_of

VERSION = "{}.{}".format(*sys.version_info)
BASE = f"localhost:5000/python:{VERSION}-slim"
BUILDERS = ("docker", "podman", "buildah")
_MACHINE = f"""{READABLE_CODE}
echo nobody:2000000000:65536 >"$home/ids"
for file in /etc/subuid /etc/subgid; do touch $file; mount --bind "$home/ids" $file; done
ip link set lo up; mount --make-rshared /; cd "$CODE"; exec "$@"
"""
_PIP = b'#!/bin/sh\nPYTHONPATH=/opt PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels exec python -m pip "$@"\n'


def localized(text):
    """Return a page or a Dockerfile with the stand-in in place of the public image."""
    return text.replace("python:3.14-slim", BASE).replace("--python-version 3.14", f"--python-version {VERSION}")


def _write_wheels(folder):
    folder.mkdir()
    names = ["fastapi", "uvicorn"]
    for name in names:  # it grows by the requirements of each
        distribution = metadata.distribution(name)
        for requirement in map(Requirement, distribution.requires or ()):
            if (not requirement.marker or requirement.marker.evaluate({"extra": ""})) and requirement.name not in names:
                names.append(requirement.name)
        tag = re.findall(r"Tag: (\S+)", distribution.read_text("WHEEL"))[-1]
        with zipfile.ZipFile(folder / f"{re.sub('[-.]', '_', name)}-{distribution.version}-{tag}.whl", "w") as wheel:
            for file in distribution.files:
                if file.parts[0] != ".." and file.suffix != ".pyc":
                    wheel.write(file.locate(), str(file))


def _python_layer(wheels):
    python = os.path.realpath(sys.executable)
    stdlib = Path(sysconfig.get_path("stdlib"))
    extensions = [file.locate() for file in metadata.files("pydantic-core") if file.suffix == ".so"]
    extensions += stdlib.glob("lib-dynload/*.so")
    needed = subprocess.run(["ldd", python, *extensions], capture_output=True, text=True).stdout
    layer = io.BytesIO()

    def without_tests(entry):
        entry.uid = entry.gid = 0
        entry.mtime = int(entry.mtime)
        return (
            None if re.search(r"/(test|site-packages|config-3[^/]*|idlelib|EXTERNALLY-MANAGED)$", entry.name) else entry
        )

    with tarfile.open(fileobj=layer, mode="w", dereference=True) as archive:
        libraries = {os.path.normpath(path) for path in re.findall(r"(/\S+) \(0x", needed)}
        files = {path: path for path in (python, stdlib, *sorted(libraries))}
        files |= {shutil.which("busybox"): "bin/sh", wheels: "wheels"}
        files[metadata.distribution("pip").locate_file("pip")] = "opt/pip"
        for source, name in files.items():
            archive.add(source, name, filter=without_tests)
    return layer.getvalue()


def _base_image(wheels, size):
    """Return the stand-in, filled up to ``size`` bytes with files of a real image's mean size."""
    link = tarfile.TarInfo()
    link.type = tarfile.SYMTYPE
    link.linkname = os.path.realpath(sys.executable)
    python = _python_layer(wheels)
    filling = [(f"usr/share/filling/{n // 100}/{n}", os.urandom(30_000)) for n in range((size - len(python)) // 30_000)]
    rest = [("tmp", None), ("etc/passwd", b"root:x:0:0:root:/root:/bin/sh\n"), ("usr/local/bin/pip", _PIP)]
    layers = [python, tar_of(*rest, ("usr/local/bin/python", link), *filling)]
    history = [{"created": "2026-01-01T00:00:00Z"} for _ in layers]  # Buildah builds on no image without one
    settings = {"Env": ["PATH=/usr/local/bin:/bin"], "Cmd": ["python"]}
    return build(layers, settings, compress=False, history=history, created=history[0]["created"])


async def _serve(wheels, size):
    """Serve the stand-in until standard input ends."""
    registry = FakeRegistry(port=5000, answers_tls=True)
    registry.add("python", f"{VERSION}-slim", _base_image(wheels, size))
    async with registry:
        print("ready", flush=True)
        await asyncio.to_thread(sys.stdin.read)


class Project:
    """The user ``nobody`` in a copy of the example. ``builder`` is the only builder on the PATH."""

    def __init__(self, home, holder, builder, engine, example):
        self.home = home
        self.folder = home / example
        shutil.copytree(ROOT / "examples" / example, self.folder, ignore=shutil.ignore_patterns("__pycache__"))
        (self.folder / "Dockerfile").write_text(localized((self.folder / "Dockerfile").read_text()))
        variables = {"HOME": home, "USER": "nobody", "PATH": home / "bin", "XDG_RUNTIME_DIR": home / "run"}
        variables |= {"PIP_NO_INDEX": 1, "PIP_FIND_LINKS": home / "wheels", "PIP_CONFIG_FILE": os.devnull}
        variables |= {"MK8S_SYSTEMD_SCOPE": "no", "DOCKER_HOST": engine.host if engine else f"unix://{home}/none"}
        if shutil.which("runc"):  # Buildah would prefer crun, which refuses a machine with both versions of cgroups
            variables["BUILDAH_RUNTIME"] = "runc"
        (home / "run").mkdir(mode=0o700)
        (home / ".config/containers").mkdir(parents=True)
        (home / ".config/containers/registries.conf").write_text(
            '[[registry]]\nlocation="localhost:5000"\ninsecure=true'
        )
        (home / "cluster.yaml").write_text("registries: [localhost:5000]\n")
        self._install(builder, engine)
        subprocess.run(
            ["chown", "-hR", "nobody:", *(path for path in home.iterdir() if path.name != "view")], check=True
        )
        self.prefix = ["nsenter", f"--target={holder}", "--mount", "--net", "setpriv", "--reuid=nobody"]
        self.prefix += ["--regid=nogroup", "--clear-groups", "env", "-i", f"--chdir={self.folder}"]
        self.prefix += [f"{name}={value}" for name, value in variables.items()]

    def _install(self, builder, engine):
        folder = self.home / "bin"
        folder.mkdir()
        programs = {
            path.name: path for top in ("/sbin", "/bin", "/usr/sbin", "/usr/bin") for path in Path(top).iterdir()
        }
        if engine:
            programs["docker"] = (engine.folder / "bin/docker").resolve()
            shutil.copytree(engine.variables["DOCKER_CONFIG"], self.home / ".docker", symlinks=True)
            engine.folder.chmod(0o755)
            shutil.chown(engine.folder / "docker.sock", "nobody")
        modules = {"mk8s": "minik8s.cli", "pip": "pip", "pytest": "pytest -p no:schemathesis -p no:hypothesispytest"}
        for name, path in programs.items():
            if name not in modules and (name == builder or name not in BUILDERS):
                (folder / name).symlink_to(path)
        for name, module in modules.items():
            (folder / name).write_text(f'#!/bin/sh\nexec {sys.executable} -P -m {module} "$@"\n')
            (folder / name).chmod(0o755)

    def run(self, script, code=0):
        """Run a shell script that must end with ``code``, and return its output and errors."""
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "timeout": 900}
        done = subprocess.run([*self.prefix, "sh", "-ec", script], stdin=subprocess.DEVNULL, check=False, **options)
        assert done.returncode == code, f"{script}\n{done.stdout}"
        return done.stdout


@contextlib.contextmanager
def project(builder, *, base_size=0, example="shop"):
    """Yield a :class:`Project` with a running cluster, in a network namespace without a route out."""
    with contextlib.ExitStack() as stack:
        engine = None
        if builder == "docker":
            from tests.e2e.private_engine import private_engine

            engine = stack.enter_context(private_engine())
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mk8s-project-", dir="/var/tmp")))
        shutil.chown(home, "nobody")
        _write_wheels(home / "wheels")
        network = ["nsenter", f"--net={engine.network}"] if engine else ["unshare", "--net"]
        machine = ["unshare", "--mount", "sh", "-c", _MACHINE, "sh", home]
        registry = [sys.executable, "-m", __name__, home / "wheels", str(base_size)]
        options = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        environment = {**os.environ, "BASE": sys.base_prefix, "CODE": str(ROOT)}
        holder = stack.enter_context(subprocess.Popen([*network, *machine, *registry], env=environment, **options))
        assert holder.stdout.readline()
        made = Project(home, holder.pid, builder, engine, example)
        if builder == "podman":
            stack.callback(made.run, "podman system migrate")  # ends its pause process
        stack.callback(made.run, "mk8s down --purge")
        made.run("mk8s up --config ~/cluster.yaml")
        yield made


if __name__ == "__main__":
    asyncio.run(_serve(Path(sys.argv[1]), int(sys.argv[2])))
