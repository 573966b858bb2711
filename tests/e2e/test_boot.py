"""A cluster started with ``--boot`` comes back after a systemd host reboots."""

import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.running import LAUNCHER, ROOT, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("systemd-nspawn", "dbus-daemon")]


class Box:
    """A container running systemd on this machine's files; writes persist across its restarts."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._root = folder, folder / "root"
        self._process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Box:
        subprocess.run(["mount", "-t", "tmpfs", "none", self._folder], check=True)
        upper, work = self._folder / "upper", self._folder / "work"
        for folder in (upper, work, self._root):
            folder.mkdir()
        layers = f"lowerdir=/,upperdir={upper},workdir={work}"
        subprocess.run(["mount", "-t", "overlay", "overlay", "-o", layers, self._root], check=True)
        (self._root / "etc/machine-id").unlink(missing_ok=True)
        (self._root / "etc/machine-id").touch()
        for link in (self._root / "etc/systemd/system").rglob("*.wants/*"):
            link.unlink()  # services of this machine
        return self

    def start(self) -> None:
        command = ["systemd-nspawn", "--quiet", "--boot", f"--directory={self._root}", f"--machine=mk8s{os.getpid()}"]
        options = ["--private-network", "--capability=all", "--register=no", "--keep-unit", "--console=pipe"]
        with (self._folder / "console").open("ab") as console:
            self._process = subprocess.Popen(
                [*command, *options, f"--bind={ROOT}"], stdin=subprocess.DEVNULL, stdout=console, stderr=console
            )
        # Degraded: some unit of this machine does not work in a container.
        booted = ("sh", "-c", "systemctl is-system-running | grep -x -e running -e degraded")
        eventually(lambda: self.run(*booted), "systemd has started", 120, interval=0.5)

    def run(self, *command: str) -> str:
        """Run a command in the container as root."""
        assert self._process
        children = Path(f"/proc/{self._process.pid}/task/{self._process.pid}/children").read_text().split()
        path = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"
        entered = ["nsenter", f"--target={children[-1]}", "--all", "env", "-i", "HOME=/root", path, *command]
        return subprocess.run(entered, capture_output=True, text=True, check=True, timeout=90).stdout

    def stop(self) -> None:
        if self._process:
            self._process.send_signal(signal.SIGTERM)  # an orderly poweroff
            self._process.wait(60)

    def __exit__(self, *_: object) -> None:
        self.stop()
        subprocess.run(["umount", self._root], check=True)
        subprocess.run(["umount", self._folder], check=True)


@pytest.fixture
def box(tmp_path: Path) -> Iterator[Box]:
    with Box(tmp_path) as made:
        made.start()
        yield made


def test_cluster_restarts_after_a_host_reboot(box: Box) -> None:
    mk8s = str(LAUNCHER)
    terminal = ("systemd-run", "--scope", "--unit=terminal", "sh", "-c", '"$@"; sleep 600 >/dev/null 2>&1 &', "sh")
    assert "the cluster comes back when this machine starts" in box.run(*terminal, mk8s, "up", "--boot")
    box.run("systemctl", "stop", "terminal.scope")  # the cluster outlives it
    units = ("systemctl", "list-units", "--all", "--plain", "--no-legend", "mk8s-*")
    assert [line.split()[1:3] for line in box.run(*units).splitlines()] == [["loaded", "active"]] * 2, "scope, service"
    box.run(mk8s, "create", "deployment", "web", "--image=mk8s.local/host", "--", "sleep", "infinity")
    box.run(mk8s, "rollout", "status", "deployment/web", "--timeout=60s")
    # The next boot's first `up` fails once the cluster runs, so systemd must try again, and leave the cluster alone.
    [service] = [line.split()[0] for line in box.run(*units).splitlines() if ".service" in line]
    pid_file = "/root/.mk8s/default/run/supervisor.pid"
    fail_once = f"[Service]\nRestartSec=1\nExecStart=sh -c 'test -e /first.pid || ! cp {pid_file} /first.pid'\n"
    box.run(
        "sh", "-c", 'mkdir "$1" && printf %s "$2" >"$1/test.conf"', "sh", f"/etc/systemd/system/{service}.d", fail_once
    )
    box.stop()
    box.start()
    eventually(lambda: box.run("systemctl", "is-active", service), "the unit has succeeded", 120, interval=0.5)
    assert box.run("systemctl", "show", "--property=NRestarts", "--value", service) == "1\n"
    assert box.run("cat", pid_file) == box.run("cat", "/first.pid")
    eventually(lambda: box.run(mk8s, "get", "pods", "--no-headers").split()[1:4] == ["1/1", "Running", "1"], "the pod")
    box.run(mk8s, "down", "--purge")
    assert "mk8s" not in box.run("systemctl", "list-unit-files")
    assert box.run(*units) == ""
