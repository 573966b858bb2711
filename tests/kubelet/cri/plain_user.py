"""A home and an interpreter for running the native runtime as a plain user."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import orjson
import pytest

from minik8s.checkout import source_path

NOBODY = 65534
SCRIPT = """
import asyncio, os, sys
sys.path.insert(0, sys.argv[1])
import orjson
from minik8s.kubelet.cri import connect
from minik8s.kubelet.criapi import *
from minik8s.kubelet.cri.native.purge import purge

async def main():
    home = sys.argv[2]
    runtime, images = connect("native://", node_name="n", root_dir=home + "/c/nodes/n")
    os.makedirs(home + "/c/nodes/n")
    await runtime.start()
    said = {"status": await runtime.status()}
    pod = PodSandboxConfig(PodSandboxMetadata("p", "u", "d"), hostname="mine", log_directory=home + "/logs")
    sandbox = await runtime.run_pod_sandbox(pod)
    try:
        await runtime.run_pod_sandbox(PodSandboxConfig(PodSandboxMetadata("q", "v", "d"), host_users=False))
    except RuntimeServiceError as error:
        said["refused"] = str(error)
    os.mkdir(home + "/volume")
    open(home + "/volume/file", "w").write("from a volume")
    script = sys.argv[3]
    config = ContainerConfig(ContainerMetadata("c"), "mk8s.local/host", command=["/bin/sh", "-c", script + "; sleep 60 & wait"],
                             log_path="c.log", mounts=[Mount("/volume", home + "/volume")], envs=[("GREETING", "hello")])
    container = await runtime.create_container(sandbox, config, pod)
    await runtime.start_container(container)
    for _ in range(5000):
        said["log"] = [line.split(" ", 3)[3] for line in open(home + "/logs/c.log").read().splitlines()]
        if "done" in said["log"]:
            break
        await asyncio.sleep(0.02)
    said["exec"] = await runtime.exec_sync(container, ["/bin/sh", "-c", "echo $GREETING; exit 3"], 20)
    terminal = await runtime.exec(container, ["/bin/sh", "-c", "test -t 0 && echo tty"], stdin=False, tty=True)
    said["tty"] = b"".join([data async for _, data in terminal.output()])
    (stats,) = await runtime.list_container_stats()
    said["used"] = [stats.cpu_usage_nano_seconds, stats.memory_working_set_bytes]
    pid = runtime._node.records.containers[container].pid
    await runtime.stop_container(container, 0.1)
    said["exit"] = (await runtime.container_status(container)).exit_code
    await runtime.remove_pod_sandbox(sandbox)
    await runtime.close()
    said["left"] = purge(home + "/c/nodes/n")
    sys.stdout.buffer.write(orjson.dumps(said, default=lambda b: b.decode()))

asyncio.run(main())
"""


@pytest.fixture
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A directory owned by the test user with a copy of the code, since the repository may be unreadable."""
    import tempfile

    directory = Path(tempfile.mkdtemp(prefix="mk8s-rootless-", dir="/var/tmp"))
    code = directory / "code"
    for package in ("api", "apimachinery", "componentbase", "images", "kubelet", "net", "util"):
        shutil.copytree(source_path(package), code / "minik8s" / package, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copytree(Path(orjson.__file__).parent, code / "orjson")
    (directory / "script.py").write_text(SCRIPT)
    (directory / "home").mkdir()
    for base, _names, files in os.walk(directory):
        for place in (base, *(os.path.join(base, file) for file in files)):
            os.chown(place, NOBODY, NOBODY)
    yield directory
    shutil.rmtree(directory)


def as_nobody(command: list[str], timeout: float = 60) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        capture_output=True,
        text=True,
        timeout=timeout,
        env={"PATH": os.environ["PATH"]},
        cwd="/",
        user=NOBODY,
        group=NOBODY,
        extra_groups=[],
    )


def interpreter() -> str:
    """Find a Python that the unprivileged user can run; pyenv's below /root is unreadable."""
    for candidate in (os.path.realpath(sys.executable), "/usr/bin/python3"):
        ask = [candidate, "-c", "import asyncio, sys; print(sys.version_info[:2])"]
        try:
            done = as_nobody(ask)
        except PermissionError:
            continue
        if done.stdout.strip() == str(sys.version_info[:2]):
            return candidate
    pytest.skip("no interpreter of this version that another user may run")
