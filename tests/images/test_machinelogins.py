"""A kubelet that has left the machine's mount namespace still reads the user's present logins."""

import subprocess
import sys

import pytest

KUBELET = """
import base64, json, os, sys
from pathlib import Path
from minik8s.images import machinelogins
from minik8s.kubelet.images.logins import sources
from minik8s.util.linux import syscalls

folder = Path(sys.argv[1])
os.environ |= machinelogins.offer(folder / "config.json")
(folder / "real").write_text(json.dumps({"auths": {"shop.test": {"auth": base64.b64encode(b"ann:later").decode()}}}))
(folder / "config.json").symlink_to(folder / "real")
syscalls.unshare(syscalls.CLONE_NEWNS)
syscalls.make_rslave("/")
syscalls.mount("tmpfs", str(folder), "tmpfs")
machinelogins.accept()
[login] = sources.find(sources.files([]), "shop.test/app", [])
print(login.credentials["password"], os.listdir(folder), os.get_inheritable(machinelogins._namespace))
"""


@pytest.mark.root
def test_the_logins_are_read_on_the_machine_and_are_not_among_the_nodes_files(tmp_path):
    assert subprocess.check_output([sys.executable, "-c", KUBELET, tmp_path], text=True) == "later [] False\n"
