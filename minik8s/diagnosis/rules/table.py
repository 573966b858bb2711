"""What a rule is, and the table of all rules. docs/contributing/changing-kubernetes.md has an example.

A rule is a pure generator over one vertex, whose class the annotation of its parameter names. It yields the values
that are its evidence. The first decorator gives its role and reason, and the others its wording: templates (see
:mod:`..wording`) over those values, the vertex ``it``, and the object at fault ``obj``.
"""

import enum
import functools
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any

from minik8s.diagnosis import wording
from minik8s.diagnosis.facts.graph import Vertex
from minik8s.diagnosis.model import Finding, Ref
from minik8s.diagnosis.rules.evidence import INFERRED, POSSIBLE, RECORDED, Basis, Evidence, Seen, Weight

#: Advice that several families share.
CONTROLLERS = "If this lasts, check that the controller manager runs and is not paused: mk8s status"
FOREGROUND = "Run a command that stays in the foreground, or use a Job for work that ends."
#: Begins the advice where the evidence implies no remedy.
UNKNOWN = "The cause is unknown. "
#: Takes the result of :func:`kubelet_log`.
KUBELET_LOG = "Read the kubelet's log{kubelet_log}"


def kubelet_log(it: Vertex) -> str:
    """Say where and how to read the log of the kubelet of a node, or of a pod's node."""
    node = it.name if it.ref.kind == "Node" else it.obj["spec"].get("nodeName", "")
    is_elsewhere = len(it.facts.states) > len(it.facts.stopped) and f"kubelet-{node}" not in it.facts.states
    return f"{f' on the machine that runs {node}' if is_elsewhere else ''}: mk8s logs kubelet-{node}"


class Role(enum.Enum):
    """What a rule's evidence is."""

    CAUSE = "cause"
    SYMPTOM = "symptom"
    NOTE = "note"


@dataclass(eq=False)
class Rule:
    """A function with its role and its wording."""

    function: Callable[[Any], Seen]
    role: Role = Role.NOTE
    reason: str = ""
    basis: Basis = RECORDED
    #: Its advice weakens security or deletes something, and is left out of a guess.
    is_risky: bool = False
    #: The step of a request at which it finds a fault.
    hop: str = ""
    #: A cause that gives way to a deeper one, and is then listed as a symptom of that.
    is_proximate: bool = False
    #: It says why the effect at its own vertex happens, and the two are shown as one finding.
    refines: bool = False
    #: It only repeats what other findings say, and is left out beside them.
    is_echo: bool = False
    messages: list[str] = field(default_factory=list)
    details: list[str] = field(default_factory=list)
    advice: list[str] = field(default_factory=list)

    @property
    def name(self) -> str:
        """The function's name."""
        return self.function.__name__

    @property
    def subject(self) -> Any:
        """The class, or union of classes, of the vertices that it looks at."""
        return self.function.__annotations__["it"]

    @property
    def is_effect(self) -> bool:
        """Whether something else may explain what it finds."""
        return self.role is Role.SYMPTOM or (self.is_proximate and not self.refines)


RULES: dict[str, Rule] = {}
type _Decorator = Callable[[Rule | Callable[[Any], Seen]], Rule]


def _decorator(**changes: Any) -> _Decorator:
    def decorate(target: Rule | Callable[[Any], Seen]) -> Rule:
        rule = target if isinstance(target, Rule) else Rule(target)
        for name, value in changes.items():
            setattr(rule, name, [*value, *getattr(rule, name)] if isinstance(value, tuple) else value)
        if RULES.setdefault(rule.name, rule) is not rule:
            raise ValueError(f"there are two rules named {rule.name}")
        return rule

    return decorate


def cause(reason: str, *, hop: str = "", proximate: bool = False) -> _Decorator:
    """Declare a cause that a component has recorded, or that the rule checks."""
    return _decorator(role=Role.CAUSE, reason=reason, hop=hop, is_proximate=proximate)


def refinement(basis: Basis, reason: str = "Misconfigured", *, proximate: bool = False) -> _Decorator:
    """Declare the cause of an effect at the same vertex. ``reason`` is used if there is no such effect."""
    return _decorator(role=Role.CAUSE, reason=reason, basis=basis, is_proximate=proximate, refines=True)


