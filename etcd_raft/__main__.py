"""``python -m minik8s.etcd_raft``: run one member of the store."""

import asyncio
import logging
import signal
import sys
import time
from typing import TYPE_CHECKING

from minik8s.componentbase import exitcause
from minik8s.util import retry
from minik8s.util.host import system

if TYPE_CHECKING:
    from minik8s.etcd_raft.server.config import ServerConfig
    from minik8s.etcd_raft.server.endpoints import Api

log = logging.getLogger("etcd_raft")
_LEVELS = {"warn": "WARNING", "panic": "CRITICAL", "fatal": "CRITICAL"}
#: At shutdown: how long to wait for a leadership transfer, and then for running client calls.
_TRANSFER_SECONDS = 0.5
_GRACE_SECONDS = 0.2
_BALLAST_SECONDS = 60.0


def main(argv: list[str] | None = None) -> int:
    """Run a member until SIGTERM or SIGINT. Return 0 after a clean shutdown, 1 after a start-up or fatal error."""
    from minik8s.etcd_raft.server.config import from_flags
    from minik8s.etcd_raft.server.flags import FlagError

    arguments = sys.argv[1:] if argv is None else argv
    if arguments[:1] == ["snapshot"]:
        from minik8s.etcd_raft.etcdutl.restore import main as snapshot_main

        return snapshot_main(arguments[1:])
    if arguments[:1] == ["offline"]:
        from minik8s.etcd_raft import offline

        return offline.main(arguments[1:])
    try:
        config = from_flags(arguments)
    except FlagError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    logging.basicConfig(
        level=_LEVELS.get(config.log_level, config.log_level.upper()),
        format="%(asctime)s %(levelname).1s %(name)s: %(message)s",
        stream=sys.stderr,
    )
    for note in config.notes:
        log.info("%s", note)
    from minik8s.etcd_raft.server.node import Fatal

    if not system.LINUX:
        system.raise_open_file_limit()
    try:
        return _run(config)
    except (FlagError, Fatal, OSError) as error:
        print(f"error: {exitcause.describe(error)}", file=sys.stderr)
        return 1


def _run(config: ServerConfig) -> int:
    from minik8s.componentbase import debugging, heap, liveness
    from minik8s.componentbase.eventloop import EventLoop
    from minik8s.componentbase.logs import log_unless_disconnected

    debugging.set_up()
    heap.skip_collection_at_exit()
    with liveness.watched(), asyncio.Runner(loop_factory=EventLoop) as runner:
        runner.get_loop().set_exception_handler(log_unless_disconnected)
        return runner.run(serve(config))


async def serve(config: object) -> int:
    """Run a member with a ``ServerConfig`` on the current event loop, until SIGTERM or SIGINT. Return 0."""
    from minik8s.componentbase import liveness
    from minik8s.etcd_raft.server.config import ServerConfig
    from minik8s.etcd_raft.server.endpoints import Api
    from minik8s.etcd_raft.server.health import HealthServer
    from minik8s.etcd_raft.server.member import Member
    from minik8s.etcd_raft.server.residency import release_periodically
    from minik8s.etcd_raft.server.watch import notify_periodically

    assert isinstance(config, ServerConfig)
    member = Member(config)
    await member.start()
    loop = asyncio.get_running_loop()
    liveness.follow(loop)  # only now: replaying a long log blocks the loop
    stop_requested = asyncio.Event()
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signal_number, stop_requested.set)
    api = Api(member)
    if config.grow_cluster:
        member.admit = api.cluster.admit
    health = HealthServer(api)
    if config.initial_corrupt_check:
        from minik8s.etcd_raft.server.corruption import check

        await check(member)
    running = asyncio.create_task(member.run(), name="member")
    background: list[asyncio.Task[None]] = []
    try:
        await health.start(config)
        await api.start(config)
        log.info("member %x serves clients on %s", member.id, ", ".join(config.listen_client_urls))
        background.append(asyncio.create_task(notify_periodically(api.watch, config.progress_notify_seconds)))
        background.append(asyncio.create_task(release_periodically(member.state.backend.path)))
        background.append(asyncio.create_task(_keep_ballast(config)))
        if config.compaction_retention:
            background.append(asyncio.create_task(_compact(api, config)))
        stop_waiter = asyncio.create_task(stop_requested.wait())
        await asyncio.wait([running, stop_waiter], return_when=asyncio.FIRST_COMPLETED)
        stop_waiter.cancel()
        if running.done():
            running.result()
        else:
            await api.maintenance.transfer_leadership_on_shutdown(_TRANSFER_SECONDS)
    finally:
        with liveness.stopping():
            for task in background:
                task.cancel()
            # Stop serving clients first, while the node can still finish their requests.
            health.stop()
            await api.stop(_GRACE_SECONDS)
            member.node.stop()
            await asyncio.wait([running])
            member.close()
    if member.node.removed:
        log.warning("this member has been removed from the cluster")
    running.result()
    return 0


async def _keep_ballast(config: ServerConfig) -> None:
    from minik8s.util.host import ballast

    async def ensure() -> None:
        ballast.ensure(config.data_dir)

    message = "cannot set room aside for a full disk: %s"
    await retry.forever(ensure, OSError, lambda error: log.warning(message, error), _BALLAST_SECONDS)


async def _compact(api: Api, config: ServerConfig) -> None:
    from minik8s.etcd_raft.server.compactor import CompactionPolicy, Periodic, Revisions, compact_automatically

    retention = config.compaction_retention
    policy: CompactionPolicy = (
        Revisions(int(retention)) if config.compaction_mode == "revision" else Periodic(retention, time.monotonic())
    )
    await compact_automatically(api.kv, policy)


if __name__ == "__main__":
    sys.exit(main())
