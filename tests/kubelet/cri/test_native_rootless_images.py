"""Published images in a rootless node, with and without subordinate ids, on a Python built as conda's and uv's are."""

import os
import subprocess
import tempfile
from pathlib import Path

import orjson
import pytest

from tests.kubelet.cri.plain_user import NOBODY, interpreter
from tests.kubelet.cri.plain_user import home as home
from tests.kubelet.images.samples import write_server_image

pytestmark = [pytest.mark.root, pytest.mark.binary("unshare", "busybox")]


SCRIPT = """
import asyncio, fcntl, os, signal, sys
sys.path.insert(0, sys.argv[1])
for module, names in ((os, "pidfd_open memfd_create MFD_CLOEXEC"), (signal, "pidfd_send_signal"), (fcntl, "F_ADD_SEALS F_SEAL_SEAL")):
    for name in names.split():
        vars(module).pop(name, None)
import orjson
from minik8s.kubelet.cri import connect
from minik8s.kubelet.criapi import *
from minik8s.kubelet.cri.native import usage
from minik8s.kubelet.cri.native.purge import purge
from minik8s.kubelet.cri.shim.processes import start_time
from minik8s.images import requests
from minik8s.kubelet.cri.imagecommand import operations

home, cases = sys.argv[2], orjson.loads(sys.argv[3])
root = home + "/nodes/n"
os.umask(0o077)
os.makedirs(root)
load = requests.command(requests.Target(f"{home}/nodes/.images"), requests.Load(home + "/image.tar"))
assert operations.main(load[-1:]) == 0

async def main():
    runtime, _ = connect("native://", node_name="n", root_dir=root, pod_cidr="10.97.0.0/24")
    await runtime.start()
    said, pids, sandboxes = {}, [], {}
    for name, case in cases.items():
        network = NamespaceMode(case.get("network", "POD"))
        shared = case.get("pod", name)
        pod = PodSandboxConfig(PodSandboxMetadata(shared, shared, "d"), log_directory=home + "/logs", network=network,
                               pid=NamespaceMode.POD if "pod" in case else NamespaceMode.CONTAINER,
                               annotations={IDS_ANNOTATION: case.get("ids", "")})
        sandboxes[shared] = sandboxes.get(shared) or await runtime.run_pod_sandbox(pod)
        config = ContainerConfig(ContainerMetadata(name), case.get("image", "server:1"), log_path=name,
                                 command=case.get("command", []), args=case.get("args", []),
                                 tty=case.get("tty", False), mounts=[Mount(path, home + "/image.tar") for path in case.get("mounts", [])],
                                 security=SecurityContext(**case.get("security", {})))
        try:
            container = await runtime.create_container(sandboxes[shared], config, pod)
        except RuntimeServiceError as error:
            said[name] = {"refusal": str(error)}
            continue
        try:
            await runtime.start_container(container)
        except RuntimeServiceError:
            pass
        while True:
            status = await runtime.container_status(container)
            log = [line.split(" ", 3)[3] for line in open(status.log_path).read().splitlines()]
            if status.state is ContainerState.EXITED or "serving" in log:
                break
            await asyncio.sleep(0.01)
        said[name] = {"log": log, "message": status.message}
        if "exec" in case:
            output, errors, _ = await runtime.exec_sync(container, ["sh", "-c", case["exec"]], 60)
            said[name]["exec"] = (output + errors).decode().split()
        pids.append(runtime._node.records.containers[container].pid)
        if case.get("stop"):
            members = usage.processes(pids[-1])
            await runtime.stop_container(container, 0)
            said[name] |= {"processes": len(members), "survivors": [pid for pid in members if start_time(pid)]}
    await runtime.close()
    said["left"] = purge(root) + [pid for pid in pids if start_time(pid)]
    print(orjson.dumps(said).decode())

asyncio.run(main())
"""
SYS = ["/bin/sh", "-c", "grep -E '^[^ ]+ /sys' /proc/mounts"]
CAPABLE = {
    "command": ["/capable/busybox", "grep", "CapEff", "/proc/self/status"],
    "security": {"run_as_user": 101, "no_new_privs": True},
}


def run(home, cases, *, subordinate_ids, machine=()):
    """With ``subordinate_ids`` the node has namespaces as ``up`` makes them; we write the maps in newuidmap's place."""
    write_server_image(home / "home" / "image.tar", "server:1")
    (home / "script.py").write_text(SCRIPT)
    command = [interpreter(), home / "script.py", home / "code", home / "home", orjson.dumps(cases)]
    if subordinate_ids:
        command = ["unshare", "--user", "--mount", "--net", "sh", "-c", 'echo; read go; exec "$@"', "sh", *command]
    user = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
    if machine:  # a command of root's that prepares it
        command = [*machine, "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *command]
        user = {}
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, env={"PATH": os.environ["PATH"]}, cwd="/", text=True, **user, **pipes) as node:
        try:
            if subordinate_ids:
                node.stdout.readline()
                for name in ("uid_map", "gid_map"):
                    Path(f"/proc/{node.pid}/{name}").write_text(f"0 {NOBODY} 1\n1 200000 65535\n")
            output, errors = node.communicate("\n", timeout=120)
        finally:
            node.kill()
    assert node.returncode == 0, errors
    return orjson.loads(output.splitlines()[-1])


