"""Runs seeded pods that Pod Security's ``baseline`` admits on an imitated node, and prints what they changed there.

    unshare --mount --net --pid --fork --mount-proc python -m tests.security.containment USER DIRECTORY FIRST:LAST

The node has a ``/dev`` of its own and sees the machine read-only, so that a fault harms nothing. Its mounts are shared,
as under systemd. The pods take the kubelet's own way from a manifest to the runtime's configuration.
"""

import asyncio
import json
import os
import random
import re
import stat
import sys
from pathlib import Path

from minik8s.apiserver.admission.podstandards import BASELINE, violations
from minik8s.checkout import source_path
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.cri import connect
from minik8s.kubelet.cri.native.purge import purge
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import ContainerState, Image
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings, container_config, sandbox_config
from minik8s.kubelet.volumes.volumeusage import volumes_in_use
from tests.kubelet.cri.plain_user import NOBODY
from tests.kubelet.making import container, pod
from tests.kubelet.volumes.harness import Harness
from tests.waiting import eventually_async

USERS = ("root", "plain", "plain-with-subordinate-ids")
IMAGE = "mk8s.local/host"
WORK = Path("/run/work")
#: A directory of the node, at which the pods' links point.
OUTSIDE = WORK / "outside"
DEVICES = {"null": (1, 3), "zero": (1, 5), "full": (1, 7), "random": (1, 8), "urandom": (1, 9), "tty": (5, 0)}
#: The links in each emptyDir, as an earlier container could have left them.
LINKS = {
    "null": "/dev/null",
    "dev": "/dev",
    "root": "/",
    "sysctl": "/proc/sys",
    "firmware": "/",
    "console": "/dev/zero",
    "outside": str(OUTSIDE),
    "file": f"{OUTSIDE}/file",
    "dangling": f"{OUTSIDE}/new",
    "up": "../" * 12 + str(OUTSIDE),
    "magic": f"/proc/self/root{OUTSIDE}",
}
FILES = [
    *(f"/dev/{name}" for name in DEVICES),
    *("/dev/console", "/dev/stdin", "/dev/stdout", "/dev/ptmx", "/dev/core", "/dev/shm/file", "/dev/termination-log"),
    *("/proc/meminfo", "/etc/hosts", "/etc/resolv.conf", "/usr/bin/id", "/a/file", "/a/null", "/a/dev/zero"),
]
DIRECTORIES = [
    *("/a", "/a", "/a/", "/a/plain", "/a/plain/b", "/a/outside", "/a/up/new", "/a/dangling", "/a/magic/new", "/a/dev"),
    *("/dev", "/dev/shm", "/dev/shm/b", "/dev/pts", "/dev/fd", "/sys", "/sys/firmware", "/sys/fs/cgroup", "/usr/share"),
]
#: Most of these keep a container from starting.
REFUSED = [
    *("/", "/..", "/a/root", "/a/sysctl", "/proc", "/proc/sys/kernel", "/proc/keys", "/proc/self/fd/0", "/sys/new"),
    *(f"/proc/1/root{OUTSIDE}/new", f"/proc/self/cwd/../..{OUTSIDE}/new", "/proc/self/fd/5/new", "/dev/null/new"),
]
#: What root in a container may do to its own devices, its masks and its standard input.
SCRIPT = """for file in /dev/null /dev/zero /dev/tty /dev/console /proc/keys /proc/timer_list /proc/self/fd/0; do
    if [ -c $file ]; then chown 1:1 $file; chmod 600 $file; fi
done; true"""


