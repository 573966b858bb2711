"""The facts about one container: its state, its probes, its log and what it calls."""

import enum
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import override

from minik8s.api import endedby
from minik8s.api.endedby import EndedBy
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts import access, calls, logs, names, network, podspec
from minik8s.diagnosis.facts.configuration import Configuration
from minik8s.diagnosis.facts.graph import FAN_OUT, Edge, Relation, Vertex
from minik8s.diagnosis.facts.names import Address
from minik8s.diagnosis.facts.probes import Probe
from minik8s.diagnosis.facts.store import Facts
from minik8s.diagnosis.reader import event_time
from minik8s.diagnosis.records import Record, parse
from minik8s.diagnosis.sockets import Sockets
from minik8s.util.backoff import Backoff

#: The kubelet resets a container's back-off after it has run this long.
_STABLE_SECONDS = 600.0
#: The kubelet's delay before a restart, and an allowance for the start itself.
_RESTART_BACKOFF = Backoff(10.0, 300.0)
_START_SECONDS = 20.0
#: A restarted container counts as recovered once it has outlived its previous run by this long.
_RECOVERED_SECONDS = 10.0
#: How much of the log is read, of a failing container and of a ready one.
_FAILING_LINES = 5000
_READY_LINES = 1000
#: A failing container's error from further back does not count, unless it stands out.
_FINAL_RECORDS = 15
_MOST_LOGGED = 3
_STARTING = (None, "ContainerCreating", "PodInitializing", "CrashLoopBackOff")
_SIGNALLED = (137, 143)
_FIRST_SIGNAL_CODE = 128
_PROBES = {EndedBy.LIVENESS_PROBE: "liveness", EndedBy.STARTUP_PROBE: "startup"}
#: The usual ports of SQL Server, MySQL, NATS, PostgreSQL, RabbitMQ, Redis and MongoDB.
_DATABASE_PORTS = (1433, 3306, 4222, 5432, 5672, 6379, 27017)


class State(enum.Enum):
    """What is wrong with a container."""

    FINE = enum.auto()
    #: The kubelet cannot pull, configure or start it.
    BLOCKED = enum.auto()
    CRASHING = enum.auto()
    #: It runs, but its last end is likely to recur.
    RESTARTED = enum.auto()
    #: It runs, and a probe keeps it from being ready.
    UNREADY = enum.auto()
    #: An init container that has not finished.
    INITIALIZING = enum.auto()


def _names_host(text: str, host: str) -> bool:
    return bool(re.search(rf"(?<![\w.-]){re.escape(host)}(?![\w-])", text))


