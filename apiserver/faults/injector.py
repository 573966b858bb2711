"""Decides which faults to inject, by scripted rules and from a seed, and keeps the log of them."""

import asyncio
from collections import deque
from dataclasses import dataclass, field
from random import Random
from typing import Annotated, Any, Literal, NamedTuple

import orjson
from pydantic import BaseModel, ConfigDict, Field

from minik8s.apiserver.request import Request
from minik8s.util.world import current_world

type Fault = Literal["hold", "delay", "close", "expire", "stale", "conflict", "throttle", "timeout", "hang"]
type _RandomFault = Literal["delay", "close", "expire", "stale", "conflict", "throttle", "timeout"]
#: The faults that apply to a watch event.
EVENT_FAULTS: tuple[Fault, ...] = ("hold", "delay", "close", "expire")
WRITES = frozenset(("create", "update", "patch", "delete", "deletecollection"))

#: The chance of each random fault, for a request or event to which it can apply.
_CHANCES: dict[Fault, float] = {
    "delay": 0.15,
    "close": 0.04,
    "expire": 0.04,
    "stale": 0.5,
    "conflict": 0.1,
    "throttle": 0.02,
    "timeout": 0.08,
}
#: The control plane sends many times the requests of an operator, and every test waits for it.
_COMPONENT_FACTOR = 0.25
_MAX_DELAY_SECONDS = 1.0
#: client-go doubles its wait before each relist, from 0.8 s to 30 s, until it has needed none for two minutes. A longer
#: series of expired watches would only run a test into its timeouts.
_EXPIRIES_IN_A_SERIES = 2
_SERIES_GAP_SECONDS = 125.0
_MAX_LOG = 2000
_MAX_STREAMS = 10_000
#: Writes to these resources happen at no fixed point of a reconciliation, so they are counted only when a rule names
#: them.
_UNCOUNTED = ("events", "leases")
_SERVICE_ACCOUNT = "system:serviceaccount:"
#: The User-Agent of the cluster's supervisor, which watches with the administrator's certificate.
_SUPERVISOR = "mk8s-supervisor"


class _Document(BaseModel):
    model_config = ConfigDict(extra="forbid", strict=True)


class Settings(_Document):
    """The body of ``PUT /debug/faults``.

    Without a ``seed`` there are no random faults. ``targets`` says who gets them. Clients whose user name is in
    ``spare``, or whose User-Agent begins with one of those, are not counted among the programs under test. ``rates``
    names the random faults to inject, each with its chance, or null for the default chance; without it, all are.
    """

    seed: str | None = Field(default=None, max_length=4096)
    targets: Literal["programs", "components"] = "programs"
    spare: list[str] = []
    rates: dict[_RandomFault, Annotated[float, Field(ge=0, le=1)] | None] | None = None


class Rule(_Document):
    """The body of ``POST /debug/faults/rules``: inject ``fault`` into ``times`` matches, beginning with the ``nth``.

    An empty field matches anything; an empty ``client`` matches the programs under test. ``verb`` is an API verb,
    ``write`` for any that changes objects, or a watch event's type.
    """

    fault: Fault
    client: str = ""
    kind: str = ""
    name: str = ""
    verb: Literal[
        "",
        "write",
        "get",
        "list",
        "create",
        "update",
        "patch",
        "delete",
        "deletecollection",
        "ADDED",
        "MODIFIED",
        "DELETED",
    ] = ""
    nth: int = Field(default=1, ge=1)
    times: int = Field(default=1, ge=1)
    seconds: float = Field(default=1.0, ge=0, le=3600)


