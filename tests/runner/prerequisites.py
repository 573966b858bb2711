"""The system programs that the test suite needs: which are missing, and how to get them with apt."""

import contextlib
import functools
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.util.host.programs import run, run_attached
from tests.runner import pinned

#: Program -> its packages on Debian and Ubuntu. A name that the distribution does not have is left out.
SUITE = {
    "/usr/lib/cni/bridge": "containernetworking-plugins",
    "bindfs": "bindfs fuse3",  # or apt takes the older fuse, which fuse-overlayfs would have to remove
    "buildah": "buildah",
    "busybox": "busybox-static",
    "chromedriver": "chromium-driver",
    "chromium": "chromium",
    "conntrack": "conntrack",
    "containerd": "containerd",
    "curl": "curl",
    "dbus-daemon": "dbus-daemon",
    "debian-archive-keyring": "debian-archive-keyring",
    "mmdebstrap": "mmdebstrap",
    "docker": "docker.io docker-cli docker-buildx",
    "docker-compose": "",  # see pinned.py
    "docker-registry": "docker-registry",
    "dockerd": "docker.io",
    "ensurepip": "python3-venv",
    "etcd": "etcd-server",
    "etcdctl": "etcd-client",
    "faketime": "faketime",
    "fuse-overlayfs": "fuse-overlayfs",
    "gcc": "gcc libc6-dev",
    "git": "git",
    "ip": "iproute2",
    "iptables": "iptables",
    "kubectl": "",  # see pinned.py
    "mariadbd": "mariadb-server",
    "mke2fs": "e2fsprogs",
    "newuidmap": "uidmap",
    "nft": "nftables",
    "nginx": "nginx",
    "npm": "npm",
    "openssl": "openssl",
    "pg_lsclusters": "postgresql",  # the server itself is not on the PATH
    "podman": "podman",
    "ps": "procps",
    "redis-server": "redis-server",
    "runc": "runc",
    "skopeo": "skopeo",
    "socat": "socat",
    "systemd-nspawn": "systemd-container dbus",
    "wg": "wireguard-tools",
    "wireguard-go": "wireguard-go",
    "zstd": "zstd",
}
#: The part of SUITE that the default tier uses where the machine has it. A test that needs more is left to ``--all``.
_DEFAULT_TIER = ("busybox", "conntrack", "curl", "git", "ip", "iptables", "kubectl", "mke2fs", "nft", "ps")
GUEST = {
    "debootstrap": "debootstrap debian-archive-keyring",
    "fdtput": "device-tree-compiler",
    "git": "git",
    "micromamba": "",  # for the guests' Python
    "mke2fs": SUITE["mke2fs"],
    "qemu-aarch64-static": "qemu-user-static",
    "qemu-system-aarch64": "qemu-system-arm",
    "qemu-system-x86_64": "qemu-system-x86",
    "ssh": "openssh-client",
}
#: Programs that came without a package; the tests get this directory at the front of their PATH.
TOOLS = Path(sys.prefix, "tools")

#: The tests start their own servers, so these are not to start at boot because of us.
_UNITS = {
    "containerd": "containerd",
    "docker-registry": "docker-registry",
    "dockerd": "docker.service docker.socket",
    "etcd": "etcd",
    "mariadbd": "mariadb",
    "nginx": "nginx",
    "pg_lsclusters": "postgresql",
    "podman": "podman.service podman.socket podman-auto-update.service podman-auto-update.timer podman-restart.service",
    "redis-server": "redis-server",
}
_OLDEST_KUBECTL = 27
#: Even with ``--client``, gcloud's kubectl asks the current cluster for its version. These flags leave it none.
KUBECTL_VERSION = ("version", "--client", "-o", "json", f"--kubeconfig={os.devnull}", "--server=http://127.0.0.1:1")
#: The programs with which a package starts its services.
_SERVICE_STARTERS = ("invoke-rc.d", "deb-systemd-invoke")


@functools.cache
def is_available(program: str) -> bool:
    """Return whether the program is on the PATH and suitable for the tests.

    ``busybox`` must be statically linked, ``kubectl`` no older than ``_OLDEST_KUBECTL``, and Compose 2 or newer. The
    ``docker compose`` plugin counts as ``docker-compose``. ``ensurepip`` is a module, which Debian ships separately.
    """
    if program == "ensurepip":
        return _output(sys.executable, "-m", "ensurepip", "--version") is not None
    if program == "debian-archive-keyring":
        return Path("/usr/share/keyrings/debian-archive-keyring.gpg").exists()
    if program == "docker-compose":
        return bool(compose_command())
    path = shutil.which(program)
    if path and program == "busybox":  # it is copied into images that have no C library
        return _output("ldd", path) is None
    if path and program == "kubectl":
        minor = re.search(r'"gitVersion": "v1\.(\d+)', _output(path, *KUBECTL_VERSION) or "")
        return minor is not None and int(minor[1]) >= _OLDEST_KUBECTL
    return path is not None


def compose_command() -> tuple[str, ...]:
    """Return the command of a Compose that is recent enough for the tests, or an empty tuple."""
    for command in (("docker", "compose"), ("docker-compose",)):
        version = _output(*command, "version", "--short")
        if version and not version.startswith("1."):  # some builds call themselves "dev"
            return command
    return ()