class Container(Vertex):
    """A container of the pod ``obj``. Its ``name``, ``spec`` and ``status`` are the container's own."""

    checked = "the state, probes, configuration and last log lines of containers"

    def __init__(self, facts: Facts, obj: Object, name: str) -> None:
        super().__init__(facts, obj)
        self.name = name
        self.spec = next((container for container in podspec.specs(obj) if container["name"] == name), {"name": name})
        self.status = next((container for container in podspec.statuses(obj) if container["name"] == name), {})
        self.command = names.command(self.spec)
        self.restarts: int = self.status.get("restartCount", 0)
        self.ended = podspec.last_exit(self.status)
        self.lasted = podspec.seconds(self.ended.get("startedAt"), self.ended.get("finishedAt"))
        states = self.status.get("state") or {}
        self.waiting: Object = states.get("waiting") or {}
        self.is_running = "running" in states
        self.started: str = (states.get("running") or {}).get("startedAt", "")
        self.config = Configuration(facts, obj, self.spec, self.started)
        self.mounts = self.config.mounts
        self.is_init = self.status in ((obj.get("status") or {}).get("initContainerStatuses") or ())
        self.is_oom_killed = self.ended.get("reason") == "OOMKilled"
        #: None if the kubelet has no record, as upstream's never has. Only then do the rules infer who ended it.
        self.ended_by = endedby.recorded(obj, name, self.ended.get("containerID", ""))

    @override
    def field_path(self, name: str) -> str:
        """Return the path of one of its fields in the pod, or in the template that the pod is made from."""
        kind = "initContainers" if self.is_init else "containers"
        listed = [each["name"] for each in self.obj["spec"].get(kind) or ()]
        template = "spec.template." if meta.controller_of(self.obj) else ""
        return f"{template}spec.{kind}[{listed.index(self.name)}].{name}" if self.name in listed else ""

    # -- state --------------------------------------------------------------------------------------------------------

    @cached_property
    def state(self) -> State:
        """What is wrong with it, if anything."""
        if self.waiting.get("reason") not in _STARTING:
            return State.BLOCKED
        if self._is_crashing():
            return State.CRASHING
        if self.is_running and not self.status.get("ready") and not meta.condition_is_true(self.obj, "Ready"):
            if f"{self._gating_probe}Probe" in self.spec:
                return State.UNREADY
            if self.is_init:
                return State.INITIALIZING
        return State.RESTARTED if self.is_running and self.may_crash_again() else State.FINE

    @property
    def has_exited(self) -> bool:
        """Whether its problem is that its last run ended."""
        return self.state in (State.CRASHING, State.RESTARTED)

    @property
    def was_lost(self) -> bool:
        """Whether its last run vanished from the runtime, as at a power loss."""
        return self.ended.get("reason") == "ContainerStatusUnknown"

    @property
    def was_interrupted(self) -> bool:
        """Whether its last run ended through no fault of the container: with its node, or for a changed spec."""
        return not self.is_oom_killed and (self.was_lost or self.ended_by in (EndedBy.NODE, EndedBy.KUBELET))

    def _is_crashing(self) -> bool:
        if not self.ended or self._was_stopped_as_sidecar():
            return False
        is_stuck = self.waiting.get("reason") == "CrashLoopBackOff" or not podspec.is_active(self.obj)
        if self.was_interrupted and not is_stuck and not self.stays_ended():
            return False
        if not self.is_running:
            is_looping = not self.is_init and self.obj["spec"].get("restartPolicy") == "Always" and self.restarts > 0
            return bool(self.ended.get("exitCode")) or self.waiting.get("reason") == "CrashLoopBackOff" or is_looping
        if self.lasted is None or not self.started:
            return bool(self.ended.get("exitCode")) and not self.status.get("ready")
        # Between two crashes, a container may look well. One that passes a probe is believed sooner.
        has_passed = "readinessProbe" in self.spec and self.status.get("ready")
        margin = _RECOVERED_SECONDS / 3 if has_passed else _RECOVERED_SECONDS
        is_young = self.facts.now - meta.parse_time(self.started) < self.lasted + margin
        is_repeated = (self.restarts > 1 and self._started_after_back_off()) or not self.status.get("ready")
        return is_young and is_repeated and self.lasted < _STABLE_SECONDS

    def _started_after_back_off(self) -> bool:
        """Return whether this run followed the last one as in a crash loop. After a restore, the gap is longer."""
        gap = podspec.seconds(self.ended.get("finishedAt"), self.started) or 0.0
        return gap <= _RESTART_BACKOFF.delay(self.restarts - 1) + _START_SECONDS

    def _was_stopped_as_sidecar(self) -> bool:
        """Return whether it is a sidecar that ran until the main containers had ended for good."""
        is_sidecar = self.is_init and self.spec.get("restartPolicy") == "Always"
        if not is_sidecar or self.is_oom_killed or self.obj["spec"].get("restartPolicy", "Always") == "Always":
            return False
        states = [main.get("state") or {} for main in self.obj["status"].get("containerStatuses") or ()]
        ends = [(state.get("terminated") or {}).get("finishedAt") or "" for state in states]
        return bool(ends) and all(ends) and (self.ended.get("finishedAt") or "") >= max(ends)

    def stays_ended(self) -> bool:
        """Return whether it has ended in a pod that restarts nothing."""
        return not (self.is_running or self.waiting) and self.obj["spec"].get("restartPolicy") == "Never"

    def may_crash_again(self) -> bool:
        """Return whether it was lately killed for memory, or failed after a run that this one has not outlasted."""
        if self.lasted is None or self.was_interrupted:
            return False
        since = self.facts.now - meta.parse_time(self.ended["finishedAt"])
        is_due = self.lasted > _RECOVERED_SECONDS and since < self.lasted + _RECOVERED_SECONDS
        if since >= _STABLE_SECONDS or not (is_due or self.is_oom_killed):
            return False
        is_killed = bool((self.ended_by or self.event_message("probe, will be restarted")) and self.killing_probe)
        return self.is_oom_killed or is_killed or 0 < self.ended.get("exitCode", 0) < _FIRST_SIGNAL_CODE

    @cached_property
    def events(self) -> list[Object]:
        """The pod's events that are about this container, or about none."""
        suffix = f"{{{self.name}}}"
        events = self.facts.events(self.obj)
        return [event for event in events if event["involvedObject"].get("fieldPath", suffix).endswith(suffix)]

    def event_message(self, pattern: str) -> str:
        """Return the last message among its events that has a pattern, in any case."""
        messages = (" ".join(event.get("message", "").split()) for event in reversed(self.events))
        return next((each for each in messages if re.search(pattern, each, re.IGNORECASE)), "")

    # -- probes -------------------------------------------------------------------------------------------------------

    @property
    def _gating_probe(self) -> str:
        return "startup" if self.spec.get("startupProbe") and not self.status.get("started") else "readiness"

    @cached_property
    def killing_probe(self) -> str:
        """``liveness`` or ``startup`` if that probe ended its last run, else an empty string."""
        if self.is_oom_killed or self.was_lost:
            return ""
        if self.ended_by:
            return _PROBES.get(self.ended_by, "")
        is_signalled = self.ended.get("exitCode") in _SIGNALLED
        fitting = [probe for probe in ("startup", "liveness") if self._lasted_as_allowed(probe)]
        for event in reversed(self.events):
            is_during = event_time(event) >= (self.ended.get("startedAt") or "")
            message = event.get("message", "").lower()
            for probe in ("liveness", "startup"):
                # Events are rate-limited, so this run's may be missing. And a pod that is not restarted gets none that
                # names the probe as the reason for killing.
                is_killed = f"failed {probe} probe" in message and (is_during or is_signalled or probe in fitting)
                if is_killed or (f"{probe} probe failed" in message and is_during and is_signalled):
                    return probe
        # After an hour the events are gone too.
        return fitting[0] if fitting and (is_signalled or self.ended.get("exitCode") == 0) else ""

    def _lasted_as_allowed(self, kind: str) -> bool:
        """Return whether its last run was as long as a probe that never succeeds lets it be."""
        probe = self.spec.get(f"{kind}Probe")
        if not probe or self.lasted is None:
            return False
        period = probe.get("periodSeconds", 10)
        failures = probe.get("failureThreshold", 3)
        shortest = probe.get("initialDelaySeconds", 0) + period * (failures - 1)
        grace = self.obj["spec"].get("terminationGracePeriodSeconds", 30)
        longest = shortest + 2 * period + failures * probe.get("timeoutSeconds", 1) + grace
        return bool(max(shortest - 1, 1) <= self.lasted <= longest)

    @cached_property
    def probe(self) -> Probe | None:
        """The probe that killed it or keeps it from being ready."""
        kind = self.killing_probe if self.has_exited else ""
        if self.state is State.UNREADY:
            kind = self._gating_probe
        return Probe(self.spec, kind, self.event_message(f"^{kind} probe (failed|errored)")) if kind else None

    @property
    def sockets(self) -> Sockets | None:
        """The pod's sockets, if this container runs and they are known."""
        sockets = self.facts.sockets(self.obj) if self.is_running else ""
        return None if isinstance(sockets, str) else sockets

    @property
    def counters(self) -> Mapping[str, float]:
        """The kubelet's resource counters for this run."""
        return self.facts.counters(self.obj, self.name) if self.is_running else {}

    # -- log ----------------------------------------------------------------------------------------------------------

    @cached_property
    def records(self) -> Sequence[Record]:
        """The end of the log of the run that matters."""
        if not (self.is_running or self.has_exited):
            return ()
        count = _READY_LINES if self.state is State.FINE else _FAILING_LINES
        return self.facts.log(self.obj, self.name, count, previous=self.has_exited and self.is_running)

    @cached_property
    def log(self) -> list[str]:
        """The lines of :attr:`records`."""
        return [line for record in self.records for line in record.lines]

    def recent(self, records: Sequence[Record]) -> list[Record]:
        """Return those of some records that tell of the present."""
        return [record for record in records if record.time > self.facts.now - logs.RECENT_SECONDS]

    @cached_property
    def refused_logins(self) -> list[Record]:
        """The records in which it, as a running database server, turns clients away. They are not its own errors."""
        refusals = [record for record in self.records if logs.refuses_client(record.text)]
        return refusals if refusals and not self.has_exited and self._is_database() else []

    def _is_database(self) -> bool:
        if any(port["containerPort"] in _DATABASE_PORTS for port in self.spec.get("ports") or ()):
            return True
        # The sockets are the whole pod's, and a sidecar of a database is one of its clients.
        sockets = self.sockets if len(self.obj["spec"]["containers"]) == 1 else None
        return sockets is not None and any(sockets.on_port(port, "TCP") for port in _DATABASE_PORTS)

    @cached_property
    def logged_errors(self) -> list[Record]:
        """The errors in its log that bear on its current state."""
        own = [each for each in self.records if not (self.refused_logins and logs.refuses_client(each.text))]
        if self.state is State.FINE:
            return logs.current_errors(own, self.facts.now)
        excerpt = logs.excerpt(own) if self.has_exited and not self.probe else ()
        earlier = [record for record in own[:-_FINAL_RECORDS] if record.text in excerpt]
        return list(filter(logs.severity, [*earlier, *own[-_FINAL_RECORDS:]]))

    @property
    def _reports(self) -> list[str]:
        if self.state is State.BLOCKED:
            is_from_registry = self.waiting["reason"] in ("ErrImagePull", "ImagePullBackOff")  # no program has run
            return [] if is_from_registry else self.waiting.get("message", "").splitlines()
        if self.probe:
            return [self.probe.failure] if self.probe.handler == "exec" else []
        return self.ended.get("message", "").splitlines() if self.has_exited else []

    @cached_property
    def errors(self) -> list[str]:
        """The last of :attr:`logged_errors`, and the errors that the runtime or a probe reports."""
        logged = self.logged_errors[-_MOST_LOGGED:] if self.state is State.FINE else self.logged_errors
        return [line for each in (*logged, *filter(logs.severity, parse(self._reports))) for line in each.messages]

    @cached_property
    def lines(self) -> list[str]:
        """Its :attr:`errors`, with all that it logged just before it ended, and all that is reported of it."""
        final = self.log[-_FINAL_RECORDS:] if self.has_exited and not self.probe else []
        return [*self.errors, *final, *self._reports]

    def line(self, pattern: str) -> str:
        """Return the last of :attr:`lines` that has a pattern, in any case; or an empty string."""
        return next(filter(re.compile(pattern, re.IGNORECASE).search, reversed(self.lines)), "")

    @override
    def is_incidental(self, line: str) -> bool:
        return logs.is_incidental(line, self.records)

    def line_naming(self, *words: str) -> str:
        """Return the last of :attr:`lines` that has one of some words whole. Very short ones appear by chance."""
        telling = [re.escape(word) for word in words if len(word) >= logs.TELLING_LENGTH]
        return self.line(rf"(?<![\w-])({'|'.join(telling)})(?![\w-])") if telling else ""

    # -- what it calls ------------------------------------------------------------------------------------------------

    @cached_property
    def addresses(self) -> list[Address]:
        """The addresses in its variables, its command and the ConfigMaps that it mounts."""
        plain = {name: each.value for name, each in self.config.variables.items() if each.value and not each.is_secret}
        files = {
            f"key {key} of {self.config.config_map(mount)}": text
            for mount in self.mounts[:FAN_OUT]
            for key, text in self.config.files(mount).items()
            if mount.get("subPath", key) == key
        }
        configured = names.addresses(self.spec, plain, files)
        # Of a Secret's value, only the name of a Service may be shown.
        hidden = [address._replace(port=0) for address in self.secret_addresses]
        return configured + [each for each in hidden if calls.resolve(self.facts, each.host, self.namespace)]

    @property
    def secret_addresses(self) -> list[Address]:
        """The addresses in the variables that come from Secrets."""
        values = {name: each.value for name, each in self.config.variables.items() if each.is_secret}
        return list(names.of_variables(values, self.name))

    def _logged_addresses(self, failures: list[str]) -> list[Address]:
        """Return the addresses in network errors, and the Services that errors name, unless they are configured."""
        if any(
            self.config.variables[each.variable].source in self.config.outdated
            for each in self.addresses
            if each.variable
        ):
            return []  # it still calls what the variable used to hold
        logged = list(dict.fromkeys(logs.addresses(failures)))[:_MOST_LOGGED]
        words = {word for line in failures for word in re.findall(r"[a-z][a-z0-9-]+", line)}
        for service in self.facts.all("Service", self.namespace) if failures and not logged else ():
            if meta.name(service) in words and not network.selects(service, self.obj):
                logged.append(Address(meta.name(service), 0, "its log"))

        def is_new(address: Address) -> bool:
            is_resolved = names.is_ip(address.host) and not address.port and bool(self.addresses)
            # A resolver also reports the name with each entry of its search path.
            namesakes = [each for each in self.addresses if f"{address.host}.".startswith(f"{each.host.rstrip('.')}.")]
            known = (address.port in (0, each.port) for each in namesakes)
            return not is_resolved and not any(known)

        return list(filter(is_new, logged))

    @cached_property
    def calls(self) -> list[Edge]:
        """An edge for each address that it calls. A failure there explains its own unless its log points elsewhere."""
        text = " ".join((*self.errors, *self.failures)).lower()
        logged = self._logged_addresses(self.failures)
        named = [each for each in self.addresses if _names_host(text, each.host)]
        is_anonymous = not named and all(names.is_ip(each.host) for each in logged)
        is_own_error = not self.failures and any(map(logs.is_local_error, self.errors))
        edges = []
        for address in [*self.addresses, *logged]:
            is_blamed = address in named or address in logged
            is_run = address.is_run and not names.is_local(address.host)
            is_certain = is_blamed or is_run or (is_anonymous and self._is_implied(address))
            may_explain = is_blamed or (is_anonymous and not is_own_error)
            call = calls.Call.at(self.facts, self.obj, address, is_certain)
            edges.append(Edge(call, Relation.DEPENDS if may_explain else Relation.BESIDE, is_guess=not is_certain))
        return edges

    @cached_property
    def failures(self) -> list[str]:
        """The lines which suggest that something it calls has failed."""
        waits = [line for line in self.log[-_MOST_LOGGED:] if self.state is not State.FINE and logs.is_waiting(line)]
        return [*filter(logs.is_remote_error, self.errors), *waits]

    def _is_implied(self, address: Address) -> bool:
        """Return whether failures that name no address are likely to be about this one."""
        words = {word for line in self.failures for word in re.findall("[a-z]+", line.lower())}
        if address.variable.lower().partition("_")[0] in words:
            return True
        clear = list(filter(logs.is_network_error, self.failures))
        if len(self.addresses) == 1:  # with 502, a proxy says that its backend has failed
            codes = [self.probe.code] if self.probe else [each.status for each in logs.failing_requests(self.records)]
            return bool(clear) or 502 in codes
        if not clear:
            return False
        is_service = calls.resolve(self.facts, address.host, self.namespace) is not None
        return is_service != any(map(logs.is_unresolved, clear)) and not names.is_local(address.host)

    @cached_property
    def servers(self) -> list[Container]:
        """The containers behind the Services that its trouble may come from, one pod of each."""
        targets = [edge.target for edge in self.calls if edge.relation is Relation.DEPENDS]
        services = [each.service for each in targets if isinstance(each, calls.Call) and each.service]
        return [server for service in services for server in self._behind(service)]

    def is_failing_at(self, server: Container) -> bool:
        """Return whether its errors are about one of its :attr:`servers`: they name it, or it calls nothing else."""
        targets = [edge.target for edge in self.calls if not edge.is_guess or len(self.calls) == 1]
        return any(
            server in self._behind(each.service) for each in targets if isinstance(each, calls.Call) and each.service
        )

    @cached_property
    def slow_server(self) -> Container | None:
        """The container behind a Service that, according to its log, does not answer in time."""
        timeouts = " ".join(filter(logs.is_timeout, self.errors)).lower()
        for address in self.addresses:
            resolved = _names_host(timeouts, address.host) and calls.resolve(self.facts, address.host, self.namespace)
            if resolved and (servers := self._behind(resolved[1])):
                return servers[0]
        return None

    def _behind(self, service: Object) -> list[Container]:
        return self.of_first(self.facts, network.Backends.at(self.facts, service).pods or [])

    @staticmethod
    def of_first(facts: Facts, pods: list[Object]) -> list[Container]:
        """Return the containers of the first of some pods, which stands for the rest."""
        return [Container.at(facts, pod, spec["name"]) for pod in pods[:1] for spec in pod["spec"]["containers"]]

    @override
    def edges(self) -> Iterator[Edge]:
        if not (self.is_running or self.has_exited):
            return
        yield from self.calls
        is_on_host = self.obj["spec"].get("hostNetwork")
        if not self.calls and self.facts.all("NetworkPolicy", self.namespace) and not is_on_host:
            for socket in self.sockets.connecting[:_MOST_LOGGED] if self.sockets else ():
                address = Address(socket.address, socket.port, "a connection that it is waiting for")
                yield Edge(calls.Call.at(self.facts, self.obj, address, True))
        yield from access.refusals(self, self.log, is_refused=bool(self.line(r"\b403\b|forbidden")))
        is_about_files = self.line_naming(*(mount["mountPath"] for mount in self.mounts)) or self.line("no space left")
        yield from (edge._replace(is_guess=not is_about_files) for edge in self.to(self.config.claims))
        if self.state is State.UNREADY:
            siblings = [Container.at(self.facts, self.obj, each["name"]) for each in podspec.statuses(self.obj)]
            yield from (Edge(each, is_guess=True) for each in siblings if each.state in (State.BLOCKED, State.CRASHING))
