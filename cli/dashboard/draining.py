"""Runs ``mk8s drain`` for the dashboard."""

import asyncio
from collections.abc import AsyncGenerator

from minik8s.cli.cmd import drain as command
from minik8s.cli.util.session import Session


async def drain(session: Session, node: str, force: bool, delete_emptydir_data: bool) -> AsyncGenerator[bytes]:
    """Drain a node, except for its DaemonSets' pods, and yield the lines that the command prints.

    Closing the generator stops the drain, and leaves the node cordoned.
    """
    options = command.DrainOptions()
    options.ignore_daemonsets = True
    options.words = [node]
    options.force = force
    options.delete_emptydir_data = delete_emptydir_data
    lines: asyncio.Queue[str | None] = asyncio.Queue()
    task = asyncio.create_task(command.drain(session, options, lambda line, file=None: lines.put_nowait(line)))
    task.add_done_callback(lambda _: lines.put_nowait(None))
    try:
        while (line := await lines.get()) is not None:
            yield line.encode()
        await task
    finally:
        task.cancel()
