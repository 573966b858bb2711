"""The result of a diagnosis, with its text and JSON forms. Every string in it may come from an untrusted object."""

import re
import shlex
import textwrap
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal, override

from minik8s.apimachinery import resources
from minik8s.apimachinery.meta import Object

#: Control characters and bidirectional overrides, which could rewrite what a terminal shows.
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")
#: Up to this many nodes get a line each; more are grouped by verdict, with up to this many names in the text.
_NODE_LINES = 20
_NODE_NAMES = 30
#: A tab of the dashboard -> the command that shows the same.
_COMMANDS = {"logs": "logs", "yaml": "edit", "events": "describe"}
_AFFECTED_NAMES = 8


@dataclass(frozen=True)
class ComponentState:
    """What is known of a component from outside the API.

    ``state`` is ``running``, ``paused``, ``down``, ``partitioned``, ``not ready``, ``full``, ``locked`` or, for the
    firewall, ``blocked``. ``report`` says why, such as by the last line of its log. ``remedy`` is the command that
    starts it, or what lifts a lockout.
    ``ignores_policies`` is true for a proxy that is known not to enforce NetworkPolicies.
    """

    state: str
    report: str = ""
    remedy: str = ""
    ignores_policies: bool = False


@dataclass(frozen=True, kw_only=True)
class FirewallState(ComponentState):
    """The firewall of a local cluster's machine, while it lets the cluster work.

    ``denial`` tries a TCP port of the machine from a node. If the firewall blocks it, it returns the cause and the
    command that opens the port.
    """

    denial: Callable[[int], tuple[str, str] | None]


#: By the component's name.
type ComponentStates = Mapping[str, ComponentState | str]


@dataclass(frozen=True)
class Ref:
    """Names one object. ``namespace`` is empty for a cluster-scoped kind.

    The kinds ``Component`` (a process of the cluster) and ``URL`` are not in the API, and have no ``api_version``.
    """

    kind: str
    name: str
    namespace: str = ""
    api_version: str = "v1"

    @classmethod
    def from_object(cls, obj: Object) -> Ref:
        """Return the reference to an object, which must have a kind."""
        meta = obj["metadata"]
        return cls(obj["kind"], meta["name"], meta.get("namespace") or "", obj.get("apiVersion", "v1"))

    @override
    def __str__(self) -> str:
        return self.name if self.kind == "URL" else f"{self.kind.lower()}/{self.name}"

    @property
    def arguments(self) -> str:
        """The shell words that select this object in a command, such as ``pod/web -n shop``."""
        group = self.api_version.rpartition("/")[0]
        suffix = f".{group}" if group and not resources.by_kind(self.api_version, self.kind) else ""
        return shlex.quote(f"{self.kind.lower()}{suffix}/{self.name}") + self.namespace_flag

    @property
    def namespace_flag(self) -> str:
        """The flag that selects this object's namespace, with a leading space; empty for the default namespace."""
        return "" if self.namespace in ("", "default") else f" -n {self.namespace}"

    def to_json(self) -> Object:
        """Return the reference as an ObjectReference."""
        return {"apiVersion": self.api_version, "kind": self.kind, "namespace": self.namespace, "name": self.name}


@dataclass(frozen=True)
class NodeVerdict:
    """The scheduler's ``reasons`` for rejecting ``count`` nodes. In a large cluster, ``names`` lists only some of them.

    ``detail`` adds facts about the nodes, such as their taints.
    """

    reasons: tuple[str, ...]
    names: tuple[str, ...]
    count: int
    detail: str = ""


@dataclass(frozen=True)
class Hop:
    """One step on the way of a request, and whether the request passes it.

    ``name`` is ``dns``, ``route``, ``certificate``, ``service``, ``endpoints``, ``egress``, ``ingress`` (the two
    directions of NetworkPolicies), ``socket`` or ``request``.
    """

    name: str
    ref: Ref | None
    state: Literal["ok", "failed", "unchecked"]
    message: str

    def to_json(self) -> Object:
        """Return the hop as JSON data."""
        return {"name": self.name, "object": _json(self.ref), "state": self.state, "message": self.message}


@dataclass(frozen=True)
class AdviceLink:
    """What a piece of advice tells the user to open: a ``tab`` of an object in the dashboard, or the same by command.

    ``container`` and ``previous`` select one log of a pod.
    """

    ref: Ref
    tab: Literal["logs", "yaml", "events"]
    container: str = ""
    previous: bool = False

    @override
    def __str__(self) -> str:
        command = f"mk8s {_COMMANDS[self.tab]} {self.ref.arguments}"
        if self.container:
            command += f" -c {self.container}"
        return f"{command} --previous" if self.previous else command

    def to_json(self) -> Object:
        """Return the link as JSON data."""
        return {"object": self.ref.to_json(), "tab": self.tab, "container": self.container, "previous": self.previous}


