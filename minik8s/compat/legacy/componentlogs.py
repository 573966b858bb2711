"""The functions of ``cli._localcluster.componentlogs`` from when every component's log was a file."""

from pathlib import Path
from typing import Any

from minik8s.cli._localcluster import componentlogs
from minik8s.cli.util.errors import CliError
from minik8s.cluster import ClusterError
from minik8s.cluster.providers._supervisor import logfile


async def find(session: Any, options: Any) -> Path | None:
    try:
        selected = await componentlogs.select(session, options)
    except ClusterError as error:
        raise CliError(str(error)) from None
    log = selected[0].home.log(selected[1]) if selected else None
    return log if log and log.exists() else None


def show(log: Path, *, tail: int, follow: bool) -> None:
    componentlogs.write(logfile.read(log, tail=tail, follow=follow))
