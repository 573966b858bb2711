"""A Podman service for tests, with its own storage and no route to the outside."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.kubelet.volumes import mounting
from tests.waiting import eventually


@contextlib.contextmanager
def podman_service():
    """Yield the service's endpoint, and check afterwards that no container is left."""
    folder = Path(tempfile.mkdtemp(prefix="mk8s-podman-", dir="/tmp"))  # Podman limits the length of --runroot
    endpoint = f"unix://{folder}/podman.sock"
    # Podman would prefer crun, which refuses a machine with both versions of cgroups.
    (folder / "containers.conf").write_text('[engine]\nlock_type = "file"\nevents_logger = "file"\nruntime = "runc"\n')
    places = [f"--{flag}={folder}/{flag}" for flag in ("root", "runroot", "tmpdir", "network-config-dir")]
    podman = ["unshare", "--net", "podman", *places]
    options = {"cwd": folder, "env": {**os.environ, "CONTAINERS_CONF": f"{folder}/containers.conf"}}
    with subprocess.Popen([*podman, "system", "service", "--time=0", endpoint], **options) as service:
        try:
            eventually(lambda: dockerhost.check(endpoint) is None, "Podman answers", 120, ignoring=(ClusterError,))
            yield endpoint
        finally:
            service.terminate()
            left = subprocess.run([*podman, "rm", "--all", "--force"], capture_output=True, text=True, **options)
    for mount in reversed(mounting.below(folder)):
        mounting.unmount(mount)
    shutil.rmtree(folder, ignore_errors=True)  # a container's clean-up process may still write its event
    assert left.stdout == ""