def assert_read_only(mounts):
    options = {line.split()[1]: line.split()[3].split(",") for line in mounts}
    assert {"/sys", "/sys/fs/cgroup"} <= options.keys()
    assert [path for path in options if "ro" not in options[path]] == []


def test_with_subordinate_ids_images_run_as_they_do_for_root(home):
    serve = "id -u; stat -c '%a %u' /tmp /home/app; httpd -p 80 -h /data && echo serving; exec sleep 600"
    cases = {
        "server": {"args": [serve], "security": {"readonly_rootfs": True}},
        "capable": CAPABLE,
        "ping": {"command": ["cat", "/proc/sys/net/ipv4/ping_group_range"]},
        "sys": {"command": SYS},
        "tty": {"command": ["stat", "-c", "%F", "/dev/console"], "tty": True},
        "sys-of-node": {"command": SYS, "network": "NODE"},
        "usr": {"image": "mk8s.local/host", "command": ["ls", "/usr/share/mk8s"], "mounts": ["/usr/share/mk8s/file"]},
        "fs-group": {"command": ["id"], "security": {"supplemental_groups": [65536]}},
        "high": {
            "command": ["sh", "-c", "id -u; touch /tmp/own; stat -c %u /tmp/own /home/app; echo serving; sleep 600"],
            "security": {"run_as_user": 1000660000, "supplemental_groups": [1000670000]},
            "ids": "1000660000 1000670000",
            "exec": "id -G",
        },
    }
    said = run(home, cases, subordinate_ids=True)
    assert "group 65536: a rootless cluster has ids up to 65535" in said["fs-group"]["message"]
    assert said["high"]["log"] == ["1000660000", "1000660000", "101", "serving"]
    assert said["high"]["exec"] == ["0", "1000670000"]
    assert said["server"]["log"] == ["starting", "101", "1777 0", "750 101", "serving"]
    assert said["capable"]["log"] == ["CapEff:\t0000000000000400"]
    assert said["ping"]["log"] == ["0\t65535"]
    assert said["tty"]["log"][0] == "character special file"
    assert said["usr"]["log"] == ["file"]
    assert_read_only(said["sys"]["log"])
    assert_read_only(said["sys-of-node"]["log"])
    assert said["left"] == [], "a server that dropped its privileges ends with its node"


@pytest.mark.parametrize("subordinate_ids", [False, True])
def test_the_host_image_lacks_the_private_files_of_the_user_and_of_its_group(home, subordinate_ids):
    with tempfile.TemporaryDirectory(prefix="mk8s-test-", dir="/usr/src") as folder:
        os.chmod(folder, 0o755)
        for name, owner, mode in (("public", NOBODY, 0o644), ("own", NOBODY, 0o600), ("groups", 0, 0o640)):
            Path(folder, name).write_text(f"{name}\n")
            os.chown(f"{folder}/{name}", owner, NOBODY)
            os.chmod(f"{folder}/{name}", mode)
        read = {"image": "mk8s.local/host", "command": ["sh", "-c", f"cd {folder}; cat public own groups 2>&-"]}
        cases = {"alone": read, "beside-a-volume": read | {"mounts": [f"{folder}/new"]}}
        said = run(home, cases, subordinate_ids=subordinate_ids)
    assert [said[name]["log"] for name in cases] == [["public"], ["public"]]


#: Runs a command on cgroup v2, in a unit that is delegated to nobody, and removes that.
DELEGATED = f"""
set -e; mount --bind /sys/fs/cgroup/unified /mnt; umount -l /sys/fs/cgroup; mount --move /mnt /sys/fs/cgroup
own=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup); unit=$own/mk8s-test-$$.scope
mkdir $unit; trap 'echo $$ >$own/cgroup.procs; find $unit -depth -type d -delete || true' EXIT
chown -R {NOBODY} $unit; echo $$ >$unit/cgroup.procs; "$@"
"""


@pytest.mark.binary("setpriv")
def test_a_privileged_container_stays_in_the_nodes_cgroup_namespace(home):
    if not os.access("/sys/fs/cgroup/unified/cgroup.procs", os.W_OK):
        pytest.skip("the test needs a hierarchy of cgroup v2 beside those of v1, in which nothing is limited")
    look = (
        "readlink /proc/self/ns/cgroup; grep -cx $$ /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/cgroup.procs"
    )
    serve = {"command": ["sh", "-c", "echo serving; exec sleep 600"], "exec": look}
    cases = {"privileged": serve | {"security": {"privileged": True}}, "ordinary": serve}
    said = run(home, cases, subordinate_ids=False, machine=["unshare", "--mount", "sh", "-c", DELEGATED, "sh"])
    nodes = os.readlink("/proc/self/ns/cgroup")
    assert said["privileged"]["exec"] == [nodes, "1"]
    assert said["ordinary"]["exec"][0] != nodes
    assert said["ordinary"]["exec"][1:] == ["1"]