def symptom(reason: str, *, hop: str = "", echo: bool = False) -> _Decorator:
    """Declare a symptom. Its advice may only say where to look next."""
    return _decorator(role=Role.SYMPTOM, reason=reason, hop=hop, is_echo=echo)


def note(*messages: str, echo: bool = False) -> _Decorator:
    """Declare what is worth knowing and is no fault."""
    return _decorator(messages=messages, is_echo=echo)


def says(*messages: str) -> _Decorator:
    """Add templates for the message. The first that applies is used."""
    return _decorator(messages=messages)


def shows(*details: str) -> _Decorator:
    """Add templates for details. All that apply are used."""
    return _decorator(details=details)


def advises(*advice: str) -> _Decorator:
    """Add templates for the advice. The first that applies is used."""
    return _decorator(advice=advice)


#: Marks a rule whose advice weakens security or deletes something.
risky = _decorator(is_risky=True)
#: The details for the values of :meth:`Facts.near_miss`, about the reference ``missing``.
shows_near_miss = shows(
    "closest: {closest}",
    "there is a {missing} in namespace {homes}, but it is looked up in {missing:namespace}",
    "there are: {others}",
)


@dataclass(frozen=True, eq=False)
class Observation:
    """A rule's evidence at a vertex, in words. ``named`` has every object that the evidence involves."""

    rule: Rule
    vertex: Vertex
    weight: Weight
    finding: Finding
    named: frozenset[Ref]
    values: dict[str, Any]

    def follows(self, other: Observation) -> bool:
        """Return whether it is known to have begun after the other had ended, and so cannot be its cause."""
        return bool(other.values.get("until") and self.values.get("since", "") > other.values["until"])


@functools.cache
def _rules_for(kind: Any) -> list[Rule]:
    return [rule for rule in RULES.values() if issubclass(kind, rule.subject)]


def observe(vertex: Vertex, names: Collection[str] = ()) -> list[Observation]:
    """Apply all rules, or those with these names, to a vertex. Of equally good refinements, the first counts."""
    kind: Any = type(vertex)
    rules = [rule for rule in _rules_for(kind) if not names or rule.name in names]
    kept: dict[object, Observation] = {}
    for rule in rules:
        for evidence in rule.function(vertex):
            observation = _worded(rule, vertex, evidence)
            is_possible = observation.finding.evidence == POSSIBLE
            kept.setdefault(
                (rule.is_proximate, evidence.weight, is_possible) if rule.refines else len(kept), observation
            )
    return list(kept.values())


def _worded(rule: Rule, vertex: Vertex, evidence: Evidence) -> Observation:
    """Fill in a rule's templates with its evidence."""
    about = wording.ref_of(evidence.values.get("obj")) or vertex.ref
    values = {**evidence.values, "it": vertex, "obj": about}
    source, target = values.get("edge", (None, None))
    log = tuple(filter(None, values.get("log", ())))
    basis = values.get("basis", rule.basis)
    finding = Finding(
        path=(about,),
        reason=wording.first([rule.reason], values),
        message=" ".join(wording.first(rule.messages, values).split()),
        advice=wording.first(rule.advice, values),
        link=wording.link(rule.advice, values),
        details=tuple(line for template in rule.details for line in wording.fill(template, values)),
        log=log,
        nodes=values.get("nodes", ()),
        field=vertex.field_path(values["field"]) if values.get("field") else "",
        hop=values.get("hop", rule.hop),
        edge=(source, target) if source and target else None,
        cluster=vertex.facts.cluster,
        rule=rule.name,
        role="symptom" if rule.role is Role.SYMPTOM else "cause",
        evidence=POSSIBLE if basis == INFERRED and any(map(vertex.is_incidental, log)) else basis,
    )
    named = [about, vertex.ref, source]
    for value in evidence.values.values():
        named += map(wording.ref_of, value if type(value) is list else [value])
    return Observation(rule, vertex, evidence.weight, finding, frozenset(filter(None, named)), evidence.values)
