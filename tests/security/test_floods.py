"""Tests that endless output from a command, container or client costs the node bounded memory and disk."""

import asyncio
import socket
import struct
import time
import zlib
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.kubelet.criapi import LogLimits
from minik8s.kubelet.server.logs import LogOptions, read
from minik8s.kubelet.spdy import frames
from minik8s.kubelet.spdy.connection import SpdyConnection
from minik8s.testing import Cluster
from tests.kubelet.cri.conftest import Node, own_network
from tests.kubelet.cri.conftest import native as runtime
from tests.kubelet.cri.docker_node import busybox
from tests.kubelet.cri.docker_node import node as engine
from tests.waiting import eventually_async, stretched

__all__ = ["busybox", "engine", "own_network", "runtime"]

pytestmark = pytest.mark.root

MIB = 1 << 20


def peak_memory() -> int:
    """Return this process's peak memory since the last call."""
    peak = next(line for line in Path("/proc/self/status").read_text().splitlines() if line.startswith("VmHWM"))
    Path("/proc/self/clear_refs").write_text("5")
    return int(peak.split()[1]) << 10


@pytest.fixture(params=["runtime", pytest.param("engine", marks=[pytest.mark.docker, pytest.mark.binary("busybox")])])
def node(request: pytest.FixtureRequest) -> Node:
    """Each runtime in turn, with small logs: a flood of a few megabytes shows what one of gigabytes does."""
    found: Node = request.getfixturevalue(request.param)
    runtime: Any = found.runtime
    holder, name = (runtime._node, "log_limits") if request.param == "runtime" else (runtime._watcher, "_log_limits")
    assert getattr(holder, name) == LogLimits(10 * MIB, 5), "upstream's defaults"
    setattr(holder, name, LogLimits(MIB, 5))
    return found


async def test_a_command_that_floods_its_output_is_cut_off_at_16_mib(node: Node) -> None:
    """As containerd does; the command itself goes on to its end."""
    container = await node.run(await node.sandbox(), "sleep 60")
    script = "head -c 40000000 /dev/zero; head -c 18000000 /dev/zero >&2; exit 3"
    out, errors, code = await node.runtime.exec_sync(container, ["/bin/sh", "-c", script], 60)
    assert (len(out), len(errors), code) == (16 * MIB, 16 * MIB, 3)


async def test_a_flood_of_lines_stays_within_the_limits_of_a_log(node: Node) -> None:
    """Also when nobody looks: the container ends long before a look now and then would find its log too long."""
    container = await node.run(await node.sandbox(), f"yes {'x' * 1000} | head -c 6500000; echo; echo last words")
    log = Path((await node.runtime.container_status(container)).log_path)

    async def last() -> bool:
        with suppress(FileNotFoundError):  # for the moment between its new name and the next file
            return b"last words" in log.read_bytes()
        return False

    await node.until(last, "the last line in the log")
    sizes = [file.stat().st_size for file in log.parent.glob(log.name + "*")]
    assert len(sizes) == 5
    assert max(sizes) <= MIB


async def test_a_follower_loses_no_line_however_often_a_log_is_rotated(node: Node) -> None:
    script = f"for i in $(seq 3000); do echo $i {'x' * 1000}; done"
    container = await node.run(await node.sandbox(), "while [ ! -e /go ]; do sleep 0.02; done; " + script)
    log = Path((await node.runtime.container_status(container)).log_path)

    async def there() -> bool:
        return log.exists()

    await node.until(there, "the log")
    seen: list[bytes] = []

    async def follow() -> None:
        rest = b""
        async for chunk in read(log, LogOptions(follow=True), lambda: True):
            *lines, rest = (rest + chunk).split(b"\n")
            seen.extend(line.split(b" ")[0] for line in lines)
            if seen and seen[-1] == b"3000":
                return

    following = asyncio.create_task(follow())
    await node.let_it_end(container, "touch /go")
    async with asyncio.timeout(60):
        await following
    assert len(list(log.parent.glob(log.name + ".*"))) >= 2, "it was rotated meanwhile"
    assert seen == [b"%d" % n for n in range(1, 3001)]


@pytest.mark.parametrize("tty", [False, True])
async def test_endless_line_is_logged_in_parts_with_bounded_memory(node: Node, tty: bool) -> None:
    peak_memory()
    before = peak_memory()
    script = "head -c 20000000 /dev/zero | tr '\\0' x; sleep 60"
    container = await node.run(await node.sandbox(), script, tty=tty)
    log = Path((await node.runtime.container_status(container)).log_path)

    def newest_rotated() -> bytes:
        files = list(log.parent.glob(log.name + ".*"))
        return max(files).read_bytes() if len(files) == 4 else b""

    # Further rotations may delete any file before it is read.
    text = await eventually_async(newest_rotated, "4 MiB of that line in the log", ignoring=FileNotFoundError)
    longest = max(len(line) for line in text.splitlines())
    assert longest < 17_000
    assert peak_memory() - before < 10 * MIB


@pytest.mark.cluster(nodes=2)
def test_unauthenticated_client_cannot_flood_a_component_log(cluster: Cluster) -> None:
    """Every process answers health checks on a port that pods can reach."""
    log = cluster.log_file("proxy-node-1")
    before = len(log.read_bytes().splitlines())
    address = Spec.load(cluster.home).node_address("node-1")
    for _ in range(600):
        with socket.create_connection((address, 10256), timeout=stretched(10)) as stranger:
            stranger.sendall(b"\0 nonsense\r\n\r\n")
            assert b" 400 " in stranger.recv(1000)
    lines = len(log.read_bytes().splitlines()) - before
    assert lines < 500


async def test_unread_stdin_applies_backpressure_to_the_client() -> None:
    """``kubectl exec -i POD -- sleep 1000 </dev/zero``: the kubelet keeps a little of it, not all."""
    sent = 0

    async def endless() -> AsyncIterator[bytes]:
        nonlocal sent
        encoder = frames.Encoder()
        yield encoder.syn_stream(1, {"streamtype": "stdin"})
        while sent < 64 * MIB:
            sent += 32768
            yield encoder.data(1, bytes(32768))
            await asyncio.sleep(0)

    async def ignore(_data: bytes) -> None:
        return

    connection = SpdyConnection(endless(), ignore)
    reading = asyncio.create_task(connection.run())
    stream = await anext(connection.opened())
    for _ in range(5000):
        await asyncio.sleep(0)
    assert sent <= 2 * MIB
    before, source = sent, stream.read()
    for _ in range(100):
        await anext(source)
    assert sent > before, "it goes on once somebody reads"
    reading.cancel()
    await asyncio.gather(reading, return_exceptions=True)


def test_headers_that_unpack_to_gigabytes_are_refused() -> None:
    """A frame of a client that may exec in one pod, against the kubelet that runs them all."""
    packer = zlib.compressobj(9, zdict=frames.DICTIONARY)
    block = packer.compress(bytes(64 * MIB)) + packer.flush(zlib.Z_SYNC_FLUSH)
    frame = struct.pack(">HHIIIH", 0x8003, frames.SYN_STREAM, len(block) + 10, 1, 0, 0) + block
    peak_memory()
    before = peak_memory()
    with pytest.raises(frames.SpdyError):
        list(frames.Decoder().feed(frame))
    assert peak_memory() - before < 10 * MIB


def test_many_small_frames_cost_no_more_than_their_bytes() -> None:
    """The rest of a piece is not copied for each frame in it: a fraction of a second, not minutes."""
    began = time.thread_time()
    assert len(list(frames.Decoder().feed(frames.Encoder().ping(1) * 160_000))) == 160_000
    assert time.thread_time() - began < 30
