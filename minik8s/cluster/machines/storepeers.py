"""What a control plane remembers of the store's members on other machines, and whether it still belongs with them.

``mk8s store reset`` and a restore give a store a new cluster ID, so Raft keeps old and new members apart. But the old
ones could still form a majority, and serve a second cluster with the same CA. So a machine asks the members that it
remembers, before it starts and while it runs, and stands down if one of them has another ID. A reset forgets the
others, so only the old side stands down.
"""

import asyncio
import contextlib
import logging
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.machines import store
from minik8s.cluster.planning import machine
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.util.host import statefile

log = logging.getLogger("keeper")

_TIMEOUT = 5.0
_PERIOD = 5.0
_MEMBER_LIST = "/v3/cluster/member/list"


@dataclass
class Record:
    """The store as this machine last saw it.

    - ``others`` are the client URLs of the members on other machines.
    - ``cluster`` is its ID, or empty if this machine's data has been rebuilt since.
    - ``own`` maps the names of this machine's members to their IDs.
    """

    others: list[str] = field(default_factory=list)
    cluster: str = ""
    own: dict[str, str] = field(default_factory=dict)


class View(NamedTuple):
    """The ID, cluster ID and member list of the member at ``url``. Without a quorum, the list may be out of date."""

    url: str
    member: str
    cluster: str
    members: list[dict[str, Any]]


def _file(home: Home) -> Path:
    return home.path / "store-peers.json"


def load(home: Home) -> Record:
    return statefile.load(_file(home), lambda data: Record(**orjson.loads(data))) or Record()


def save(home: Home, record: Record) -> None:
    if record != load(home):
        statefile.save(_file(home), orjson.dumps(asdict(record)))


def record_of(view: View, names: list[str]) -> Record:
    """Return the record of the machine whose members have these names."""
    own = {member["name"]: member["ID"] for member in view.members if member.get("name") in names}
    others = [member for member in view.members if member["ID"] not in own.values()]
    return Record(sorted(url for member in others for url in member.get("clientURLs", ())), view.cluster, own)


async def _post(home: Home, url: str, path: str, body: dict[str, str]) -> dict[str, Any] | None:
    try:
        async with asyncio.timeout(_TIMEOUT), store.client(home, url) as client:
            return dict(await client.json("POST", path, body=body))
    except ApiError, TransportError, ConfigError, OSError:  # `up` replaces damaged certificates only after this
        return None


async def views(home: Home, urls: list[str]) -> list[View]:
    """Ask these members at once, and return the views of those that answer."""
    answers = await asyncio.gather(*(_post(home, url, _MEMBER_LIST, {}) for url in urls))
    return [_view(url, answer) for url, answer in zip(urls, answers, strict=True) if answer]


def _view(url: str, answer: dict[str, Any]) -> View:
    return View(url, answer["header"]["member_id"], answer["header"]["cluster_id"], answer.get("members", []))


async def with_quorum(home: Home, urls: list[str]) -> View | None:
    """Return the current view of one of these members that is part of a quorum, if any is."""
    reads = {url: asyncio.create_task(_post(home, url, "/v3/kv/range", {"key": "AA=="})) for url in urls}
    try:
        for finished in asyncio.as_completed(reads.values()):
            await finished
            if found := await views(home, [url for url, read in reads.items() if read.done() and read.result()]):
                return found[0]
    finally:
        for read in reads.values():
            read.cancel()
    return None


async def refresh(home: Home, spec: Spec) -> bool:
    """Record what a member of this machine knows. Return False if none answers."""
    local = await views(home, machine.store_urls(spec)) if machine.members(spec) else []
    record = record_of(local[0], machine.members(spec)) if local else Record()
    if record.own:  # a new member knows no names until it has caught up
        save(home, record)
    return bool(record.own)


async def exclusion(home: Home, record: Record, answers: list[View]) -> str:
    """Say why this machine is not part of the store that the ``answers`` are from; empty if it is, or may be."""
    for view in answers:
        if view.cluster != record.cluster:
            cause = "was reset or restored without this machine" if record.cluster else "is alive, with other data"
            return f"the cluster's store at {view.url} {cause}"

    def lacks_own(view: View) -> bool:
        return not any(member["ID"] in record.own.values() for member in view.members)

    current = await with_quorum(home, [view.url for view in answers if lacks_own(view)])
    return "this machine was removed from the cluster's store" if current and lacks_own(current) else ""


def rejoin_advice(home: Home) -> str:
    return f"to set this machine's copy of the store aside, and join the others: mk8s store repair --name {home.name}"


def reset_advice(home: Home) -> str:
    return (
        "start the other control planes; or, if they are lost for good, go on with this machine's data: "
        f"mk8s store reset --name {home.name}"
    )


async def problems(home: Home, spec: Spec, *, is_running: bool) -> list[str]:
    """Say what keeps this machine from a store that spans several, and what to do."""
    record = load(home)
    if not record.others:
        return []
    if reason := await exclusion(home, record, await views(home, record.others)):
        return [f"{reason}; {rejoin_advice(home)}"]
    if is_running and not await with_quorum(home, machine.store_urls(spec) + record.others):
        return [f"the store has no quorum: {await _quorum_advice(home, machine.store_urls(spec), record.others)}"]
    return []


async def _quorum_advice(home: Home, own: list[str], others: list[str]) -> str:
    """Advise a reset, which splits a living cluster, only if this machine is sound and the others are silent."""
    answering = {view.url for view in await views(home, own + others)}
    if silent := [url for url in own if url not in answering]:
        return f"this machine's own member does not answer at {silent[0]}, so the others may be sound"
    if len(answering) > len(own + others) // 2:
        return "a majority of its members answer, but they complete no read; the cause is unknown"
    return f"no answer from {', '.join(url for url in others if url not in answering)}; {reset_advice(home)}"


async def _wait_for_change(home: Home, record: Record, seen: list[View]) -> None:
    """Return when a member's view, or this machine's record, differs from the last look, or a member fails to answer.

    This keeps its connections, since a handshake costs several times as much as the question.
    """
    with contextlib.suppress(ApiError, TransportError, ConfigError, OSError):
        async with contextlib.AsyncExitStack() as stack:
            clients = [await stack.enter_async_context(store.client(home, view.url)) for view in seen]
            while load(home) == record:
                async with asyncio.timeout(_TIMEOUT):
                    if [await _ask(client) for client in clients] != seen:
                        return
                await asyncio.sleep(_PERIOD)


async def _ask(client: Client) -> View:
    return _view(client.config.server, await client.json("POST", _MEMBER_LIST, body={}))


async def watch(home: Home) -> None:
    """Keep the record current, and stop this machine's members once they are excluded. Runs until cancelled."""
    while True:
        agreeing = []
        try:
            spec = Spec.load(home)
            record = load(home) if await refresh(home, spec) else Record()
            others = await views(home, record.others)
            if reason := await exclusion(home, record, others):
                log.error("%s, so the members here are stopped; %s", reason, rejoin_advice(home))
                await asyncio.to_thread(control.ask_once, home, {"do": "remove", "names": machine.members(spec)})
            elif record.own and len(others) == len(record.others):
                answers = others or await views(home, machine.store_urls(spec)[:1])
                if all(record_of(view, machine.members(spec)) == record for view in answers):
                    agreeing = answers
        except (ClusterError, OSError) as error:
            log.error("cannot compare the store with that of the other machines: %s", error)
        await asyncio.sleep(_PERIOD)
        if agreeing:
            await _wait_for_change(home, record, agreeing)
