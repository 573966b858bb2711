"""On a node of upstream's kubelet, containerd's CNI plugin and runc hook ask the node's agent."""

import asyncio
import json
import os
import shlex
import tempfile
from pathlib import Path
from types import SimpleNamespace

from minik8s.kubelet.cri.containerd import settings
from minik8s.kubelet.upstream.agent.component import _Network

MOUNT = {"destination": "/usr", "source": "/usr"}


async def program_mounts(image, targets):
    return [MOUNT] if (image, targets) == ("mk8s.local/host:latest", ["/proc"]) else []


async def run(*command, stdin=b"", **environment):
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, env=os.environ | environment)
    return (await process.communicate(stdin))[0].decode()


async def test_the_hook_adds_the_agents_mounts_and_the_plugin_reaches_the_agent(tmp_path):
    (tmp_path / "runc").write_text('#!/bin/sh\necho "runc $1"')
    (tmp_path / "runc").chmod(0o755)
    bundle = {"annotations": {"io.kubernetes.cri.image-name": "mk8s.local/host:latest"}}
    (tmp_path / "config.json").write_text(json.dumps(bundle | {"mounts": [{"destination": "/proc"}]}))
    with tempfile.TemporaryDirectory(dir="/tmp") as home:  # short, for the sockets
        paths = settings.ContainerdPaths(Path(home))
        settings.write(paths, "127.0.0.1:1", agent=True)
        agent = _Network(paths.home, None, SimpleNamespace(program_mounts=program_mounts))
        await agent.start()
        try:
            assert await run(paths.runc, "create", "--bundle", tmp_path, "id", PATH=str(tmp_path)) == "runc create\n"
            [plugin] = json.loads((paths.networks / "10-minik8s.conflist").read_text())["plugins"]
            answer = await run(paths.plugins / "minik8s", stdin=json.dumps(plugin).encode(), CNI_COMMAND="ADD")
        finally:
            agent.close()
    assert json.loads((tmp_path / "config.json").read_text())["mounts"] == [MOUNT, {"destination": "/proc"}]
    assert json.loads(answer)["msg"] == "the node has no podCIDR yet"


def test_a_start_replaces_the_script_of_an_earlier_release(tmp_path_factory):
    paths = settings.ContainerdPaths(tmp_path_factory.mktemp("c"))
    paths.runc.write_text("#!/bin/sh\npython -I -S /gone/_runchook.py\n")
    with paths.runc.open() as being_run:
        settings.write(paths, "", agent=True)
        assert "_runchook.py" in being_run.read()
    [hook] = [word for word in shlex.split(paths.runc.read_text()) if word.endswith(".py")]
    assert os.path.isfile(hook)