class Target(NamedTuple):
    """A request or watch event that may get a fault. ``verb`` is the event's type for an event."""

    user: str
    agent: str
    kind: str
    plural: str
    verb: str
    namespace: str
    name: str

    @classmethod
    def from_request(cls, request: Request) -> Target:
        """Describe a request for a served resource."""
        info = request.info
        assert info.resource is not None, "other requests get no faults"
        agent = request.header(b"user-agent")
        return cls(request.user.name, agent, info.resource.kind, info.plural, info.verb, info.namespace, info.name)

    @property
    def client(self) -> str:
        """The product name in the User-Agent, or else the user's name."""
        return self.agent.partition("/")[0].partition(" ")[0] or self.user

    @property
    def is_component(self) -> bool:
        """Whether the client is part of the cluster, as opposed to a person or a workload."""
        if self.user.startswith(_SERVICE_ACCOUNT):
            return self.user.startswith(f"{_SERVICE_ACCOUNT}kube-system:")
        return self.user.startswith(("system:", "minik8s:"))

    def is_counted_write(self) -> bool:
        """Return whether this is a write that ``verb="write"`` counts without naming its kind."""
        return self.verb in WRITES and self.plural not in _UNCOUNTED


@dataclass
class Script:
    """An active rule, with the counts of its matches and injections. ``released`` is set when the rule is removed."""

    rule: Rule
    matched: int = 0
    fired: int = 0
    released: asyncio.Event = field(default_factory=asyncio.Event)


class Choice(NamedTuple):
    """A fault to inject. ``seconds`` is the length of a delay; ``script`` is None for a random fault."""

    fault: Fault
    seconds: float
    script: Script | None


