"""The cases that Podman must pass like every other runtime."""

import asyncio
import json
import socket
from pathlib import Path

import pytest

from minik8s.kubelet.cri import keyrings
from minik8s.kubelet.cri.shim import syscalls
from minik8s.kubelet.criapi import (
    ContainerState,
    DNSConfig,
    LinuxResources,
    Mount,
    NotFound,
    SandboxState,
    SecurityContext,
)
from minik8s.kubelet.eviction import layers
from minik8s.kubelet.logfiles import rotated
from tests.kubelet.cri.conftest import SECONDS, AnyNode
from tests.waiting import eventually_async


def texts(log: str) -> list[tuple[str, str, str]]:
    return [tuple(line.split(" ", 3)[1:]) for line in Path(log).read_text().splitlines()]  # type: ignore[misc]


async def test_containers_of_a_pod_share_ip_shared_memory_and_loopback(node: AnyNode) -> None:
    config = node.sandbox_config("web", dns_config=DNSConfig(["10.96.0.10"], ["cluster.local"], ["ndots:5"]))
    sandbox = await node.runtime.run_pod_sandbox(config)
    status = await node.runtime.pod_sandbox_status(sandbox)
    assert (status.state, status.ips, status.labels) == (SandboxState.READY, ["10.98.3.2"], {"pod": "web"})
    script = "mkdir /www; echo page > /www/index.html; echo hi > /dev/shm/note; exec httpd -f -p 80 -h /www"
    await node.run(sandbox, script, "server")
    two = await node.run(sandbox, "sleep 60", "client")

    async def served() -> bool:
        out, _err, code = await node.runtime.exec_sync(two, ["wget", "-qO-", "http://127.0.0.1/"], 5)
        return code == 0 and out == b"page\n"

    await node.until(served, "the neighbour's server to answer")
    assert await node.shell(two, "cat /dev/shm/note; hostname; cat /etc/resolv.conf") == (
        "hi\nweb\nsearch cluster.local\nnameserver 10.96.0.10\noptions ndots:5"
    )
    other = await node.sandbox("other")
    fetch = "for i in 1 2 3 4 5 6 7 8 9; do wget -qO- http://10.98.3.2/ && break; sleep 0.1; done"
    assert await node.output(other, fetch, "fetch") == "page"


async def test_a_container_ends_with_its_exit_code_and_its_log_in_cri_format(node: AnyNode) -> None:
    sandbox = await node.sandbox()
    events = node.runtime.events()
    container = await node.run(sandbox, "echo out; echo err >&2; printf unfinished; exit 3")
    async with asyncio.timeout(SECONDS):
        async for event in events:
            if (event.container_id, event.type) == (container, "CONTAINER_STOPPED_EVENT"):
                break
    status = await node.runtime.container_status(container)
    assert (status.state, status.exit_code, status.reason) == (ContainerState.EXITED, 3, "Error")
    assert 0 < status.created_at <= status.started_at <= status.finished_at
    assert sorted(texts(status.log_path)) == [
        ("stderr", "F", "err"),
        ("stdout", "F", "out"),
        ("stdout", "P", "unfinished"),
    ]

    if node.engine.endpoint == "native://":
        times = [line.partition(" ")[0] for line in Path(status.log_path).read_text().splitlines()]
        assert all(time.endswith("Z") and len(time) == len("2026-01-01T00:00:00.000000000Z") for time in times)


async def test_stop_sends_sigterm_first_and_kills_what_ignores_it(node: AnyNode) -> None:
    sandbox = await node.sandbox()
    polite = await node.run(sandbox, "trap 'exit 7' TERM; touch /set; while :; do sleep 0.02; done", "polite")
    deaf = await node.run(sandbox, "trap '' TERM; touch /set; sleep 60; sleep 60", "deaf")
    for container in (polite, deaf):
        await node.shell(container, "while [ ! -e /set ]; do sleep 0.02; done")
    await node.runtime.stop_container(polite, SECONDS)
    await node.runtime.stop_container(deaf, 0.2)
    assert (await node.runtime.container_status(polite)).exit_code == 7
    assert (await node.runtime.container_status(deaf)).exit_code == 137
    for _ in range(2):
        await node.runtime.stop_container(deaf, 1)
        await node.runtime.remove_container(deaf)
        await node.runtime.remove_pod_sandbox(sandbox)
    with pytest.raises(NotFound):
        await node.runtime.container_status(deaf)
    assert await node.runtime.list_containers() == []
    assert not [name for _, name in socket.if_nameindex() if name.startswith("pod")]


