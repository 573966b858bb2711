"""The guest's disk. Whatever needs the network or much CPU is done in a chroot, before the guest boots."""

import shutil
from importlib import metadata
from pathlib import Path

from minik8s.apiserver.openapi import descriptions
from tests.guest import chroot, images
from tests.guest.architectures import Architecture

REPOSITORY = Path(__file__).resolve().parents[2]
#: In the guest.
CLONE = "/home/user/minik8s"
#: pytest, for the tests that run inside the guest. The clone's environment stays that of a user.
PYTEST = "/opt/pytest"

_PACKAGES = (
    "systemd", "systemd-sysv", "systemd-resolved", "udev", "dbus", "dbus-user-session", "libpam-systemd", "polkitd", "kmod",
    "zstd", "initramfs-tools", "ca-certificates", "openssh-server", "sudo", "procps", "curl", "python3-venv", "iptables",
    "nftables", "conntrack", "iproute2", "uidmap", "dnsmasq-base", "docker.io", "docker-cli", "containerd",
)  # fmt: skip
_INSTALL = """
mkdir -p /etc/initramfs-tools/conf.d
printf '%s\\n' MODULES=list COMPRESSLEVEL=1 >/etc/initramfs-tools/conf.d/guest
printf '%s\\n' virtio_pci virtio_blk ext4 crc32c_generic >/etc/initramfs-tools/modules
apt-get update -qq
{install}
apt-get clean
"""
_TEST_PACKAGES = [
    f"{name}=={metadata.version(name)}" for name in ("pytest", "pytest-asyncio", "pytest-xdist", "hypothesis", "psutil")
]
_PREPARE_CLONE = f"""
cd {CLONE}
chown -R user:user /home/user
runuser -u user -- sh -ec '
    ./mk8s --help >/dev/null
    .venv/bin/python -m compileall -q -j 0 apiserver cli controllers etcd_raft kubelet minik8s proxy scheduler
    [ -e /usr/libexec/docker/cli-plugins/docker-compose ] || exit 0  # only its image needs the wheels
    .venv/bin/python -P minik8s/installer/lock.py . docker otlp >.venv/pins.txt
    .venv/bin/python -P minik8s/installer/lock.py . dashboard | grep ^nicegui >>.venv/pins.txt
    cmp -s .venv/pins.txt wheels/pins.txt ||
        {{ .venv/bin/python -m pip download -q --dest wheels --no-deps --requirement .venv/pins.txt &&
            .venv/bin/python -m pip download -q --dest wheels --no-deps setuptools "{descriptions.REQUIREMENT}" &&
            cp .venv/pins.txt wheels/; }}
    rm -f wheels/pyproject.toml  # of an older disk: the Dockerfile would copy it over that of the clone
'
if [ -e /usr/sbin/ipvsadm ] && [ ! -e {PYTEST} ]; then
    .venv/bin/python -m pip install -q --target {PYTEST} {" ".join(_TEST_PACKAGES)}
fi
"""


def system_root(architecture: Architecture) -> Path:
    script = _INSTALL.format(install=chroot.install(*_PACKAGES, *architecture.packages))

    def build(root: Path) -> None:
        chroot.call("cp", "-a", "-T", chroot.minimal_root(architecture.name), root)
        chroot.run_in(root, script)
        chroot.add_python(root, architecture.name, "python3.14")

    return chroot.cached(f"system-{architecture.name}", f"{script} python3.14", build)


def prepare(architecture: Architecture, public_key: Path) -> Path:
    """Bring the cached root up to date with the work tree; return it."""
    root = system_root(architecture)
    files = root / "usr/local/lib/guest"
    shutil.copytree(Path(__file__).with_name("files"), files, dirs_exist_ok=True)
    shutil.copy(public_key, files / "key.pub")
    shutil.rmtree(root / "srv/hub", ignore_errors=True)
    shutil.copytree(images.hub_directory(architecture), root / "srv/hub")
    chroot.run_in(root, "bash /usr/local/lib/guest/configure.sh")
    copy_work_tree(root)
    return root


def copy_work_tree(root: Path) -> None:
    """Replace the guest's clone. Its environment, its downloaded wheels and its compiled files stay."""
    clone = root / CLONE.lstrip("/")
    clone.mkdir(exist_ok=True)
    kept = ("(", "-name", ".venv", "-o", "-name", "wheels", "-o", "-name", "__pycache__", ")", "-prune")
    chroot.call("find", clone, *kept, "-o", "!", "-type", "d", "-exec", "rm", "{}", "+")
    listed = "git ls-files -z --cached --others --exclude-standard"
    copy = f'{listed} | tar -c --null --ignore-failed-read -T - | tar -x -C "$0"'
    chroot.call("bash", "-o", "pipefail", "-c", copy, clone, cwd=REPOSITORY)
    chroot.run_in(root, _PREPARE_CLONE)


def write(root: Path, disk: Path) -> None:
    chroot.call("mke2fs", "-q", "-F", "-t", "ext4", "-O", "^has_journal,^metadata_csum", "-d", root, disk, "12G")
    # In the guest, a damaged disk would look like a bug in whichever program reads it first.
    chroot.call("e2fsck", "-f", "-n", disk)