@dataclass(frozen=True)
class Finding:
    """One cause or symptom. ``path`` leads from the object that was asked about to the object at fault.

    ``reason`` is a CamelCase word, upstream's where it has one. ``log`` holds the lines of a container's log
    that matter. ``similar`` counts further pods with the same problem. ``field`` is the field to change. For a fault
    on the way of a request, ``hop`` names the :class:`Hop` and ``edge`` the two objects between which it lies.
    ``affects`` lists the objects that fail as a consequence. ``cluster`` is the federation member that has the fault.

    ``rule`` names the rule that found it. ``cause`` is the line of ``details`` that names the cause, if ``message``
    only describes its effect. A symptom follows its cause in a list of findings, and has that cause's object in
    ``caused_by``; without one, its cause is unknown. ``link`` is what the advice's command opens.

    ``evidence`` is ``recorded`` if a component stated it or a check tried it, ``inferred`` if the log names the very
    thing, and else ``possible``. With ``caused_by``, it is the evidence for that link. ``possible_cause`` is a guess at
    what explains this finding.
    """

    path: tuple[Ref, ...]
    reason: str
    message: str
    advice: str = ""
    details: tuple[str, ...] = ()
    log: tuple[str, ...] = ()
    nodes: tuple[NodeVerdict, ...] = ()
    similar: int = 0
    field: str = ""
    hop: str = ""
    edge: tuple[Ref, Ref] | None = None
    affects: tuple[Ref, ...] = ()
    cluster: str = ""
    rule: str = ""
    role: Literal["cause", "symptom"] = "cause"
    cause: str = ""
    caused_by: Ref | None = None
    link: AdviceLink | None = None
    evidence: Literal["recorded", "inferred", "possible"] = "recorded"
    possible_cause: Finding | None = None

    def below(self, obj: Object) -> Finding:
        """Return a copy of this finding with ``obj``, which owns, selects or refers to its first object, at the start
        of its path.
        """
        return replace(self, path=(Ref.from_object(obj), *self.path))

    def to_json(self) -> Object:
        """Return the finding as JSON data. It has the link if that object is in this cluster, on its path or edge."""
        data = _json(self)
        data["causedBy"] = data.pop("caused_by")
        data["possibleCause"] = data.pop("possible_cause") and self.possible_cause and self.possible_cause.to_json()
        if self.cluster or not (self.link and self.link.ref in (*self.path, *(self.edge or ()))):
            data["link"] = None
        return data


@dataclass(frozen=True)
class Diagnosis:
    """The state of ``subject`` in one line, and the causes of whatever is wrong with it.

    ``notes`` are worth knowing but are no fault. ``unread`` lists what could not be read, and so was not checked.
    ``checked`` and ``unchecked`` say what the verdict covers. ``hops`` is the way of a request, if there is one.
    """

    subject: Ref
    summary: str
    findings: tuple[Finding, ...] = ()
    notes: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    checked: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    hops: tuple[Hop, ...] = ()

    @property
    def healthy(self) -> bool:
        """Whether nothing wrong was found in what could be read."""
        return not self.findings

    def to_json(self) -> Object:
        """Return the diagnosis as JSON data, as ``mk8s why -o json`` prints it."""
        return {
            "subject": self.subject.to_json(),
            "healthy": self.healthy,
            "summary": self.summary,
            **_shared_json(self),
            "hops": [hop.to_json() for hop in self.hops],
        }

    def text(self) -> str:
        """Return the diagnosis as ``mk8s why`` prints it, with control characters escaped and no final newline."""
        verdict = " Nothing is wrong in what was checked." if self.unchecked else " Nothing is wrong."
        verdict = " Nothing is wrong in what could be read." if self.unread else verdict
        if self.findings:  # a summary such as "has 2 ready endpoints" must not read as good news
            verdict = f" Found {_problems(self.findings)}."
        lines = [f"{self.subject} {self.summary}.{verdict}"]
        if self.hops:
            lines += ["", *_hop_lines(self.hops)]
        return _text(lines, self)


@dataclass(frozen=True)
class Survey:
    """Everything that is wrong in a namespace, or in all if ``namespace`` is empty. Causes come before consequences.

    The other fields are as in :class:`Diagnosis`.
    """

    namespace: str
    findings: tuple[Finding, ...] = ()
    notes: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    checked: tuple[str, ...] = ()
    unchecked: tuple[str, ...] = ()
    #: How many objects were read.
    object_count: int = 0

    @property
    def healthy(self) -> bool:
        """Whether nothing wrong was found in what could be read."""
        return not self.findings

    def to_json(self) -> Object:
        """Return the survey as JSON data, as the bare ``mk8s why -o json`` prints it."""
        return {"namespace": self.namespace, "healthy": self.healthy, **_shared_json(self)}

    def text(self) -> str:
        """Return the survey as ``mk8s why`` prints it, with control characters escaped and no final newline."""
        where = f"namespace {self.namespace}" if self.namespace else "the cluster"
        if self.findings:
            headline = f"{_problems(self.findings)} in {where}."
        else:
            headline = f"Nothing is wrong in {'what could be read of ' if self.unread else ''}{where}."
        return _text([headline], self, with_namespaces=not self.namespace)


