"""Compares kube-apiserver with our API server: responses, stored objects and watch streams.

One pair of servers plays all scripts. :mod:`.api_scripts` generates them, and :mod:`.api_player` plays them.
"""

import asyncio
import re
import ssl
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, asynccontextmanager
from pathlib import Path
from random import Random

import aiohttp

from minik8s.apimachinery.meta import Object
from tests.apiserver.admission import webhook_server
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Process, Store
from tests.apiserver.upstream.answers import FLAGS
from tests.apiserver.upstream.questions import PATCHES
from tests.apiserver.upstream.write import RealApiServer
from tests.comparisons import api_calls, api_scripts
from tests.comparisons.api_differences import (
    LISTED,
    has_lost_its_precondition,
    has_more_times_upstream,
    is_empty_dry_run,
    is_newer_upstream,
    names_fewer_undeclared_fields,
)
from tests.comparisons.api_kinds import CUSTOM
from tests.comparisons.api_player import WATCH_ENDED, Player
from tests.comparisons.api_reconciled import ReconciledPlayer
from tests.comparisons.api_variants import (
    RECONCILED,
    convert,
    has_owned_discarded_metadata,
    has_taken_the_devices,
    may_store_again,
    plural_of,
)
from tests.comparisons.clusters import leave_the_network
from tests.comparisons.comparison import Comparison, Difference, Script, Step, Targets

#: Without a default route, kube-apiserver finds no address to advertise.
_WITHOUT_NETWORK = ("--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none")
#: kube-apiserver streams lists only from etcd 3.5.13 or later, which neither Debian nor conda-forge has. So it gets
#: our store, which answers progress requests, under that version.
_STORE_AS_NEWER = (
    "import runpy; from minik8s.etcd_raft.server import config; config.VERSION = '3.5.13'; "
    "runpy.run_module('minik8s.etcd_raft', run_name='__main__')"
)
_MAX_RESTARTS = 4
_OPTIONAL = (
    "accept", "send", "version", "since", "all_namespaces", "legacy_path", "precondition", "edit", "query", "options",
    "headers", "websocket",
)  # fmt: skip


class NewerStore(Store):
    def start(self) -> None:
        self.folder.mkdir(parents=True, exist_ok=True)
        peer = f"http://127.0.0.1:{self.peer_port}"
        flags = [
            "--name=s1", f"--data-dir={self.folder / 'data'}", f"--listen-client-urls={self.url}",
            f"--listen-peer-urls={peer}", f"--initial-cluster=s1={peer}",
        ]  # fmt: skip
        self.process = Process("store", [sys.executable, "-c", _STORE_AS_NEWER, *flags], self.folder)


def session(url: str, ca: Path) -> aiohttp.ClientSession:
    connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=ca), limit=0)
    headers = {"Authorization": f"Bearer {TOKEN}", "User-Agent": "player"}
    return aiohttp.ClientSession(
        url, connector=connector, headers=headers, timeout=aiohttp.ClientTimeout(), read_bufsize=1 << 20
    )