def test_without_subordinate_ids_added_capabilities_are_refused_only_where_a_program_would_miss_them(home):
    def case(added, image="server:1", **ids):
        return {"image": image, "command": ["id", "-u"], "security": {**ids, "add_capabilities": [added]}}

    cases = {
        "other-file-capability": case("NET_ADMIN", run_as_user=101),
        "own-capability": case("NET_BIND_SERVICE", run_as_user=101),
        "no-such-program": case("NET_ADMIN", "mk8s.local/host", run_as_user=101),
        "root": case("NET_RAW", run_as_user=0, run_as_group=0),
        "root-in-a-group": case("NET_RAW", run_as_group=5),
    }
    said = run(home, cases, subordinate_ids=False)
    assert said["other-file-capability"]["log"] == ["101"]
    assert "both runAsGroup: 5 and NET_RAW: set runAsGroup: 0" in said["root-in-a-group"]["refusal"]
    assert [said[name]["log"] for name in ("own-capability", "no-such-program", "root")] == [["101"], ["101"], ["0"]]


def in_one_pod(user, script, *capabilities, group=3000):
    security = {"run_as_user": user, "run_as_group": group, "add_capabilities": capabilities}
    return {"pod": "shared", "command": ["sh", "-c", script], "security": security}


def test_without_subordinate_ids_a_container_has_any_one_user(home):
    serve = "id -u; id -g; stat -c %u:%g /home/app; echo > /dev/stdout; echo serving; exec sleep 600"
    look = "id -u; id -g; grep CapEff /proc/self/status; ls /proc/1/root/home; ls /proc/self/fd"
    inspect = "ls $(dirname $(grep -l 'sleep.60[1]' /proc/[0-9]*/cmdline))/root/home"
    restricted = {
        "run_as_user": 101,
        "no_new_privs": True,
        "drop_capabilities": ["ALL"],
        "seccomp_profile": "runtime/default",
    }
    cases = {
        "server": {"command": ["sh", "-c", serve], "security": restricted, "exec": look},
        "root": {"command": ["sh", "-c", "echo serving; exec sleep 600"], "exec": "id -u; grep -c . /proc/1/uid_map"},
        "node": {
            "command": ["sh", "-c", "echo serving; exec sleep 600"],
            "network": "NODE",
            "security": restricted,
            "exec": "id -u",
        },
        "group": {"command": ["sh", "-c", "id -u; id -g"], "security": {"run_as_group": 101}},
        "high": {"command": ["id", "-u"], "security": {"run_as_user": 1000660000}, "tty": True},
        "capable": CAPABLE,
        "entrypoint": {"args": ["true"]},
        "other": {"command": ["chown", "5", "/data"], "security": {"run_as_user": 101}},
        "unrelated": {"command": ["sh", "-c", "stat -c %a /tmp; exit 1"]},
        "sys": {"command": SYS},
        "main": in_one_pod(1000, "echo serving; exec sleep 601"),
        "sidecar": in_one_pod(1000, f"{inspect}; echo serving; exec sleep 600") | {"exec": inspect},
        "daemon": in_one_pod(1000, "(sleep 602 &); echo serving; exec sleep 600") | {"stop": True},
        "stranger": in_one_pod(1001, f"id -u; {inspect}"),
        "mounter": in_one_pod(0, "id -g; busybox mount -t tmpfs tmpfs /tmp && echo mounted", "SYS_ADMIN", group=None),
    }
    said = run(home, cases, subordinate_ids=False)
    assert said["sidecar"]["log"] == ["app", "serving"]
    assert said["sidecar"]["exec"] == ["app"]
    assert (said["daemon"]["processes"], said["daemon"]["survivors"]) == (2, []), "the pause process adopts one"
    assert said["stranger"]["log"][0] == "1001"
    assert "app" not in said["stranger"]["log"]
    assert said["mounter"]["log"] == ["0", "mounted"]
    assert said["server"]["log"] == ["101", "101", "101:101", "", "serving"]
    assert said["server"]["exec"] == ["101", "101", "CapEff:", "0000000000000000", "app", "0", "1", "2", "3"]
    assert said["root"]["exec"] == ["0", "1"]
    assert said["node"]["exec"] == ["101"]
    assert said["group"]["log"] == ["0", "101"]
    assert said["high"]["log"][0] == "1000660000"
    assert said["capable"]["log"] == ["CapEff:\t0000000000000400"]
    assert (
        "runAsUser: 101 (the image's user app), or get subordinate ids with mk8s doctor --fix"
        in said["entrypoint"]["message"]
    )
    assert "mk8s doctor --fix" in said["other"]["message"]
    assert "runAsUser" not in said["other"]["message"]
    assert said["unrelated"] == {"log": ["1777"], "message": ""}
    assert_read_only(said["sys"]["log"])
    assert said["left"] == []