def _json(value: Any) -> Any:
    if isinstance(value, Ref | AdviceLink):
        return value.to_json()
    if isinstance(value, Finding | NodeVerdict):
        return {name: _json(inner) for name, inner in vars(value).items()}
    return list(map(_json, value)) if isinstance(value, tuple | list) else value


def _shared_json(result: Diagnosis | Survey) -> Object:
    remarks = {name: list(getattr(result, name)) for name in ("notes", "unread", "checked", "unchecked")}
    return {"findings": [finding.to_json() for finding in result.findings], **remarks}


def _problems(findings: Iterable[Finding]) -> str:
    count = sum(finding.caused_by is None for finding in findings)
    return f"{count} problem{'' if count == 1 else 's'}"


def _text(head: list[str], result: Diagnosis | Survey, *, with_namespaces: bool = False) -> str:
    lines = list(head)
    for finding in result.findings:
        lines += _symptom_lines(finding) if finding.caused_by else ["", *_finding_lines(finding, with_namespaces)]
    remarks = [f"Note: {note}" for note in result.notes]
    if result.healthy:
        remarks += _listed("Checked", result.checked)
    remarks += _listed("Not checked", result.unchecked)
    remarks += [f"Could not read {what}" for what in result.unread]
    lines += ["", *remarks] if remarks else []
    return "\n".join(_CONTROL.sub(lambda match: ascii(match[0])[1:-1], line) for line in lines)


def _listed(title: str, items: tuple[str, ...]) -> list[str]:
    text = f"{title}: {'; '.join(items)}." if items else ""
    return textwrap.wrap(text, 120, subsequent_indent="  ", break_on_hyphens=False, break_long_words=False)


def _hop_lines(hops: Iterable[Hop]) -> Iterator[str]:
    marks = {"ok": "ok", "failed": "FAILS", "unchecked": "?"}
    names = {"egress": "policy out", "ingress": "policy in"}
    for hop in hops:
        yield f"  {marks[hop.state]:5}  {names.get(hop.name, hop.name):11}  {hop.message}"


def _finding_lines(finding: Finding, with_namespace: bool) -> Iterator[str]:
    title = " > ".join(map(str, finding.path))
    if with_namespace and finding.path[0].namespace:
        title = f"{finding.path[0].namespace}: {title}"
    if finding.cluster:
        title += f" in cluster {finding.cluster}"
    yield title + (f" (and {finding.similar} more like it)" if finding.similar else "")
    is_possible = finding.evidence == "possible"
    yield ("  Possibly " if is_possible else "  ") + ": ".join(filter(None, (finding.reason, finding.message)))
    yield from (f"    {line}" for line in (*_node_lines(finding.nodes), *finding.details))
    if finding.log:
        yield "    from its log:"
        yield from (f"    | {line}" for line in finding.log)
    if finding.affects:
        unnamed = len(finding.affects) - _AFFECTED_NAMES
        more = f" and {unnamed} more" if unnamed > 0 else ""
        yield f"  Affects: {', '.join(map(str, finding.affects[:_AFFECTED_NAMES]))}{more}"
    if finding.field:
        yield f"  Field: {finding.field}"
    if finding.role == "symptom":
        yield "  This is a symptom. Its cause was not found in what was checked."
    if finding.advice:
        yield f"  {'If so' if is_possible else 'What to do'}: {finding.advice}"
    if guess := finding.possible_cause:
        where = "" if guess.path[-1] == finding.path[-1] else f"{guess.path[-1]}: "
        yield f"  Possible cause, not confirmed: {where}{guess.message}"
        yield from (f"    {line}" for line in guess.details)
        yield from (f"    {name}: {text}" for name, text in (("Field", guess.field), ("If so", guess.advice)) if text)


def _symptom_lines(symptom: Finding) -> list[str]:
    title = str(symptom.path[-1]) + (f" (and {symptom.similar} more like it)" if symptom.similar else "")
    verb = "May lead to" if symptom.evidence == "possible" else "Leads to"
    return [f"  {verb} {title}: {symptom.reason}: {symptom.message}", *(f"    | {line}" for line in symptom.log[-1:])]


def _node_lines(verdicts: tuple[NodeVerdict, ...]) -> Iterator[str]:
    texts = {v: ", ".join(v.reasons) + (f" ({v.detail})" if v.detail else "") for v in verdicts}
    rows = sorted((name, texts[verdict]) for verdict in verdicts for name in verdict.names)
    if len(rows) == sum(verdict.count for verdict in verdicts) <= _NODE_LINES:
        width = max((len(name) for name, _ in rows), default=0)
        yield from (f"{name:{width}}  {text}" for name, text in rows)
        return
    for verdict in verdicts:
        yield f"{verdict.count} node{'' if verdict.count == 1 else 's'}: {texts[verdict]}"
        shown = sorted(verdict.names, key=lambda name: (len(name), name))[:_NODE_NAMES]  # node-2 before node-10
        unnamed = verdict.count - len(shown)
        names = ", ".join(shown) + (f" and {unnamed} more" if unnamed else "")
        yield from (f"  {line}" for line in textwrap.wrap(names, 100, break_on_hyphens=False, break_long_words=False))
