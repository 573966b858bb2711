"""A Docker engine that a test may restart: it has its own data, and its own network, mount and PID namespaces.

Its containers find it at ``/var/run/docker.sock``, and it has no route to the outside. It is set up as users have it:
an engine of Debian's with the defaults of Docker 29, on a root mount that is shared, as under systemd.
"""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from resource import RLIMIT_NOFILE, getrlimit

from tests.runner import pinned
from tests.waiting import eventually

#: The namespaces' PID 1. It reaps orphans, and when its stdin closes the kernel kills everything else.
_INIT = """
import signal, subprocess, sys
subprocess.run("mount -t tmpfs tmpfs /run && mount --make-rshared / && ip link set lo up", shell=True, check=True)
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
print("ready", flush=True)
sys.stdin.read()
"""
_DOCKER_29 = {
    "features": {"containerd-snapshotter": True},
    "default-ulimits": {"nofile": {"Name": "nofile", "Soft": 1024, "Hard": getrlimit(RLIMIT_NOFILE)[1]}},
}
#: The directories of an engine's data whose files it never changes in place.
_IMMUTABLE = ("blobs", "snapshots")
#: The parent of the containers' cgroups. Docker's own weighs as much as one process, so on a busy machine a stack would
#: take minutes to start, and spend them on heartbeats and retries.
_CGROUP = "test-engines"
_WEIGHTS = {f"/sys/fs/cgroup/cpu/{_CGROUP}/cpu.shares": 3072, f"/sys/fs/cgroup/{_CGROUP}/cpu.weight": 300}


class PrivateEngine:
    def __init__(self, folder, holder, suite):
        self.folder = folder
        self.host = f"unix://{folder}/docker.sock"
        self.network = f"/proc/{holder}/ns/net"
        pid = f"--pid=/proc/{holder}/ns/pid_for_children"
        self._enter = ["nsenter", f"--net={self.network}", f"--mount=/proc/{holder}/ns/mnt", pid]
        self._daemon = None
        usr = pinned.docker_clients(suite)
        self._path = f"{pinned.docker_path(suite)}:{os.environ['PATH']}"
        (folder / "daemon.json").write_text(json.dumps({} if suite == pinned.OLDEST_SUITE else _DOCKER_29))
        (folder / "client").mkdir()
        (folder / "client/cli-plugins").symlink_to(usr / "libexec/docker/cli-plugins")
        (folder / "bin").mkdir()
        (folder / "bin/docker").symlink_to(usr / "bin/docker")
        #: With these variables, ``docker`` and ``docker compose`` use this engine.
        self.variables = {
            "DOCKER_HOST": self.host,
            "DOCKER_CONFIG": str(folder / "client"),
            "PATH": f"{folder}/bin:{os.environ['PATH']}",
        }

    def start(self):
        flags = [f"--config-file={self.folder}/daemon.json", f"--data-root={self.folder}/data"]
        flags += [f"--cgroup-parent=/{_CGROUP}"]
        flags += [f"--host={self.host}", "--host=unix:///var/run/docker.sock", f"--pidfile={self.folder}/pid"]
        with (self.folder / "log").open("ab") as log:
            command = [*self._enter, "env", f"PATH={self._path}", "dockerd", *flags]
            self._daemon = subprocess.Popen(command, stdout=log, stderr=log, start_new_session=True)

        def answers():
            assert self._daemon.poll() is None, (self.folder / "log").read_text()[-3000:]
            ping = ["curl", "--fail", "--noproxy", "*", "--unix-socket", self.folder / "docker.sock", "localhost/_ping"]
            return subprocess.run(ping, capture_output=True).returncode == 0

        eventually(answers, "dockerd answers", 300, interval=0.2)

    def stop(self, signal="TERM"):
        if self._daemon is not None and self._daemon.poll() is None:
            self.kill((self.folder / "pid").read_text().strip(), signal=signal)
            self._daemon.wait(300)

    def kill(self, *pids, signal="KILL"):
        """Signal processes by the pids that the engine reports. Unlike ``docker kill``, this counts as a crash."""
        running = [pid for pid in pids if pid != "0"]  # a container that is restarting has 0, which means our group
        subprocess.run([*self._enter, "kill", f"-{signal}", *running], check=False)  # one may have exited meanwhile

    def run(self, *command):
        """Run a command in the engine's namespaces, which have mounts of their own."""
        subprocess.run([*self._enter, *command], check=True)

    def run_outside_its_network(self, *command):
        """Like :meth:`run`, but in the caller's network."""
        subprocess.run([*(word for word in self._enter if not word.startswith("--net=")), *command], check=True)

    def save_data(self, target):
        """Stop the engine, and keep its images and its build cache for others."""
        self.stop()
        shutil.rmtree(target, ignore_errors=True)
        _copy_data(self.folder / "data", target)


def _weigh_containers():
    for name, weight in _WEIGHTS.items():
        file = Path(name)
        if (file.parents[1] / "cgroup.procs").exists():  # of the two versions, this one is mounted
            file.parent.mkdir(exist_ok=True)
        if file.exists():
            file.write_text(str(weight))


def _copy_data(source, target):
    """Copy an engine's data. Within one file system the layers are hard links, which saves writing a gigabyte."""
    if subprocess.run(["cp", "--archive", "--link", source, target], capture_output=True).returncode:
        shutil.rmtree(target)
        subprocess.run(["cp", "--archive", source, target], check=True)
        return
    for directory, subdirectories, names in os.walk(target):
        subdirectories[:] = [name for name in subdirectories if name not in _IMMUTABLE]
        for file in filter(Path.is_file, (Path(directory, name) for name in names)):
            file.unlink()
            shutil.copy2(source / file.relative_to(target), file)


@contextlib.contextmanager
def private_engine(data=None, *, suite=None):
    """Yield a running engine, which starts from saved ``data``. ``suite`` names another release of Debian for it."""
    folder = Path(tempfile.mkdtemp(prefix="mk8s-engine-"))  # short, as a socket's path must be
    command = ["unshare", "--net", "--pid", "--fork", "--mount-proc", sys.executable, "-c", _INIT]
    try:
        _weigh_containers()
        if data:
            _copy_data(data, folder / "data")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
            assert holder.stdout.readline() == "ready\n"
            engine = PrivateEngine(folder, holder.pid, suite or pinned.docker_suite())
            try:
                engine.start()
                yield engine
            finally:
                engine.stop()
    finally:
        shutil.rmtree(folder)
