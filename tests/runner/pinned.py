"""Provides known versions of kubectl, Docker and Compose for the tests, whatever the machine has installed."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tempfile
import zipfile
from pathlib import Path

import httpx

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import releases
from minik8s.cluster.progress import Progress
from minik8s.util.host import programs

#: The minor version of the kubectl that the tests run by default.
KUBECTL = "1.33"
_KUBECTL_RELEASES = {"1.27": "v1.27.16", "1.30": "v1.30.14", "1.32": "v1.32.9", KUBECTL: "v1.33.4"}
#: That kubectl for linux/amd64, from a package registry: networks that block downloads often mirror those.
_CONDA_PACKAGE = "https://conda.anaconda.org/conda-forge/linux-64/kubernetes-client-1.33.4-hc050d84_0.conda"
_CONDA_SHA256 = "70e226ee1a834aa3d9d7010cdeebc5f51f52b0c370fb34e62a8ff1c8b4af32a1"

_DOCKER_VARIABLE = "MK8S_TEST_DOCKER"
#: A stable release of Debian keeps its upstream versions: 13 has Docker 26.1 and Compose 2.26, and 12 has Docker 20.10.
DEFAULT_SUITE = "trixie"
OLDEST_SUITE = "bookworm"
_MIRROR = "[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian"
#: runc stays the machine's, because the newer ones need a newer C library.
_ENGINE_PACKAGES = ("containerd", "docker.io")
_CLIENT_PACKAGES = ("docker-cli", "docker-buildx", "docker-compose")


def docker_suite() -> str:
    """Return the release of Debian whose Docker the tests run."""
    return os.environ.get(_DOCKER_VARIABLE) or DEFAULT_SUITE


def docker_engine(suite: str) -> Path:
    """Return the ``usr`` directory with a Debian release's dockerd and containerd. The first call fetches it."""
    return _unpacked("engine", suite, _ENGINE_PACKAGES)


def docker_clients(suite: str) -> Path:
    """Return the ``usr`` directory with the CLI, Compose and buildx that go with :func:`docker_engine`."""
    has_compose_2 = suite != OLDEST_SUITE
    return _unpacked("clients", suite if has_compose_2 else DEFAULT_SUITE, _CLIENT_PACKAGES)


def docker_path(suite: str) -> str:
    """Return the directories of that Docker, for the front of PATH."""
    engine = docker_engine(suite)
    return os.pathsep.join(map(str, (docker_clients(suite) / "bin", engine / "sbin", engine / "bin")))


def _unpacked(part: str, suite: str, packages: tuple[str, ...]) -> Path:
    folder = Path(sys.prefix, f"docker-{part}-{suite}")
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            print(f"fetching {', '.join(packages)} of Debian {suite} into {folder}", file=sys.stderr)
            _unpack(suite, packages, folder)
    return folder / "usr"


def _unpack(suite: str, packages: tuple[str, ...], target: Path) -> None:
    """Create ``target`` with the files of these packages, completely or not at all. Raises CalledProcessError."""
    with tempfile.TemporaryDirectory(dir=target.parent) as name:
        scratch = Path(name)
        (scratch / "lists/partial").mkdir(parents=True)
        (scratch / "sources.list").write_text(f"deb {_MIRROR} {suite} main\n")
        settings = {
            "Dir::Etc::SourceList": scratch / "sources.list",
            "Dir::Etc::SourceParts": "-",
            "Dir::State::Lists": scratch / "lists",
            "Dir::State::Status": os.devnull,
            "Dir::Cache": scratch,
            "APT::Sandbox::User": "root",
            "Acquire::Languages": "none",
        }
        apt = ["apt-get", "-qq", *(f"--option={key}={value}" for key, value in settings.items())]
        programs.run_attached([*apt, "update"], stdin=subprocess.DEVNULL, check=True)
        programs.run_attached([*apt, "download", *packages], stdin=subprocess.DEVNULL, cwd=scratch, check=True)
        for package in scratch.glob("*.deb"):
            programs.run_attached(["dpkg-deb", "--extract", package, scratch / "root"], check=True)
        (scratch / "root").rename(target)


def provide_kubectl(tools: Path) -> None:
    """Make ``kubectl`` in ``tools`` the default version. Raises ClusterError if it cannot be fetched."""
    binary = tools / f"kubectl.{KUBECTL}"
    if not binary.exists():
        print(f"fetching kubectl {_KUBECTL_RELEASES[KUBECTL]} into {tools}", flush=True)
        with tempfile.TemporaryDirectory() as scratch:
            has_package = releases.target() == "linux/amd64" and shutil.which("zstd")
            _copy(_from_conda_forge(Path(scratch)) if has_package else _from_upstream(KUBECTL), binary)
    (tools / "kubectl").unlink(missing_ok=True)
    (tools / "kubectl").symlink_to(binary.name)


def provide_older_kubectls(tools: Path) -> None:
    """Put each other version into ``tools`` as ``kubectl.1.N``. Raises ClusterError if one cannot be fetched.

    A file of that name beside a kubectl on the PATH saves the download.
    """
    kubectls = filter(None, (shutil.which("kubectl", path=folder) for folder in os.get_exec_path()))
    folders = [Path(kubectl).resolve().parent for kubectl in kubectls]
    for minor in _KUBECTL_RELEASES:
        binary = tools / f"kubectl.{minor}"
        if not binary.exists():
            installed = next((folder / binary.name for folder in folders if (folder / binary.name).exists()), None)
            _copy(installed or _from_upstream(minor), binary)


def _copy(source: Path, target: Path) -> None:
    target.parent.mkdir(exist_ok=True)
    partial = target.with_name(f".{target.name}.{os.getpid()}")
    shutil.copy(source, partial)
    partial.replace(target)


def _from_upstream(minor: str) -> Path:
    return releases.download(_KUBECTL_RELEASES[minor], ["kubectl"], Progress()) / "kubectl"


def _from_conda_forge(scratch: Path) -> Path:
    try:
        content = httpx.get(_CONDA_PACKAGE, follow_redirects=True, timeout=60).raise_for_status().content
    except httpx.HTTPError as error:
        raise ClusterError(f"cannot download {_CONDA_PACKAGE}: {error}") from None
    if hashlib.sha256(content).hexdigest() != _CONDA_SHA256:
        raise ClusterError(f"{_CONDA_PACKAGE} does not have the SHA-256 {_CONDA_SHA256}, and was discarded")
    package = scratch / "package.conda"
    package.write_bytes(content)
    with zipfile.ZipFile(package) as archive:
        files = archive.extract(next(name for name in archive.namelist() if name.startswith("pkg-")), scratch)
    programs.run_attached(["tar", "--zstd", "-xf", files, "bin/kubectl"], cwd=scratch, check=True)
    return scratch / "bin/kubectl"
