"""What the components import at start-up, which decides their start time and most of their idle memory."""

import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cluster.processes import zygote

PROGRAM = """
import sys
import minik8s.cluster.supervisor
from minik8s.cluster.planning.parts import REST
from minik8s.cluster.processes import zygote
for module in zygote.SHARED[REST]:
    zygote.preload(module)
zygote.import_ahead(sys.argv[1])
if sys.argv[1] == "minik8s.apiserver":
    from unittest.mock import MagicMock
    from minik8s.apiserver.app import App
    App(MagicMock(options=MagicMock(enable_fault_injection=False)))
print(*sys.modules)
"""
#: Each costs a process half a megabyte or more, and a default cluster does not need it.
NOWHERE = {
    "httpx", "grpc", "yaml", "re2", "wsproto", "pydantic.v1", "jwt", "dnslib", "docker",
}  # fmt: skip


@pytest.mark.parametrize("component", ["apiserver", "etcd_raft", "scheduler", "controllers", "kubelet", "proxy"])
def test_a_starting_component_does_not_import_heavy_modules_that_it_does_not_need(component):
    command = [sys.executable, "-P", "-c", PROGRAM, f"minik8s.{component}"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    loaded = set(done.stdout.split())
    assert "asyncio" in loaded
    assert not loaded & NOWHERE, "import it where it is used"
    assert ("pydantic" in loaded) == (component == "apiserver")


def test_the_title_stays_where_proc_does_not_say_where_the_arguments_are(monkeypatch):
    names = []
    monkeypatch.setattr(Path, "write_text", lambda path, text: names.append(text))
    monkeypatch.setattr(Path, "read_text", lambda path: "7 (python) " + "0 " * 42)  # as short as qemu-user's
    before = Path("/proc/self/cmdline").read_bytes()
    zygote.set_title("minik8s.scheduler", "scheduler")
    assert names == ["scheduler"]
    assert Path("/proc/self/cmdline").read_bytes() == before
