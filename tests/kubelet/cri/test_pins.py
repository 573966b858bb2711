"""Pins for an engine in another mount namespace. The test is the engine, and its child both sandbox and kubelet."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.root

KUBELET = """
import asyncio, os, sys
from pathlib import Path
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.cri.pins import Pins
from minik8s.kubelet.volumes import mounting

volume = Path(sys.argv[1])
mounting.mount_tmpfs(volume)
mounting.share(volume)
(volume / "part/below").mkdir(parents=True)
mounting.mount_tmpfs(volume / "part/below")

async def create(mounts):
    for mount in mounts:
        print(*os.listdir(f"/proc/{os.getppid()}/root{mount.host_path}"))
    return "container"

async def main():
    pins = Pins("")
    mounts = [Mount("/all", str(volume)), Mount("/part", f"{volume}/part", volume=str(volume))]
    await pins.release(await pins.around(create, mounts, sandbox_pid=os.getpid()))
    print("kept" if (volume / "part/below").is_mount() else "unmounted")

asyncio.run(main())
"""


def test_tmpfs_is_carried_to_the_engine_and_keeps_its_submounts_afterwards(tmp_path):
    command = ["unshare", "--mount", sys.executable, "-c", KUBELET, tmp_path]
    assert subprocess.check_output(command, text=True, timeout=120).split() == ["part", "below", "kept"]