async def test_security_context_user_volumes_and_read_only_root_are_applied(node: AnyNode, tmp_path: Path) -> None:
    volume = tmp_path / "volume"
    volume.mkdir(mode=0o777)
    volume.chmod(0o777)
    (volume / "in").write_text("from outside\n")
    security = SecurityContext(
        run_as_user=1234,
        run_as_group=55,
        supplemental_groups=[66],
        readonly_rootfs=True,
        no_new_privs=True,
        drop_capabilities=["ALL"],
    )
    script = (
        "id -u; id -g; cat /data/in; echo out > /data/out; touch /x 2>&1; touch /sealed/x 2>&1; "
        "grep -E 'NoNewPrivs|Groups' /proc/self/status | cut -f2"
    )
    # The engine's own folder is somewhere below "/".
    mounts = [
        Mount("/data", str(volume)),
        Mount("/sealed", str(volume), readonly=True),
        Mount("/machine", "/", readonly=True),
    ]
    said = (await node.output(await node.sandbox(), script, security=security, mounts=mounts)).splitlines()
    assert said[:3] == ["1234", "55", "from outside"]
    assert ["Read-only" in line for line in said[3:5]] == [True, True]
    assert said[5].split() == ["55", "66"]  # its own group too, or who changes it would lose what that one may not
    assert said[6] == "1"
    assert (volume / "out").read_text() == "out\n"


async def test_limits_can_be_changed_while_a_container_runs(node: AnyNode) -> None:
    container = await node.run(await node.sandbox(), "sleep 60")
    show = "cat /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null || cat /sys/fs/cgroup/memory.max"
    for size in (64 << 20, 96 << 20, 32 << 20):
        limits = LinuxResources(memory_limit_in_bytes=size, cpu_period=100_000, cpu_quota=50_000, cpu_shares=512)
        await node.runtime.update_container_resources(container, limits)
        assert (await node.shell(container, show)).strip() == str(size)


async def test_the_writable_layer_is_measured_without_the_image_and_volumes(node: AnyNode, tmp_path: Path) -> None:
    (tmp_path / "volume").mkdir()
    container = await node.run(await node.sandbox(), "sleep 600", mounts=[Mount("/v", str(tmp_path / "volume"))])
    await node.shell(container, f"head -c {2 << 20} /dev/urandom | tee /file > /v/file")

    async def written() -> int | None:
        size = (await layers.used(node.runtime, [container, "0" * 64])).get(container, 0)
        return size if size >= 2 << 20 else None

    # containerd measures its snapshots periodically.
    assert await eventually_async(written, "the file to be counted", 180, interval=0.5) < 3 << 20


async def test_log_rotation_loses_no_lines(node: AnyNode) -> None:
    script = (
        "i=0; while [ $i -lt 300 ]; do i=$((i+1)); echo a line of some length with the number $i; usleep 2000; done"
    )
    status = await node.ended(await node.run(await node.sandbox(), script))
    # The kubelet may be in the middle of a rotation.
    await eventually_async(Path(status.log_path).exists, "the log has its name")
    files = [*rotated(Path(status.log_path)), Path(status.log_path)]
    assert len(files) > 1
    assert [text.rpartition(" ")[2] for file in files for _s, _t, text in texts(str(file))] == [
        str(n) for n in range(1, 301)
    ]


async def test_the_keyrings_profile_is_applied_and_allows_a_user_namespace(node: AnyNode) -> None:
    security = SecurityContext(seccomp_profile=keyrings.NAME)
    script = "grep ^Seccomp: /proc/self/status | cut -f2; unshare -U echo unshared"
    assert await node.output(await node.sandbox(), script, security=security) == "2\nunshared"


async def test_run_as_group_keeps_the_groups_that_the_image_gives_the_user(node: AnyNode) -> None:
    security = SecurityContext(run_as_user=303, run_as_group=8, supplemental_groups=[9])
    assert (await node.output(await node.sandbox(), "id -G", security=security)).split() == ["8", "9", "202"]


async def test_seccomp_profile_and_host_mounts_apply_to_the_container(node: AnyNode, tmp_path: Path) -> None:
    profile = tmp_path / "mine.json"
    shared = tmp_path / "shared"
    refused = {"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 95}
    profile.write_text(json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [refused]}))
    (shared / "later").mkdir(parents=True)
    syscalls.mount(str(shared), str(shared), "", syscalls.MS_BIND)
    syscalls.mount("", str(shared), "", syscalls.MS_SHARED)
    try:
        mounts = [Mount("/v", str(shared), propagation="HOST_TO_CONTAINER")]
        security = SecurityContext(seccomp_profile=f"localhost/{profile}")
        container = await node.run(await node.sandbox(), "sleep 60", mounts=mounts, security=security)
        assert "Operation not supported" in await node.shell(container, "mkdir /x 2>&1; true")
        syscalls.mount("inner", str(shared / "later"), "tmpfs", 0)
        (shared / "later" / "seen").touch()
        assert await node.shell(container, "ls /v/later") == "seen"
        syscalls.umount(str(shared / "later"))
    finally:
        syscalls.umount(str(shared))