class ApiComparison(Comparison):
    parallel = 16
    shrink_runs = 100
    listed = (*LISTED, *api_calls.LISTED)
    #: More flags for kube-apiserver.
    real_flags: tuple[str, ...] = ()
    hooks: webhook_server.WebhookServer
    _webhook: Object | None = None

    def __init__(self) -> None:
        self.store_urls: dict[aiohttp.ClientSession, str] = {}

    def generate(self, random: Random) -> Script:
        return api_scripts.generate(random)

    def player(self, target: aiohttp.ClientSession, variant: str, run: str) -> Player:
        player_class = ReconciledPlayer if variant in RECONCILED else Player
        return player_class(target, variant, run, self._webhook)

    @asynccontextmanager
    async def targets(self, real: Path, folder: Path) -> AsyncIterator[Targets]:
        leave_the_network()
        self.store_urls.clear()
        RealApiServer.binary = str(real / "kube-apiserver")
        pki = Pki(folder / "pki")
        real_flags = (*FLAGS, *_WITHOUT_NETWORK, *self.real_flags)
        servers = (
            RealApiServer(folder / "real", NewerStore(folder / "real/store"), pki, *real_flags),
            ApiServer(folder / "ours", Store(folder / "ours/store", "etcd_raft"), pki, *FLAGS),
        )
        async with AsyncExitStack() as stack:
            for server in servers:
                for process in (server.store, server):
                    stack.callback(process.stop)
                    process.start()
            self.hooks = await stack.enter_async_context(webhook_server.running(pki))
            self._webhook = self.hooks.on("/convert", convert)
            for server in servers:
                self.store_urls[await stack.enter_async_context(session(server.url, pki.ca))] = server.store.url
            yield Targets(*self.store_urls)

    async def compare(self, targets: Targets, script: Script, name: str) -> Difference | None:
        """Play a script. If a listed difference makes only one server write, start again without that step, because
        every later resourceVersion and watch would differ. Start again too if only upstream ended a watch of the custom
        kind: under load it handles a CRD's events late, and then replaces a watch cache that was up to date.
        """
        steps = dict(enumerate(script, 1))
        restarts = 0
        while True:
            run = f"{name}x{len(script) - len(steps) + restarts:02}"
            players = [self.player(target, script[0]["kind"], run) for target in targets]
            try:
                await asyncio.gather(*(player.set_up() for player in players))
                difference = await self._play(players, steps, len(script))
                if difference is None:
                    return None
                step = script[difference.steps - 1]
                is_cut_short = WATCH_ENDED in difference.real and WATCH_ENDED not in difference.ours
                if is_cut_short and plural_of(step["kind"]) == CUSTOM and restarts < _MAX_RESTARTS:
                    restarts += 1
                    continue
                is_refused = has_lost_its_precondition(difference)
                has_other_owner = has_taken_the_devices(step, difference) or has_owned_discarded_metadata(
                    step, difference
                )
                is_listed = is_refused or has_other_owner
                if not (is_listed or await self._is_idle_write(players, script, difference)):
                    return difference
                del steps[difference.steps]
            finally:
                await asyncio.gather(*(player.tear_down() for player in players))

    async def _play(self, players: list[Player], steps: dict[int, Step], last: int) -> Difference | None:
        for count, step in steps.items():
            await asyncio.gather(*(player.play(step) for player in players))
            difference = self._difference(count, players)
            if difference and not (is_empty_dry_run(step, difference) or names_fewer_undeclared_fields(difference)):
                return difference
        await asyncio.gather(*(player.finish() for player in players))
        return self._difference(last, players)

    async def _is_idle_write(self, players: list[Player], script: Script, difference: Difference) -> bool:
        """Return whether only upstream stored a write, for a listed reason, and both still hold the same object."""
        step = script[difference.steps - 1]
        if step["verb"] not in ("update", *PATCHES):
            return False
        if "dryRun" in step.get("query", {}):
            return has_more_times_upstream(difference) and await self._is_stored(players[1], step, difference.ours)
        if not is_newer_upstream(step["verb"], difference):
            return False
        if not (may_store_again(script[: difference.steps]) or await players[0].has_moved_a_time(step)):
            return False
        await asyncio.gather(*(player.play({"verb": "get", "name": step["name"]}) for player in players))
        stored = self._difference(difference.steps, players)
        return stored is not None and is_newer_upstream("get", stored)

    async def _is_stored(self, player: Player, step: Step, response: str) -> bool:
        """Return whether the response to a write shows the object as it is stored."""
        await player.play({key: step[key] for key in ("name", "version", "accept") if key in step} | {"verb": "get"})
        stored, shown = (
            "".join(re.findall(rf"(?m)^{label}(/.*\n)", text))
            for label, text in (("get", player.transcript.take()), (step["verb"], response))
        )
        return self.difference(0, stored, shown) is None

    def _difference(self, steps: int, players: list[Player]) -> Difference | None:
        real, ours = (player.transcript.take() for player in players)
        return None if real == ours else self.difference(steps, real, ours)

    def simpler(self, step: Step) -> Iterator[Step]:
        for key in _OPTIONAL:
            if key in step and (key, step["verb"]) != ("edit", "redefine"):
                yield {k: v for k, v in step.items() if k != key}
        for key in ("edit", "query", "options"):
            for dropped in step[key] if len(step.get(key, ())) > 1 else ():
                yield step | {key: {k: v for k, v in step[key].items() if k != dropped}}


COMPARISON = ApiComparison()
