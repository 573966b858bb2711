"""Runs ``mk8s drain`` for the dashboard."""

import asyncio
from collections.abc import AsyncGenerator
from typing import TYPE_CHECKING, cast

from minik8s.cli.cmd import drain as command
from minik8s.cli.flags import flags_of, parse
from minik8s.cli.table import COMMANDS
from minik8s.cli.util.session import Session

if TYPE_CHECKING:
    from minik8s.cli.options.commands import DrainOptions


async def drain(session: Session, node: str, force: bool, delete_emptydir_data: bool) -> AsyncGenerator[bytes, None]:
    """Drain a node, except for its DaemonSets' pods, and yield the lines that the command prints.

    Closing the generator stops the drain, and leaves the node cordoned.
    """
    options = cast("DrainOptions", parse(flags_of(COMMANDS["drain"].flags or ""), ["--ignore-daemonsets"]))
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
