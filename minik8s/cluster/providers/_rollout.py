"""The wait between two steps of an upgrade."""

import asyncio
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
                if await probe() == "ok":
                    return
                await asyncio.sleep(_POLL_SECONDS)
    except TimeoutError:
        raise ClusterError(
            f"the new {name} is not healthy after {timeout:g} s: see {log}. "
            "The remaining processes still run the previous version; to roll back, run that version's mk8s upgrade"
        ) from None