def ensure(needed: Mapping[str, str]) -> str:
    """Install the missing programs with apt, if we are root and apt exists. In a terminal, ask first.

    ``needed`` maps each program to its packages. If it names kubectl or Docker, known versions of those are fetched and
    put at the front of PATH. Return a message on how to install the programs still missing, or an empty string.
    """
    has_apt = os.geteuid() == 0 and shutil.which("apt-get") is not None
    missing = [program for program in needed if needed[program] and not is_available(program)]
    if missing and has_apt and _may_install(missing, needed):
        with _warning_of_failure():
            _install(missing, needed)
    if "kubectl" in needed:
        with _warning_of_failure():
            pinned.provide_kubectl(TOOLS)
            _prepend_to_path(str(TOOLS))
    if "dockerd" in needed and has_apt:
        with _warning_of_failure():
            _prepend_to_path(pinned.docker_path(pinned.docker_suite()))
    is_available.cache_clear()
    missing = [program for program in needed if not is_available(program)]
    if os.geteuid() != 0:  # root's programs are not on the PATH of Debian's users, and installing does not change that
        missing = [program for program in missing if not shutil.which(program, path="/usr/sbin:/sbin")]
    return _advice(missing, needed) if missing else ""


@contextlib.contextmanager
def _warning_of_failure() -> Iterator[None]:
    try:
        yield
    except subprocess.CalledProcessError as error:
        print(f"warning: {' '.join(error.cmd[:2])} failed (its message is above)", file=sys.stderr)
    except ClusterError as error:
        print(f"warning: {error}", file=sys.stderr)


def _prepend_to_path(directories: str) -> None:
    os.environ["PATH"] = os.pathsep.join([directories, os.environ.get("PATH", os.defpath)])


def _may_install(missing: Sequence[str], needed: Mapping[str, str]) -> bool:
    if not sys.stdin.isatty():
        return True
    print(f"These tests need further packages: {' '.join(_packages(missing, needed))}")
    print("Install them with apt? Their services stay off. [y/N] ", end="", flush=True)
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _advice(missing: Sequence[str], needed: Mapping[str, str]) -> str:
    lines = [f"Tests that need these programs are skipped: {', '.join(missing)}."]
    if packages := _packages(missing, needed):
        command = f"sudo apt-get install --no-install-recommends {' '.join(packages)}"
        lines.append(f"To install them on Debian or Ubuntu: {command}")
    if "kubectl" in missing:
        lines.append(f"kubectl must be 1.{_OLDEST_KUBECTL} or newer: https://kubernetes.io/docs/tasks/tools/")
    if "docker-compose" in missing:
        lines.append("Docker Compose must be 2 or newer: https://docs.docker.com/compose/install/")
    return "\n".join(lines)


def _packages(programs: Sequence[str], needed: Mapping[str, str]) -> list[str]:
    """Return the packages that provide these programs, and that ``apt-cache`` knows, if it knows any."""
    names = sorted({name for program in programs for name in needed[program].split()})
    policy = _output("apt-cache", "policy", *names) if names else ""
    return sorted(re.findall(r"^(\S+):\n.*\n\s+Candidate: (?!\(none\))", policy or "", re.MULTILINE)) or names


def _install(missing: Sequence[str], needed: Mapping[str, str]) -> None:
    _apt("update")
    packages = _packages(missing, needed)
    print(f"installing with apt, for the tests: {' '.join(packages)}", flush=True)
    with _services_held_back() as option:
        _apt("install", option, "--yes", "--no-install-recommends", "--no-upgrade", "--no-remove", *packages)
    if shutil.which("systemctl"):
        for program in missing:
            for unit in _UNITS.get(program, "").split():
                _output("systemctl", "disable", unit)


@contextlib.contextmanager
def _services_held_back() -> Iterator[str]:
    """Yield an option with which apt starts none of the services that it installs.

    It affects only that one apt. A ``policy-rc.d`` would hold back every later package's services if we were killed.
    """
    with tempfile.TemporaryDirectory() as directory:
        for name in _SERVICE_STARTERS:
            Path(directory, name).symlink_to("/bin/true")
        yield f"--option=DPkg::Path={directory}:/usr/sbin:/usr/bin:/sbin:/bin"


def _apt(*arguments: str) -> None:
    run_attached(
        ["apt-get", *arguments, "-qq", "--option=DPkg::Lock::Timeout=300"],
        env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"},
        stdin=subprocess.DEVNULL,
        capture_stdout=True,
        check=True,
    )


def _output(*command: str) -> str | None:
    """Run a command and return its standard output, or None if it fails or does not exist."""
    try:
        done = run(command, env={**os.environ, "LC_ALL": "C"})
    except OSError:
        return None
    return None if done.code else done.output


@contextlib.contextmanager
def docker_engine() -> Iterator[None]:
    """Run dockerd for the duration of the block, if it is installed, we are root, and no engine is running or set in
    DOCKER_HOST.
    """
    usable = os.geteuid() == 0 and is_available("dockerd") and is_available("docker")
    if not usable or os.environ.get("DOCKER_HOST") or _output("docker", "info") is not None:
        yield
        return
    print("starting dockerd for the tests", flush=True)
    with (
        tempfile.TemporaryFile("w+") as log,
        # /var/lib/docker may hold the user's containers, in the format of another version.
        tempfile.TemporaryDirectory(prefix="mk8s-docker-", dir="/var/tmp", ignore_cleanup_errors=True) as data,
        subprocess.Popen(["dockerd", f"--data-root={data}"], stdout=log, stderr=log, start_new_session=True) as engine,
    ):
        try:
            while engine.poll() is None and _output("docker", "info") is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    engine.wait(0.2)
            if engine.poll() is not None:
                log.seek(0)
                print("dockerd does not start, so tests that need it are skipped:", *log.readlines()[-3:], sep="\n")
            yield
        finally:
            engine.terminate()
