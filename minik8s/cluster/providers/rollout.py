"""The wait between two steps of an upgrade."""

import asyncio
import time
from collections.abc import Awaitable, Callable

from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress

_POLL_SECONDS = 0.05


async def await_healthy(
    name: str, probe: Callable[[], Awaitable[str]], log: str, progress: Progress, timeout: float
) -> None:
    """Wait until ``probe`` returns ``ok`` for a replaced component. The error after ``timeout`` points to ``log``."""
    try:
        async with asyncio.timeout(timeout), progress.spinning(f"waiting for {name}"):
            while True:
                began = time.monotonic()
                if await probe() == "ok":
                    return
                # Under Compose a probe starts a process, which takes CPU from the component that it waits for.
                await asyncio.sleep(max(_POLL_SECONDS, time.monotonic() - began))
    except TimeoutError:
        raise ClusterError(
            f"the new {name} is not healthy after {timeout:g} s: see {log}. "
            "The remaining processes still run the previous version; to roll back, run that version's mk8s upgrade"
        ) from None