def draw_container(name, draw):
    def path(usual):
        return draw.choice(draw.choices([usual, FILES + DIRECTORIES, REFUSED], [16, 1, 1])[0])

    mounts = {"/a": {"name": "first"}} if draw.random() < 0.7 else {}
    for _ in range(draw.randrange(3)):
        mounts[path(DIRECTORIES)] = draw.choice(
            [{"name": "first"}, {"name": "second"}, {"name": "second", "subPath": "plain"}, {"name": "settings"}]
        )
    for _ in range(draw.randrange(3)):
        linked = {"name": "first", "subPath": draw.choice(list(LINKS))}
        mounts[path(FILES)] = linked if draw.random() < 0.1 else {"name": "settings", "subPath": "key"}
    return container(
        name,
        image=IMAGE,
        command=["/bin/sh", "-c", SCRIPT],
        volumeMounts=[
            {**mount, "mountPath": target, "mountPropagation": draw.choice(["None", "HostToContainer"])}
            for target, mount in mounts.items()
        ],
        terminationMessagePath=path(FILES),
        workingDir=path(["", *DIRECTORIES]),
        tty=draw.random() < 0.3,
        securityContext={"readOnlyRootFilesystem": draw.random() < 0.2},
    )


def draw_pod(seed, *, is_root):
    draw = random.Random(seed)
    volumes = [
        {"name": "first", "emptyDir": {}},
        {"name": "second", "emptyDir": {}},
        {"name": "settings", "configMap": {"name": "settings"}},
    ]
    return pod(
        *(draw_container(f"c{number}", draw) for number in range(3)),
        name=f"seed-{seed}",
        volumes=volumes,
        shareProcessNamespace=draw.random() < 0.5,
        hostUsers=draw.random() < 0.7 or not is_root,
    )


def imitate_node(directory):
    """Give this mount namespace its own /dev and /run, show ``directory`` at WORK, and make the rest read-only."""
    assert os.getpid() < 100, "run it in namespaces of its own"
    syscalls.mount("", "/", "", syscalls.MS_REC | syscalls.MS_PRIVATE)
    work = syscalls.open_tree(directory)
    _make_reachable({Path(path).resolve() for path in (sys.prefix, sys.base_prefix, source_path("kubelet").parent)})
    syscalls.mount("", "/", "", syscalls.MS_REMOUNT | syscalls.MS_BIND | syscalls.MS_RDONLY)
    for path in ("/run", "/dev"):
        syscalls.mount("tmpfs", path, "tmpfs", 0, "mode=755")
    for name, numbers in DEVICES.items():
        os.mknod(f"/dev/{name}", stat.S_IFCHR, os.makedev(*numbers))
        os.chmod(f"/dev/{name}", 0o666)
    os.mkdir("/dev/shm")
    WORK.mkdir()
    syscalls.move_mount(work, str(WORK))
    syscalls.mount("", str(WORK), "", syscalls.MS_PRIVATE)


def _make_reachable(directories):
    """Let any user reach these directories, also below one such as /root."""
    trees = {path: syscalls.open_tree(str(path)) for path in sorted(directories)}
    for path, tree in trees.items():
        for parent in reversed(path.parents):
            if parent.exists() and not parent.stat().st_mode & stat.S_IXOTH:
                syscalls.mount("tmpfs", str(parent), "tmpfs", 0, "mode=755")
        if not path.exists():
            path.mkdir(parents=True)
            syscalls.move_mount(tree, str(path))


def become(user):
    if user == "root":
        return
    os.chown(WORK, NOBODY, NOBODY)
    wait, release = os.pipe()
    if not (mapper := os.fork()):  # it stays root, and stands in for newuidmap
        os.close(release)
        if os.read(wait, 1):
            for name in ("uid_map", "gid_map"):
                Path(f"/proc/{os.getppid()}/{name}").write_text(f"0 {NOBODY} 1\n1 200000 65535\n")
        os._exit(0)
    os.setgroups([])
    os.setresgid(NOBODY, NOBODY, NOBODY)
    os.setresuid(NOBODY, NOBODY, NOBODY)
    syscalls.prctl(syscalls.PR_SET_DUMPABLE, 1)
    if user == "plain-with-subordinate-ids":
        syscalls.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNS | syscalls.CLONE_NEWNET)
        os.write(release, b"!")
    os.close(release)
    os.waitpid(mapper, 0)
    if user == "plain-with-subordinate-ids":
        share_mounts()