class Injector:
    """The fault injection state of one API server. It also appends each injected fault to ``log_file``, as a line of
    JSON.
    """

    def __init__(self, log_file: str = "") -> None:
        self._log_file = log_file
        self.scripts: dict[int, Script] = {}
        self._last_id = 0
        self.configure(Settings())

    def configure(self, settings: Settings) -> None:
        """Start afresh with these settings: without rules, log or counts."""
        for number in list(self.scripts):
            self.remove(number)
        self.settings = settings
        self._streams: dict[tuple[str, ...], Random] = {}
        self._rates: dict[str, float | None] = dict.fromkeys(_CHANCES)
        if settings.rates is not None:
            self._rates = dict(settings.rates.items())
        #: The length of the latest series of random expiries and the time of its last, by client and kind.
        self._expiries: dict[tuple[str, str], tuple[int, float]] = {}
        self._started_at = current_world().monotonic()
        self._log: deque[dict[str, Any]] = deque(maxlen=_MAX_LOG)
        self._writes: deque[dict[str, Any]] = deque(maxlen=_MAX_LOG)
        self._injected = 0
        self._requests = 0

    def add(self, rule: Rule) -> int:
        """Put a rule into effect, and return its ID."""
        self._last_id += 1
        self.scripts[self._last_id] = Script(rule)
        return self._last_id

    def remove(self, number: int) -> None:
        """Remove a rule, if it exists, and release the events and requests that it holds."""
        if script := self.scripts.pop(number, None):
            script.released.set()

    def status(self) -> dict[str, Any]:
        """Return the body of ``GET /debug/faults``. ``requests`` and ``writes`` count only programs under test."""
        return {
            **self.settings.model_dump(),
            "rules": {str(number): {"fired": script.fired} for number, script in self.scripts.items()},
            "injected": self._injected,
            "log": list(self._log),
            "requests": self._requests,
            "writes": list(self._writes),
        }

    def choose(self, target: Target, possible: tuple[Fault, ...]) -> Choice | None:
        """Return which of the ``possible`` faults the target gets, if any. Scripted rules come first."""
        return self.scripted(target, possible) or self.at_random(target, possible)

    def scripted(self, target: Target, possible: tuple[Fault, ...]) -> Choice | None:
        """Count the target as a match of the rules that fit it, and return the fault of the first one that is due."""
        chosen = None
        for script in self.scripts.values():
            rule = script.rule
            if rule.fault in possible and self._matches(rule, target):
                script.matched += 1
                if chosen is None and script.matched >= rule.nth and script.fired < rule.times:
                    script.fired += 1
                    chosen = Choice(rule.fault, rule.seconds, script)
        return chosen

    def hanging(self, target: Target) -> Script | None:
        """Return the ``hang`` rule that blocks all requests of this client, or None."""
        hangs = (script for script in self.scripts.values() if script.fired and script.rule.fault == "hang")
        return next((script for script in hangs if self._is_client(script.rule.client, target)), None)

    def record(self, target: Target, choice: Choice, what: str) -> None:
        """Log an injected fault. ``what`` says what the client saw."""
        self._injected += 1
        entry = {**self._entry(target), "fault": choice.fault, "what": what}
        self._log.append(entry)
        if self._log_file:
            with open(self._log_file, "ab") as file:
                file.write(orjson.dumps(entry) + b"\n")

    def count(self, target: Target) -> None:
        """Count a request if it comes from a program under test, unless it only renews a lease."""
        if self._is_program(target) and target.plural != "leases":
            self._requests += 1

    def count_write(self, target: Target, api_version: str) -> None:
        """Record a write that was applied, if it comes from a program under test."""
        if target.is_counted_write() and self._is_program(target):
            self._writes.append({**self._entry(target), "apiVersion": api_version, "plural": target.plural})

    def _entry(self, target: Target) -> dict[str, Any]:
        return {
            "seconds": round(current_world().monotonic() - self._started_at, 3),
            "client": target.client,
            **{key: getattr(target, key) for key in ("user", "agent", "verb", "kind", "namespace", "name")},
        }

    def _is_program(self, target: Target) -> bool:
        spare = (*self.settings.spare, _SUPERVISOR)
        return not (target.is_component or target.user in spare or target.agent.startswith(spare))

    def _is_client(self, client: str, target: Target) -> bool:
        if not client:
            return self._is_program(target)
        return target.user == client or target.agent.startswith(client)

    def _matches(self, rule: Rule, target: Target) -> bool:
        if rule.kind and rule.kind.lower() not in (target.kind.lower(), target.plural):
            return False
        if not rule.kind and target.plural in _UNCOUNTED:
            return False
        verb = "write" if rule.verb == "write" and target.verb in WRITES else target.verb
        return rule.verb in ("", verb) and rule.name in ("", target.name) and self._is_client(rule.client, target)

    def at_random(self, target: Target, possible: tuple[Fault, ...]) -> Choice | None:
        """Choose a random fault or none. Each client, kind and verb has its own generator, so unrelated requests do not
        affect it.
        """
        settings = self.settings
        on_components = settings.targets == "components"
        is_targeted = target.is_component if on_components else self._is_program(target)
        if settings.seed is None or not is_targeted:
            return None
        key = (target.client, target.kind, target.verb)
        if key not in self._streams:
            if len(self._streams) >= _MAX_STREAMS:
                self._streams.clear()
                self._expiries.clear()
            self._streams[key] = Random("/".join((settings.seed, *key)))
        stream = self._streams[key]
        draw = stream.random() / (_COMPONENT_FACTOR if on_components else 1)
        seconds = stream.random() * _MAX_DELAY_SECONDS
        for fault in possible:
            if fault not in self._rates:
                continue
            chosen_rate = self._rates[fault]
            draw -= _CHANCES[fault] if chosen_rate is None else chosen_rate
            if draw < 0:
                is_limited = fault == "expire" and chosen_rate is None and not on_components
                return None if is_limited and not self._admit_expiry(target) else Choice(fault, seconds, None)
        return None

    def _admit_expiry(self, target: Target) -> bool:
        """Count an expiry of this client's watch, unless it would make the series too long. Return whether it did."""
        key = (target.client, target.kind)
        now = current_world().monotonic()
        length, last = self._expiries.get(key, (0, now))
        if now - last > _SERIES_GAP_SECONDS:
            length = 0
        if length >= _EXPIRIES_IN_A_SERIES:
            return False
        self._expiries[key] = (length + 1, now)
        return True
