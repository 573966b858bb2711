"""Debian roots on the host: bootstrapping, caching, and running commands in them."""

import contextlib
import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

SUITE = "trixie"
_PYTHON = "/usr/local/python"
MIRROR = os.environ.get("MIRROR", "http://deb.debian.org/debian")
CACHE = Path(os.environ.get("MK8S_GUEST_CACHE", "/var/cache/mk8s/guest"))

_HOST_CA_BUNDLE = os.environ.get("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt")
_INHERITED = ("http_proxy", "https_proxy", "no_proxy", "pip_index_url")
#: Mounts end with the namespace, and the host's resolver and CAs stay in the root's /run, a tmpfs.
_ENTER = """
mount --rbind /dev "$0/dev" && mount -t proc proc "$0/proc" && mount -t tmpfs tmpfs "$0/run"
mkdir -p "$0/run/systemd/resolve" "$0/run/lock"
cp /etc/resolv.conf "$0/run/systemd/resolve/stub-resolv.conf" && cp "$1" "$0/run/host-ca.crt"
exec chroot "$0" bash -euc "$2"
"""
_DPKG_OPTIONS = """force-unsafe-io
path-exclude /usr/share/doc/*
path-exclude /usr/share/man/*
path-exclude /usr/share/locale/*
path-exclude /usr/lib/modules/*/kernel/sound/*
path-exclude /usr/lib/modules/*/kernel/drivers/*.ko*
path-include /usr/lib/modules/*/kernel/drivers/*virtio*
path-include /usr/lib/modules/*/kernel/drivers/block/loop.ko*
path-include /usr/lib/modules/*/kernel/drivers/char/hw_random/rng-core.ko*
path-include /usr/lib/modules/*/kernel/drivers/net/dummy.ko*
path-include /usr/lib/modules/*/kernel/drivers/net/net_failover.ko*
path-include /usr/lib/modules/*/kernel/drivers/net/tun.ko*
path-include /usr/lib/modules/*/kernel/drivers/net/veth.ko*
"""
_ARM64_HANDLER = Path("/usr/lib/binfmt.d/qemu-aarch64.conf")


def call(*command, **options):
    """Run a command and return its output, which is part of the error if it fails."""
    done = subprocess.run(
        [str(part) for part in command],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        **options,
    )
    assert done.returncode == 0, f"{command} exited with {done.returncode}:\n{done.stdout[-4000:]}"
    return done.stdout


def run_in(root: Path, script: str, *, upper: Path | None = None) -> str:
    """Run a shell script in the root. With ``upper``, changes go to that directory and the root stays as it is."""
    environment = {name: value for name, value in os.environ.items() if name.lower() in _INHERITED}
    environment |= {
        "PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "HOME": "/root",
        "LC_ALL": "C.UTF-8",
        "DEBIAN_FRONTEND": "noninteractive",
        "PIP_CERT": "/run/host-ca.crt",
        "QEMU_CPU": "cortex-a76",  # the default has pointer authentication, which is slow to emulate
    }
    enter = _ENTER
    if upper:
        work = upper.with_name(f"{upper.name}.work")
        upper.mkdir(parents=True)
        work.mkdir()
        environment |= {"UPPER": str(upper), "WORK": str(work)}
        enter = 'mount -t overlay overlay -o "lowerdir=$0,upperdir=$UPPER,workdir=$WORK" "$0"' + enter
    namespaces = ("unshare", "--mount", "--pid", "--fork", "--kill-child")
    return call(*namespaces, "sh", "-ec", enter, root, _HOST_CA_BUNDLE, script, env=environment)


@contextlib.contextmanager
def running_programs_of(architecture: str) -> Iterator[None]:
    """Let the host run that architecture's programs in a chroot, for the duration of the block."""
    if architecture == "amd64":
        yield
        return
    with tempfile.TemporaryDirectory() as handlers, contextlib.ExitStack() as stack:
        call("mount", "-t", "binfmt_misc", "binfmt_misc", handlers)
        stack.callback(call, "umount", handlers)
        handler = Path(handlers, _ARM64_HANDLER.stem)
        if not handler.exists():  # systemd registers it
            Path(handlers, "register").write_text(_ARM64_HANDLER.read_text().strip())
            stack.callback(handler.write_text, "-1")
        yield


def install(*packages: str) -> str:
    return f"apt-get install -y -qq --no-install-recommends {' '.join(packages)}"


def add_python(root: Path, architecture: str, command: str) -> None:
    """Install conda-forge's Python as ``/usr/local/bin/COMMAND``. Debian's is too old, and a guest can download none."""
    prefix = root / _PYTHON.lstrip("/")
    platform = {"amd64": "linux-64", "arm64": "linux-aarch64"}[architecture]
    call(
        *("micromamba", "create", "--yes", "--quiet", "--always-copy", "--override-channels", "--channel=conda-forge"),
        *(f"--platform={platform}", f"--prefix={prefix}", f"--relocate-prefix={_PYTHON}", "python=3.14"),
    )
    (prefix / "ssl/cert.pem").unlink()
    (prefix / "ssl/cert.pem").symlink_to("/etc/ssl/certs/ca-certificates.crt")
    (root / "usr/local/bin").mkdir(exist_ok=True)
    (root / "usr/local/bin" / command).symlink_to(f"{_PYTHON}/bin/python3")


def cached(name: str, recipe: str, build: Callable[[Path], None]) -> Path:
    """The directory that ``build`` fills. It is built again when the recipe changes."""
    target = CACHE / f"{name}-{hashlib.sha256(recipe.encode()).hexdigest()[:12]}"
    if not target.exists():
        print(f"guest: building {name} in {CACHE}; later runs reuse it", flush=True)
        for stale in CACHE.glob(f"{name}-*"):
            shutil.rmtree(stale)
        partial = target.with_suffix(".partial")
        partial.mkdir(parents=True)
        build(partial)
        partial.rename(target)
    return target


def minimal_root(architecture: str) -> Path:
    """debootstrap's minbase with package lists. Packages installed in it start no service."""

    def build(root: Path) -> None:
        call("debootstrap", "--variant=minbase", "--foreign", f"--arch={architecture}", SUITE, root, MIRROR)
        run_in(root, "/debootstrap/debootstrap --second-stage")
        (root / "etc/apt/sources.list").write_text(f"deb {MIRROR} {SUITE} main\n")
        (root / "etc/apt/apt.conf.d/slim").write_text('Acquire::Languages "none";\n')
        (root / "etc/dpkg/dpkg.cfg.d/slim").write_text(_DPKG_OPTIONS)
        policy = root / "usr/sbin/policy-rc.d"
        policy.write_text("#!/bin/sh\nexit 101\n")
        policy.chmod(0o755)
        run_in(root, "apt-get clean")

    return cached(f"debian-{architecture}", SUITE + _DPKG_OPTIONS, build)
