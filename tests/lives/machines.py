"""The machines of a life, inside its sandbox: their disk, their user, and the commands that the user types."""

import os
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from minik8s.checkout import ROOT
from minik8s.util.linux import netns
from tests.cluster.machines.lan import Lan
from tests.disks import ScratchDisk
from tests.lives.guarantees import DONE, Deadline, Late
from tests.lives.sandbox import cgroup_mounts

#: In a tmpfs that only this life sees, so every life has the same paths.
FOLDER = Path("/tmp/life")
NOBODY = 65534
_SCRATCH = ("/tmp", "/var/tmp", "/run", "/dev/shm")
_COMMAND_SECONDS = 200


def sh(script, prefix=()):
    done = subprocess.run([*prefix, "sh", "-ec", script], capture_output=True, text=True)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def _own_files(needed):
    """Cover the scratch directories and /etc. The ``needed`` paths stay, and every user can reach them."""
    descriptors = {path: os.open(path, os.O_PATH) for path in needed}
    closed = {Path(*path.parts[:2]) for path in needed if any(not up.stat().st_mode & 1 for up in path.parents)}
    for point in reversed(sh("findmnt --list --noheadings --output TARGET").splitlines()):
        is_needed = any(path.is_relative_to(point) for path in needed)
        if point.startswith(tuple(f"{folder}/" for folder in _SCRATCH)) and not is_needed:
            subprocess.run(["umount", "--lazy", point], capture_output=True)  # another program's, which may be gone
    for folder in {*map(Path, _SCRATCH), *closed}:
        sh(f"mount -t tmpfs -o mode=1777 tmpfs {folder}")
    for path, descriptor in sorted(descriptors.items()):
        if not path.exists():
            path.mkdir(parents=True)
            sh(f"mount --no-canonicalize --rbind /proc/{os.getpid()}/fd/{descriptor} {shlex.quote(str(path))}")
    sh(f"""
        mkdir -p {FOLDER}/etc/upper {FOLDER}/etc/work
        mount -t overlay -o lowerdir=/etc,upperdir={FOLDER}/etc/upper,workdir={FOLDER}/etc/work overlay /etc
        rm -f /etc/resolv.conf; echo nameserver 198.18.7.254 >/etc/resolv.conf
    """)


def build(features, needed):
    """Make the disk and the machines. Return the disk, the machine ``first`` and the machine ``second``."""
    _own_files({ROOT, Path(sys.base_prefix), *needed})
    ids = "" if "no-subids" in features else "nobody:2000000000:65536\n"
    for name in ("subuid", "subgid"):
        Path("/etc", name).write_text(ids)
    disk = ScratchDisk(FOLDER, 2048)
    if "tmpfs" in features:
        sh(f"mount -t tmpfs -o size=1g,mode=755 tmpfs {disk.path}")
    hierarchies = "".join(
        f"mkdir -p {point}; mount -t {kind} -o {options} {kind} {point}\n" for point, kind, options in cgroup_mounts()
    )
    lan = Lan("first", "second").__enter__()  # it ends with the sandbox
    for prefix in [*map(lan.on, lan.addresses), ()]:
        sh(
            f"umount -Rl /sys; mount -t sysfs sys /sys; mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup\n{hierarchies}"
            + ("mount --make-rshared /" if prefix else ""),
            prefix,
        )
    netns.enter(f"/run/netns/{lan.namespace('first')}")
    user = NOBODY if "rootless" in features else 0
    home = disk.path / ("Zoë's home" if "odd-home" in features else "ann")
    return disk, Machine(lan, "first", home, user), Machine(lan, "second", disk.path / "second", 0)


@dataclass
class Exit:
    command: str
    code: int
    output: str

    def __str__(self):
        return f"{self.command} exited with {self.code}:\n{self.output.rstrip()}"


class Machine:
    def __init__(self, lan, name, home, user):
        self.lan = lan
        self.name = name
        self.address = lan.addresses[name]
        self.home = home
        self.clusters = home / ".mk8s"
        self.user = user
        self.enter = lan.on(name)
        self.environment = {"HOME": str(home), "PATH": os.environ["PATH"], "LANG": "C.UTF-8"}
        self.environment |= {"MK8S_SYSTEMD_SCOPE": "no", "DOCKER_HOST": "unix:///run/docker.sock"}
        home.mkdir()
        self.give(home)

    def give(self, path):
        shutil.chown(path, self.user, self.user)

    def write(self, name, text):
        """Write a file of the user's, below the home."""
        file = self.home / name
        for folder in reversed(file.relative_to(self.home).parents):
            (self.home / folder).mkdir(exist_ok=True)
            self.give(self.home / folder)
        file.write_text(text)
        self.give(file)
        return file

    def run(self, command, shown, halt=None):
        """Run a command as the user, in the home. ``halt`` is for one that runs in ``faulty.py``."""
        become = ("setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups") if self.user else ()
        # A script's background job ignores SIGINT, and a user's terminal does not.
        whole = [*self.enter, *become, "env", "--default-signal=INT", f"--chdir={self.home}", *command]
        began = time.monotonic()
        print(f"{time.strftime('%X')} {self.name}$ {shown}", flush=True)
        with tempfile.TemporaryFile("w+", errors="replace", dir=FOLDER) as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            passed = [halt.descriptor] if halt else []
            process = subprocess.Popen(whole, env=self.environment, start_new_session=True, pass_fds=passed, **streams)
            has_ended = _wait(process, halt)
            output.seek(0)
            done = Exit(shown, process.returncode, output.read())
        is_json = done.output.startswith("{") and done.output.endswith("}\n")
        print(
            f"{' '.join(done.output.split()) if is_json else done.output}[exit {done.code} after {time.monotonic() - began:.1f} s]",
            flush=True,
        )
        if not has_ended:
            raise Late(DONE, f"{shown} did not end:\n{done.output}")
        return done


def _wait(process, halt):
    """Return whether the process has ended in time."""
    deadline = Deadline(_COMMAND_SECONDS)
    while not deadline.has_passed():
        if process.poll() is not None:
            return True
        if select.select([halt] if halt else [], [], [], 0.02)[0]:
            halt.serve(process.pid)
    process.kill()
    process.wait()
    return False
