"""Measures how long the store's maintenance holds up a write. Run it with ``python -m benchmarks.store --stalls``.

One client overwrites random keys, one at a time, while a second connection compacts, takes a snapshot or defragments.
The row "nothing else" includes the periodic commits and WAL segment changes, and shows the machine's own noise.
"""

import asyncio
import itertools
import random
import time
from collections.abc import Awaitable, Callable

from minik8s.etcd_raft.client import EtcdClient, op_put

_VALUE = b"v" * 3000
_BATCH = 50
_LIMIT_MS = 50
_MAINTENANCE = "/etcdserverpb.Maintenance/"
_TIMEOUT_SECONDS = 300.0


def _key(number: int) -> bytes:
    return b"/registry/pods/default/pod-%08d" % number


async def _write_all(client: EtcdClient, numbers: list[int]) -> None:
    batches = itertools.batched(numbers, _BATCH, strict=False)

    async def write() -> None:
        for batch in batches:
            await client.txn([], [op_put(_key(number), _VALUE) for number in batch])

    await asyncio.gather(*(write() for _ in range(4)))


async def _compact(client: EtcdClient) -> None:
    await client.compact((await client.get(b"any")).revision, physical=True)


async def _snapshot(client: EtcdClient) -> None:
    stream = await client.connection.stream(_MAINTENANCE + "Snapshot")
    await stream.send(b"")
    while await stream.receive() is not None:
        await asyncio.sleep(0)  # the measured writer shares this event loop
    await asyncio.sleep(2)  # the member deletes its temporary files


async def _defragment(client: EtcdClient) -> None:
    await client.connection.unary(_MAINTENANCE + "Defragment", b"", _TIMEOUT_SECONDS)


_PHASES: dict[str, Callable[[EtcdClient], Awaitable[None]]] = {
    "nothing else": lambda _: asyncio.sleep(8),
    "compaction": _compact,
    "after compaction": lambda _: asyncio.sleep(4),
    "snapshot": _snapshot,
    "defragmentation": _defragment,
}


async def report(urls: list[str], keys: int) -> None:
    """Write each of ``keys`` keys twice, so that half of the history is obsolete, then print one row for each phase."""
    async with (
        EtcdClient(urls, timeout=_TIMEOUT_SECONDS) as writer,
        EtcdClient(urls, timeout=_TIMEOUT_SECONDS) as admin,
    ):
        await _write_all(admin, list(range(keys)))
        await _write_all(admin, random.sample(range(keys), keys))
        for name, phase in _PHASES.items():
            began = time.monotonic()
            running = asyncio.ensure_future(phase(admin))
            times = []
            slow = []
            while not running.done():
                sent = time.monotonic()
                await writer.put(_key(random.randrange(keys)), _VALUE)
                times.append((time.monotonic() - sent) * 1e3)
                if times[-1] > _LIMIT_MS:
                    slow.append(f"{sent - began:.1f}")
            running.result()
            times.sort()
            p50 = times[len(times) // 2]
            p99 = times[len(times) * 99 // 100]
            when = f" (at {', '.join(slow[:8])} s)" if slow else ""
            print(
                f"  {name:17}{time.monotonic() - began:5.1f} s, {len(times):6} writes, p50 {p50:6.1f} ms, "
                f"p99 {p99:6.1f} ms, longest {times[-1]:7.1f} ms, {len(slow)} over {_LIMIT_MS} ms{when}",
                flush=True,
            )
