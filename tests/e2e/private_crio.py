"""A real CRI-O with its own directories and socket, in a network namespace that has no route out.

``MK8S_TEST_CRIO`` is the path of the binary. ``pinns`` lies beside it, and so may ``runc`` and ``conmon``. It has its
defaults, except that it uses runc, which the suite has anyway, and cgroupfs on a machine without systemd.
"""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from minik8s.kubelet.cri.remote import images
from minik8s.util.host import trees
from tests import imagecommand
from tests.waiting import eventually

BINARY = os.environ.get("MK8S_TEST_CRIO", "")
_RUNC = """
[crio.runtime]
default_runtime = "runc"
[crio.runtime.runtimes.runc]
runtime_root = "{folder}/runc"
"""
_NETWORK = {"type": "bridge", "bridge": "cni0", "isGateway": True, "ipMasq": True}
_ADDRESSES = {"type": "host-local", "subnet": "10.85.0.0/16", "routes": [{"dst": "0.0.0.0/0"}]}


class PrivateCrio:
    def __init__(self, folder, holder):
        self.folder = folder
        self.endpoint = f"unix://{folder}/crio.sock"
        self.network = f"/proc/{holder}/ns/net"
        self.enter = ("nsenter", f"--net={self.network}")

    def command(self):
        folder = self.folder
        (folder / "cni").mkdir()
        plugin = _NETWORK | {"ipam": _ADDRESSES | {"dataDir": str(folder / "addresses")}}
        (folder / "cni/10-crio.conflist").write_text(
            json.dumps({"cniVersion": "1.0.0", "name": "crio", "plugins": [plugin]})
        )
        (folder / "crio.conf").write_text(_RUNC.format(folder=folder))
        paths = ["root", "runroot", "log-dir", "namespaces-dir", "container-exits-dir"]
        paths += ["version-file", "version-file-persist", "clean-shutdown-file", "nri-listen"]
        flags = [f"--{name}={folder}/{name}" for name in paths]
        flags += [f"--config={folder}/crio.conf", "--config-dir=", f"--listen={folder}/crio.sock"]
        flags += [f"--container-attach-socket-dir={folder}/attach"]  # short, as a socket's path must be
        flags += [f"--cni-config-dir={folder}/cni", "--cni-plugin-dir=/usr/lib/cni"]
        if not Path("/run/systemd/system").is_dir():
            flags += ["--cgroup-manager=cgroupfs", "--conmon-cgroup=pod"]
        return [*self.enter, "env", f"PATH={Path(BINARY).parent}:{os.environ['PATH']}", BINARY, *flags]

    def describe(self):
        command = [sys.executable, "-m", "minik8s.kubelet.cri.remote", self.endpoint]
        return json.loads(subprocess.run(command, capture_output=True, check=False).stdout or "{}")

    def load_sandbox_image(self):
        """Give our pause image the name that CRI-O would pull."""
        name = self.describe()["missing_sandbox_image"]
        with tempfile.NamedTemporaryFile() as archive:
            images._write_pause(archive.file)
            archive.flush()
            load = imagecommand.command(f"--engine={self.endpoint}", "load", f"--tag={name}", archive.name)
            subprocess.run(load, check=True)

    def containers(self):
        """Return the containers and sandboxes in its storage."""
        lists = self.folder.glob("root/*-containers/*containers.json")
        return [container["names"] for file in lists for container in json.loads(file.read_text())]


@contextlib.contextmanager
def private_crio():
    """Yield a running CRI-O that has its sandbox image."""
    with contextlib.ExitStack() as cleanup:
        folder = Path(tempfile.mkdtemp(prefix="mk8s-crio-"))  # short, as a socket's path must be
        cleanup.callback(_remove, folder)
        holding = ["unshare", "--net", "sh", "-c", "ip link set lo up && echo ready && exec cat"]
        holder = cleanup.enter_context(subprocess.Popen(holding, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout.readline() == b"ready\n"
        crio = PrivateCrio(folder, holder.pid)
        log = cleanup.enter_context((folder / "log").open("ab"))
        daemon = cleanup.enter_context(subprocess.Popen(crio.command(), stdout=log, stderr=log))
        cleanup.callback(daemon.terminate)
        eventually(lambda: daemon.poll() is not None or crio.describe(), "CRI-O answers", 300, interval=1)
        assert daemon.poll() is None, (folder / "log").read_text()[-3000:]
        crio.load_sandbox_image()
        yield crio


def _remove(folder):
    mounts = [line.split()[1] for line in Path("/proc/self/mounts").read_text().splitlines()]
    for mount in reversed(mounts):
        if Path(mount).is_relative_to(folder):
            subprocess.run(["umount", "--lazy", mount], check=True)
    trees.remove(folder)
