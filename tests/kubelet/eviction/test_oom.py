"""Memory limits on a node without cgroups. The runtime is the fake one, and each container a real process."""

import asyncio
import subprocess
import sys
from contextlib import ExitStack

import pytest

from minik8s.kubelet.container import labels
from minik8s.kubelet.criapi import ContainerState, RuntimeFeatures
from minik8s.kubelet.eviction import oom
from minik8s.kubelet.volumes import mounting
from tests.kubelet.conftest import Node, state
from tests.kubelet.making import container

pytestmark = pytest.mark.linux

HOLD = "data = b'x' * (48 << 20)"


def limited(name: str, memory: str) -> dict:
    return container(name=name, resources={"limits": {"memory": memory}})


class Processes:
    """Gives the fake runtime's containers their main processes, and checks the limits on demand."""

    def __init__(self, node: Node, stack: ExitStack) -> None:
        self._node = node
        self._stack = stack
        self._pids: dict[str, int] = {}

    async def pid(self, container_id: str) -> int:
        return self._pids.get(container_id, 0)

    async def run(self, name: str, code: str) -> None:
        program = f"import mmap, os, sys\n{code}\nprint(os.getpid(), flush=True)\nsys.stdin.read()"
        monitor = ["sh", "-c", '"$@"; true', "sh", sys.executable, "-S", "-c", program]
        process = await asyncio.to_thread(subprocess.Popen, monitor, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._stack.enter_context(process)
        self._pids[self._node.runtime.find(name).id] = int(await asyncio.to_thread(process.stdout.readline))

    def mount_tmpfs(self, path) -> None:
        mounting.mount_tmpfs(path)
        self._stack.callback(mounting.unmount_below, path)

    async def killed(self) -> list[str]:
        kubelet = self._node.kubelet
        await oom.OomKiller(kubelet.runtime, kubelet.cache, kubelet.layout, kubelet.workers.pods).check()
        ended = (each for each in kubelet.runtime.containers.values() if each.state is ContainerState.EXITED)
        return [each.metadata.name for each in ended]


@pytest.fixture
def processes(node):
    with ExitStack() as stack:
        processes = Processes(node, stack)
        node.runtime.stubborn.add("c")  # its exit code is that of SIGKILL
        node.runtime.container_pid = processes.pid
        yield processes


async def test_a_container_above_its_limit_is_oom_killed_also_for_a_new_kubelet(node, processes):
    async def features():
        return RuntimeFeatures(unenforced_limits=("cpu", "memory"), unenforced_pod_limits=("cpu", "memory"))

    node.runtime.features = features
    await node.start()
    await node.create("shared", container(name="a"), container(name="b"), resources={"limits": {"memory": "72Mi"}})
    await node.running("shared")  # its limit holds, so it is not refused
    await node.create("hungry", limited("c", "32Mi"), restartPolicy="Never")
    await node.running("hungry")
    await processes.run("c", HOLD)
    pod = await node.pod("hungry", "failed", lambda pod: pod["status"]["phase"] == "Failed")
    assert (state(pod)["terminated"]["reason"], state(pod)["terminated"]["exitCode"]) == ("OOMKilled", 137)
    assert await node.events("LimitsNotEnforced") == []
    await node.kill()
    node.runtime.find("c").reason = "Error"
    kubelet = await node.start()
    assert kubelet.cache.container(node.runtime.find("c").id).reason == "OOMKilled"


async def test_pages_that_a_cgroup_would_count_once_or_reclaim_kill_nothing(node, processes):
    programs = {
        "forks": f"{HOLD}\nif not all(os.fork() for _ in range(3)): sys.stdin.read(); os._exit(0)",
        "reader": "fd = os.open('/dev/shm', os.O_TMPFILE | os.O_RDWR); os.ftruncate(fd, 96 << 20)\n"
        "m = mmap.mmap(fd, 0, prot=mmap.PROT_READ); m.find(b'x')",
        "freed": "m = mmap.mmap(-1, 96 << 20, mmap.MAP_PRIVATE)\nfor _ in range(96): m.write(b'x' * (1 << 20))\n"
        "m.madvise(8)",  # MADV_FREE, which conda's Python does not name
        "hungry": f"{HOLD}; more = data.upper()",
    }
    await node.start()
    await node.create("pod", *(limited(name, "80Mi") for name in programs), restartPolicy="Never")
    await node.running("pod")
    for name, code in programs.items():
        await processes.run(name, code)
    assert await processes.killed() == ["hungry"]


async def test_shared_memory_counts_and_only_once(node, processes):
    fill = "m = mmap.mmap(-1, {0} << 20)\nfor _ in range({0}): m.write(b'x' * (1 << 20))\n"
    readers = (
        "for _ in range(3):\n"
        "    r, w = os.pipe()\n"
        "    if not os.fork(): m.find(b'y', 0); os.write(w, b'.'); sys.stdin.read(); os._exit(0)\n"
        "    os.read(r, 1)"
    )
    programs = {"forks": fill.format(48) + readers, "hungry": fill.format(96)}
    await node.start()
    await node.create("pod", *(limited(name, "80Mi") for name in programs), restartPolicy="Never")
    await node.running("pod")
    for name, code in programs.items():
        await processes.run(name, code)
    assert await processes.killed() == ["hungry"]


@pytest.mark.parametrize("kind", ["memfd", "thread"])
async def test_a_memfd_counts_once_and_a_process_counts_without_its_first_thread(node, processes, kind):
    memfd = (
        "import ctypes; fd = ctypes.CDLL(None).memfd_create(b'm', 0)\n"
        "for _ in range({}): os.write(fd, b'x' * (1 << 20))\n"
    )
    thread = (
        "import ctypes, threading, time\n"
        "def hold():\n"
        "    data = b'x' * (96 << 20)\n"
        "    while ') Z' not in open('/proc/self/stat').read(): time.sleep(0.01)\n"
        "    print(os.getpid(), flush=True); sys.stdin.read(); os._exit(0)\n"
        "threading.Thread(target=hold).start(); ctypes.CDLL(None).pthread_exit(None)"
    )
    programs = {
        "mapper": memfd.format(48)
        + "m = mmap.mmap(fd, 0); m.find(b'y')\nif not os.fork(): sys.stdin.read(); os._exit(0)",
        "hungry": memfd.format(96) if kind == "memfd" else thread,
    }
    await node.start()
    await node.create("pod", *(limited(name, "80Mi") for name in programs), restartPolicy="Never")
    await node.running("pod")
    for name, code in programs.items():
        await processes.run(name, code)
    assert await processes.killed() == ["hungry"]


#: Gives the process a /dev/shm of its own, as a pod has.
OWN_SHM = "os.unshare(os.CLONE_NEWNS); assert not os.system('mount --make-rprivate / && mount -t tmpfs shm /dev/shm')\n"


@pytest.mark.root
@pytest.mark.parametrize("place", ["shm", "volume"])
async def test_files_in_memory_count_mapped_or_not_and_only_once(node, processes, place):
    await node.start()
    volumes = [{"name": "v", "emptyDir": {"medium": "Memory"}}]
    for name, then in (("mapper", "m = mmap.mmap(f.fileno(), 0); m.find(b'y')"), ("c", HOLD)):
        main = limited(name, "80Mi") | {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
        await node.create(name, main, volumes=volumes, restartPolicy="Never")
        uid = (await node.running(name))["metadata"]["uid"]
        folder = "/dev/shm" if place == "shm" else node.kubelet.layout.volume(uid, "empty-dir", "v")
        if place == "volume":
            processes.mount_tmpfs(folder)
        mount = OWN_SHM if place == "shm" else ""
        write = f"f = open('{folder}/file', 'w+b', 0)\nfor _ in range(48): f.write(b'x' * (1 << 20))\n"
        await processes.run(name, mount + write + then)
    assert await processes.killed() == ["c"]


async def test_a_pod_above_its_own_limit_loses_its_largest_container(node, processes):
    await node.start()
    containers = (container(name="small"), container(name="large"))
    await node.create("pod", *containers, resources={"limits": {"memory": "72Mi"}}, restartPolicy="Never")
    await node.running("pod")
    await processes.run("large", HOLD)
    assert await processes.killed() == []
    await processes.run("small", "data = b'x' * (32 << 20)")
    assert await processes.killed() == ["large"]


@pytest.mark.parametrize(("before", "after", "killed"), [("32Mi", "80Mi", []), ("80Mi", "32Mi", ["c"])])
async def test_the_limit_after_a_resize_counts(node, processes, before, after, killed):
    await node.start()
    await node.create("pod", limited("c", before), restartPolicy="Never")
    await node.running("pod")
    resources = {"limits": {"memory": after}, "requests": {"memory": after}}
    patch = [{"op": "replace", "path": "/spec/containers/0/resources", "value": resources}]
    await node.pods.patch(
        "pod", patch, node.namespace, subresource="resize", content_type="application/json-patch+json"
    )
    await node.pod("pod", "resized", lambda pod: pod["status"]["containerStatuses"][0]["resources"] == resources)
    await processes.run("c", HOLD)
    assert await processes.killed() == killed


async def test_an_upgrade_kills_no_container_that_started_without_a_limit_in_force(node, processes):
    await node.start()
    await node.create("pod", limited("c", "32Mi"))
    await node.running("pod")
    await node.kill()
    del node.runtime.find("c").annotations["minik8s.io/container.memoryLimited"]
    kubelet = await node.start()
    await node.until("its status", lambda: kubelet.status_manager.get(labels.pod_uid(node.runtime.find("c"))))
    await processes.run("c", HOLD)
    assert await processes.killed() == []
