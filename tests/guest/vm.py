"""The running guest: QEMU under software emulation, reached by ssh on a loopback port."""

import contextlib
import fcntl
import os
import shlex
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from tests.guest import chroot, disk
from tests.guest.architectures import Architecture

_BOOT_SECONDS = 900


class Guest:
    """``directory`` holds the disk, the console log and the ssh configuration."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory

    def ssh(self, user: str, *options: str) -> list[str]:
        return ["ssh", "-F", str(self.directory / "ssh_config"), *options, f"{user}@guest"]

    def run(self, script: str, *, user="user", stdin="", check=True, timeout=1200, own_session=False):
        """Run a shell script in the clone; return the process, with standard error merged into its output.

        Calls share one login session. With ``own_session`` the user logs in for this call and out after it.
        """
        options = ("-o", "ControlPath=none") if own_session else ()
        done = subprocess.run(
            [*self.ssh(user, *options), f"cd {disk.CLONE} && exec bash -ec {shlex.quote(script)} 2>&1"],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        assert not check or done.returncode == 0, (
            f"{script}\nexited with {done.returncode}:\n{done.stdout}{done.stderr}"
        )
        return done

    def log_out(self, user: str) -> None:
        subprocess.run(self.ssh(user, "-O", "exit"), capture_output=True, check=False)

    def console(self) -> str:
        return (self.directory / "console.log").read_text(errors="replace")[-4000:]


def running(architecture: Architecture) -> contextlib.AbstractContextManager[Guest]:
    """A new guest, unless ``MK8S_GUEST`` names one that ``python -m tests.guest`` keeps running."""
    directory = os.environ.get("MK8S_GUEST")
    return contextlib.nullcontext(Guest(Path(directory))) if directory else booted(architecture)


@contextlib.contextmanager
def booted(architecture: Architecture) -> Iterator[Guest]:
    """Build what is not cached, and boot. Nothing that happens in the guest outlives it."""
    chroot.CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="mk8s-guest-", dir="/var/tmp") as name:
        guest = Guest(Path(name))
        _write_disk(architecture, guest.directory)
        port = _write_ssh_config(guest.directory)
        print(f"guest: booting; the console is in {name}/console.log", flush=True)
        command = [*architecture.emulator(guest.directory), *_devices(port)]
        with subprocess.Popen(command, cwd=name, stdin=subprocess.DEVNULL) as qemu:
            try:
                _wait_for_boot(guest, qemu)
                yield guest
            finally:
                qemu.kill()


def _write_disk(architecture: Architecture, directory: Path) -> None:
    chroot.call("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", directory / "key")
    with (chroot.CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with chroot.running_programs_of(architecture.name):
            root = disk.prepare(architecture, directory / "key.pub")
        disk.write(root, directory / "disk.img")
        for name in ("vmlinuz", "initrd.img"):
            shutil.copy(max((root / "boot").glob(f"{name}-*")), directory / name)


def _write_ssh_config(directory: Path) -> int:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    (directory / "ssh_config").write_text(f"""
        HostName 127.0.0.1
        Port {port}
        IdentityFile {directory}/key
        BatchMode yes
        StrictHostKeyChecking no
        UserKnownHostsFile /dev/null
        LogLevel ERROR
        ConnectTimeout 60
        ServerAliveInterval 100
        ControlMaster auto
        ControlPath {directory}/%r.sock
        ControlPersist yes
    """)
    return port


def _devices(ssh_port: int) -> list[str]:
    return [
        "-accel", "tcg,thread=multi,tb-size=1024", "-serial", "file:console.log", "-kernel", "vmlinuz", "-initrd", "initrd.img",
        "-drive", "file=disk.img,format=raw,if=virtio,cache=unsafe", "-device", "virtio-rng-pci",
        "-netdev", f"user,id=net,restrict=on,hostfwd=tcp:127.0.0.1:{ssh_port}-:22", "-device", "virtio-net-pci,netdev=net,romfile=",
    ]  # fmt: skip


def _wait_for_boot(guest: Guest, qemu: subprocess.Popen) -> None:
    deadline = time.monotonic() + _BOOT_SECONDS
    ready = "systemctl is-system-running --wait; curl -sS https://registry-1.docker.io/v2/"
    while "UNAUTHORIZED" not in (done := guest.run(f"set +e; {ready}", user="root", check=False)).stdout:
        assert qemu.poll() is None, f"QEMU exited with {qemu.returncode}:\n{guest.console()}"
        assert time.monotonic() < deadline, f"the guest did not boot: {done.stdout}{done.stderr}\n{guest.console()}"
        time.sleep(2)