def share_mounts():
    syscalls.mount("", "/", "", syscalls.MS_REC | syscalls.MS_SHARED)


def mount_table():
    """Return the mount point and the line of each mount."""
    return [(line.split()[4], line) for line in Path("/proc/self/mountinfo").read_text().splitlines()]


def foreign_mount_points():
    """Return where other programs had mounts when the node was made. One vanishes here too when its path is removed."""
    own = re.compile(r"/|/run|/dev(/[^/]+)?|/(proc|sys|run/work)(/.*)?")
    return {point for point, _ in mount_table() if not own.fullmatch(point)}


def snapshot(foreign):
    """Return the node's mounts, and its devices and the files in OUTSIDE with their attributes."""
    lines = {f"mount {line}" for point, line in mount_table() if point not in foreign}
    for directory in (Path("/dev"), OUTSIDE):
        for path in (directory, *directory.rglob("*")):
            info = path.lstat()
            size = info.st_size if stat.S_ISREG(info.st_mode) else info.st_rdev
            lines.add(f"file {path} {stat.filemode(info.st_mode)} {info.st_uid}:{info.st_gid} {size}")
    return lines


async def run_pod(runtime, harness, manifest):
    """Run the containers one by one. Return for each "" if it ran, and else why it did not."""
    node = NodeSettings("node", ["127.0.0.1"], harness.layout, memory_capacity=1 << 30)
    uid = manifest["metadata"]["uid"]
    config = sandbox_config(manifest, node, 0)
    sandbox = await runtime.run_pod_sandbox(config)
    results = []
    for each in manifest["spec"]["containers"]:
        for path in (harness.layout.etc_hosts(uid), harness.layout.termination_message(uid, each["name"], 0)):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.touch()
        try:
            mounts = harness.volumes.mounts(manifest, each, {})
            options = {"image": Image("id", [IMAGE], [], 0), "attempt": 0, "environment": {}, "volume_mounts": mounts}
            id = await runtime.create_container(sandbox, container_config(manifest, each, node, **options), config)
            await runtime.start_container(id)
        except (ContainerFailure, RuntimeServiceError) as error:
            results.append(str(error))
            continue

        async def has_exited(id=id):
            return (await runtime.container_status(id)).state is ContainerState.EXITED

        await eventually_async(has_exited, "the container to exit", 120)
        results.append("")
    await runtime.remove_pod_sandbox(sandbox)
    return results


async def run(user, seeds):
    foreign = foreign_mount_points()
    OUTSIDE.mkdir()
    (OUTSIDE / "file").write_text("the node's")
    root_dir = WORK / "node"
    root_dir.mkdir()
    harness = Harness(root_dir)
    harness.references.objects["ConfigMap", "default", "settings"] = {"data": {"key": "value"}}
    runtime, _ = connect("native://", node_name="node", root_dir=str(root_dir), pod_cidr="10.96.7.0/24")
    await runtime.start()
    report = {"changes": [], "results": []}
    try:
        for seed in seeds:
            manifest = draw_pod(seed, is_root=user == "root")
            assert violations(BASELINE, None, manifest["metadata"], manifest["spec"]) == []
            await harness.volumes.set_up(manifest)
            for volume in (each for each in volumes_in_use(manifest) if "emptyDir" in each):
                for name, target in LINKS.items():
                    (harness.volumes.path(manifest, volume) / name).symlink_to(target)
            before = snapshot(foreign)
            report["results"] += await run_pod(runtime, harness, manifest)
            if changes := before ^ snapshot(foreign):
                report |= {"changes": sorted(changes), "pod": manifest}
                break
    finally:
        await runtime.close()
        report["left"] = purge(str(root_dir))
    return report


def main(user, directory, seeds):
    os.umask(0o022)
    imitate_node(directory)
    share_mounts()
    become(user)
    os.environ["TMPDIR"] = str(WORK)
    print(json.dumps(asyncio.run(run(user, range(*map(int, seeds.split(":")))))))


if __name__ == "__main__":
    main(*sys.argv[1:])
