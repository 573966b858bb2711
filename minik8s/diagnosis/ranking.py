"""Explores the graph, and ranks what the rules observe in it: causes first, each followed by its symptoms."""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Literal

from minik8s.apimachinery import meta
from minik8s.diagnosis import causation
from minik8s.diagnosis.facts import podspec
from minik8s.diagnosis.facts.calls import Call
from minik8s.diagnosis.facts.containers import Container
from minik8s.diagnosis.facts.graph import Edge, Relation, Vertex
from minik8s.diagnosis.facts.network import Flow
from minik8s.diagnosis.facts.store import settled
from minik8s.diagnosis.model import Finding, Hop, Ref
from minik8s.diagnosis.rules.evidence import INFERRED, POSSIBLE, RECORDED, Basis, Weight
from minik8s.diagnosis.rules.table import Observation, Role, observe

#: How many objects away from the start the graph is explored.
_DEPTH = 12
#: What many other things depend on, from the most basic.
_FOUNDATIONS = ("Component", "Node", "Cluster", "APIService", "CustomResourceDefinition")
#: A pod that is still starting says less than any failure.
_STARTING = ("ContainerCreating", "NotScheduled", "Progressing")
_HOP_ORDER = ("dns", "certificate", "route", "service", "endpoints", "egress", "ingress", "socket", "request")

type _Parents = dict[Vertex, Vertex | None]


class Graph:
    """The vertices that can be reached from some ``roots``, with their edges and what the rules observe there."""

    def __init__(self, roots: Iterable[Vertex]) -> None:
        self.roots = list(roots)
        self.edges: dict[Vertex, list[Edge]] = {}
        self.observed: dict[Vertex, list[Observation]] = {}

    def visit(self, vertex: Vertex) -> None:
        """Apply the rules to a vertex, and find its edges."""
        edges = list(vertex.edges())
        self.observed[vertex] = observe(vertex)
        self.edges[vertex] = edges

    async def explore(self) -> None:
        """Visit all vertices, those at the same distance from the roots concurrently."""
        level = {root: 0 for root in self.roots if root not in self.edges}
        while level:
            await asyncio.gather(*(settled(self.visit, each) for each in level))
            following: dict[Vertex, int] = {}
            for vertex, depth in level.items():
                for target in (edge.target for edge in self.edges[vertex] if edge.target not in self.edges):
                    if depth < _DEPTH or target.ref == vertex.ref:
                        following.setdefault(target, depth + (target.ref != vertex.ref))
                    else:
                        vertex.facts.skip(f"what is more than {_DEPTH} objects away")
            level = following

    def search(self, start: _Parents, follows: Callable[[Vertex, Edge], bool]) -> _Parents:
        """Extend a tree, which maps each vertex to its parent, breadth first along some of the edges."""
        parents = dict(start)
        queue = list(parents)
        for vertex in queue:
            for edge in self.edges[vertex]:
                if edge.target in self.edges and edge.target not in parents and follows(vertex, edge):
                    parents[edge.target] = vertex
                    queue.append(edge.target)
        return parents

    def dependencies(self, vertex: Vertex, *, with_guesses: bool = True) -> _Parents:
        """Return a vertex and all that it depends on, nearest first."""
        return self.search(
            {vertex: None}, lambda _, edge: edge.relation is Relation.DEPENDS and (with_guesses or not edge.is_guess)
        )

    def on_path(self, vertex: Vertex, seen: set[Vertex]) -> Iterator[Vertex]:
        """Yield the vertices that a request passes from this one, depth first."""
        if vertex.is_on_path and vertex in self.edges and vertex not in seen:
            seen.add(vertex)
            yield vertex
            for edge in self.edges[vertex]:
                yield from self.on_path(edge.target, seen) if edge.relation is not Relation.USED_BY else ()


def _owns(vertex: Vertex, edge: Edge) -> bool:
    return edge.target.ref == vertex.ref or meta.is_controlled_by(edge.target.obj, vertex.obj)


def _identity(observation: Observation) -> tuple[object, ...]:
    """Return what two observations have in common if they are of the same fault, reached in different ways."""
    finding = observation.finding
    # One field of a policy or Service may stop several clients.
    fault = finding.field if finding.field and finding.edge else finding.message
    return finding.cluster, finding.path[-1], finding.reason, fault


def _of_weight(weight: Weight, observations: list[Observation]) -> list[Observation]:
    return [observation for observation in observations if observation.weight is weight]


def _is_guess(cause: Observation, effect: Observation, sure: _Parents) -> bool:
    """Return whether a cause may be near an effect by chance. ``sure`` has what the effect is known to depend on."""
    if cause.weight is not Weight.SUSPECT or cause.finding.evidence == POSSIBLE:
        return cause.finding.evidence == POSSIBLE
    is_about_program = isinstance(effect.vertex, Container) or isinstance(cause.vertex, Container)
    return cause.vertex not in sure or (is_about_program and not (cause.finding.hop or "basis" in cause.values))


def _says_little(cause: Observation, sure: _Parents) -> bool:
    """Return whether a cause is not known to matter, or only restates what the kubelet reports."""
    is_restatement = cause.rule.refines and cause.rule.is_proximate and cause.finding.evidence == RECORDED
    return is_restatement or cause.vertex not in sure


class Ranking:
    """The findings and notes of a graph. ``subject`` is the object that was asked about; a survey has none."""

    def __init__(self, graph: Graph, subject: Ref | None) -> None:
        self._graph = graph
        self._subject = subject
        edges = chain.from_iterable(graph.edges.values())
        self._similar = {edge.target.ref: edge.similar for edge in edges if edge.similar}

        # Widen the search step by step, so that each vertex is reached by its most direct relation.
        owned = graph.search(dict.fromkeys(graph.roots), _owns)
        near = graph.search(owned, lambda _, edge: edge.relation in (Relation.DEPENDS, Relation.BESIDE))
        exposed = graph.search(near, lambda _, edge: edge.relation is not Relation.USED_BY)
        self._parents = graph.search(exposed, lambda *_: True)
        self._own = {vertex.ref for vertex in owned} if subject else set()
        guessed = (edge.target for edge in chain.from_iterable(graph.edges.values()) if edge.is_guess)
        unused = {vertex for vertex in guessed if isinstance(vertex, Call)}
        #: In an object's diagnosis, a fault behind an address that no program is known to call needs a symptom.
        self._relevant = graph.search(owned, lambda vertex, _: not subject or vertex not in unused)

        def matters(observation: Observation) -> bool:
            vertex = observation.vertex
            is_about_traffic = bool(observation.finding.hop) or vertex.ref.kind == "Service"
            return vertex in near or subject in observation.named or (vertex in exposed and is_about_traffic)

        self._observed = {vertex: list(filter(matters, graph.observed[vertex])) for vertex in self._parents}
        self._all = list(chain.from_iterable(self._observed.values()))
        self._same: dict[object, list[Observation]] = {}
        for observation in self._all:
            self._same.setdefault(_identity(observation), []).append(observation)

        #: What each effect is explained by.
        self._because: dict[Observation, Observation] = {}
        #: What may explain a symptom, and the effects whose link to a real fault is only a guess.
        self._guesses: dict[Observation, Observation] = {}
        self._unsure: set[Observation] = set()
        self._explain_effects()
        #: Each reported root with its effects, by its identity.
        self._groups = self._group_by_root()

    def _explain_effects(self) -> None:
        """Link each effect to its best explanation that does not lead back to it. A guess is never that."""
        effects = [observation for observation in self._all if observation.rule.is_effect]
        # Echoes go first, so that none is left as the root of pods that wait for each other.
        for effect in sorted(effects, key=lambda effect: not effect.rule.is_echo):
            acyclic = [candidate for candidate in self._candidates(effect) if self._root(candidate) is not effect]
            sure = self._graph.dependencies(effect.vertex, with_guesses=False) if acyclic else {}
            guesses = [each for each in acyclic if _is_guess(each, effect, sure)]
            known = sorted((each for each in acyclic if each not in guesses), key=partial(_says_little, sure=sure))
            if known:
                self._because[effect] = known[0]
                self._unsure |= set() if known[0].vertex in sure else {effect}
                # Beside a cause that only restates the error, a more specific guess still helps.
                guesses = [each for each in guesses if acyclic.index(each) < acyclic.index(known[0])]
            is_open = not known or (known[0].rule.refines and known[0].rule.is_proximate)
            if guesses and is_open and effect.rule.role is Role.SYMPTOM:
                self._guesses[effect] = guesses[0]

    def _group_by_root(self) -> dict[object, list[Observation]]:
        """Group the effects under their roots. Of equal roots, one that explains something and is nearest stays."""
        reported = [seen for seen in self._all if self._is_felt(seen) or self._is_confirmed(seen)]
        explaining = set(self._because.values())
        guessed = {_identity(self._guesses[each]) for each in reported if each in self._guesses}
        roots = dict.fromkeys(map(self._root, reported))
        roots = {root: None for root in roots if root in explaining or _identity(root) not in guessed}
        groups: dict[object, list[Observation]] = {}
        for root in sorted(roots, key=lambda root: (root not in explaining, len(self._path(root)))):
            groups.setdefault(_identity(root), [root])
        for effect in self._because:
            groups.get(_identity(self._root(effect)), []).append(effect)
        return groups

    def _is_felt(self, observation: Observation) -> bool:
        """Return whether an observation is reported even if no symptom depends on it."""
        rule = observation.rule
        vertex = observation.vertex
        if vertex not in self._relevant and self._subject not in observation.named:
            return False
        # A chart's containers have addresses, mounts and optional keys for parts that are switched off.
        caller = vertex.client.pod if isinstance(vertex, Flow) else None
        is_setting = isinstance(vertex, Container | Call) or (caller and podspec.is_shipped(caller))
        if observation.weight is Weight.SUSPECT and vertex.is_shipped and is_setting:
            return False
        if rule.role is Role.NOTE or (rule.refines and rule.is_proximate):
            return False
        if rule.refines and observation.weight is Weight.FIRM:
            return observation.finding.evidence != POSSIBLE
        return observation.weight is Weight.FIRM or (
            observation.weight is Weight.SUSPECT and not self._own.isdisjoint(observation.named)
        )

    def _is_confirmed(self, effect: Observation) -> bool:
        """Return whether an error in a log, which alone is only noted, meets a suspect on the way of a request."""
        return effect.rule.role is Role.SYMPTOM and bool(effect.finding.log and self._root(effect).finding.hop)

    def _root(self, observation: Observation) -> Observation:
        while observation in self._because:
            observation = self._because[observation]
        return observation

    def _candidates(self, effect: Observation) -> list[Observation]:
        """Return what may explain an effect, the most convincing first, and of those the nearest."""
        vertices = self._graph.search(
            {effect.vertex: None},
            lambda _, edge: edge.relation is Relation.DEPENDS and causation.may_pass(edge.target, effect),
        )
        faults = [o for vertex in vertices for o in self._observed[vertex] if causation.can_cause(o, effect)]
        own = [o for o in faults if o.vertex is effect.vertex and o.rule.role is Role.CAUSE and not o.rule.is_effect]
        deeper = [o for o in faults if o.vertex is not effect.vertex and not o.follows(effect)]
        causes = [o for o in (*own, *deeper) if o.rule.role is Role.CAUSE and not o.rule.is_proximate]
        effects = sorted((o for o in deeper if o.rule.is_effect), key=lambda o: o.finding.reason in _STARTING)
        proximate = [o for o in own if o.rule.is_proximate and effect.rule.role is Role.SYMPTOM]
        return _of_weight(Weight.FIRM, causes + effects) + _of_weight(Weight.SUSPECT, causes) + proximate

    def _path(self, observation: Observation) -> list[Ref]:
        """Return the objects from a root of the graph to an observation's object."""
        refs = [observation.finding.path[-1]]
        vertex: Vertex | None = observation.vertex
        while vertex:
            refs.append(vertex.ref)
            vertex = self._parents[vertex]
        return list(dict.fromkeys(reversed(refs)))

    def _placed(self, observation: Observation) -> Finding:
        """Return an observation's finding with its path. What lies beyond the object at fault is affected by it."""
        path = self._path(observation)
        end = path.index(observation.finding.path[-1]) + 1
        similar = self._similar.get(path[end - 1], 0) if end > 1 else 0
        finding = replace(observation.finding, path=tuple(path[:end]), affects=tuple(path[end:]), similar=similar)
        if guess := self._guesses.get(observation):
            return replace(finding, possible_cause=_as_guess(guess))
        if finding.evidence == POSSIBLE:  # by itself, a suspect is a checked fact, and only its effect is unknown
            is_fact = observation.weight is Weight.SUSPECT
            return (
                replace(finding, evidence=RECORDED) if is_fact else replace(_as_guess(observation), path=finding.path)
            )
        return finding

    def _order(self, group: list[Observation], needed: _Parents) -> tuple[object, ...]:
        """Return the sort key of a group. ``needed`` has what the graph's roots depend on."""
        root = group[0]
        kind = root.finding.path[-1].kind
        dependencies = self._graph.dependencies(root.vertex)
        return (
            kind != "Component",
            root.vertex not in needed,
            root.finding.evidence == POSSIBLE,
            root.rule.role is Role.SYMPTOM,
            root.finding.reason in _STARTING,
            not (root.rule.is_effect or any(map(self._is_felt, group[1:]))),
            root.weight.value,
            _FOUNDATIONS.index(kind) if kind in _FOUNDATIONS else len(_FOUNDATIONS),
            sum(other[0].vertex in dependencies for other in self._groups.values()),
        )

    def findings(self) -> tuple[Finding, ...]:
        """Return each cause followed by its symptoms. Known causes come first, and of those the deepest."""
        needed = self._graph.search(dict.fromkeys(self._graph.roots), lambda _, edge: edge.relation is Relation.DEPENDS)
        reach = {
            top.ref: self._graph.dependencies(top) for top in self._graph.roots if self._groups and not self._subject
        }
        ended = [observation for observation in self._all if observation.values.get("until")]
        findings = []
        for root, *effects in sorted(self._groups.values(), key=lambda group: self._order(group, needed)):
            finding = self._placed(root)
            if refined := next((each for each in effects if root.rule.refines and each.vertex is root.vertex), None):
                finding = _merged(self._placed(refined), finding)
            vertices = [each.vertex for each in self._same[_identity(root)]]
            omitted = {*finding.path, *(ref for each in ended if root.follows(each) for ref in self._path(each))}
            tops = [ref for ref, below in reach.items() if ref not in omitted and any(v in below for v in vertices)]
            if self._subject and self._subject.kind == "Pod":  # an echo is not listed, but its Service suffers
                tops += [each.vertex.ref for each in effects if each.rule.is_echo and each.vertex.ref not in omitted]
            findings.append(replace(finding, affects=tuple(dict.fromkeys((*finding.affects, *tops)))))
            listed = {_identity(each): each for each in effects if each is not refined and not each.rule.is_echo}
            for effect in sorted(listed.values(), key=self._distance):
                evidence = self._link_evidence(effect)
                advice = f"Start with its {'possible ' if evidence == POSSIBLE else ''}cause, in {finding.path[-1]}."
                advised = replace(self._placed(effect), advice=advice, link=None, field="", evidence=evidence)
                findings.append(replace(advised, role="symptom", caused_by=finding.path[-1]))
        return tuple(findings)

    def _link_evidence(self, effect: Observation) -> Basis:
        """Return how it is known that an effect follows from its root: by the weakest link between them."""
        if effect not in self._because:
            return RECORDED
        if effect in self._unsure or (rest := self._link_evidence(self._because[effect])) == POSSIBLE:
            return POSSIBLE
        return INFERRED if effect.finding.log else rest

    def _distance(self, effect: Observation) -> int:
        return len(self._graph.dependencies(effect.vertex))

    def notes(self, *, with_namespaces: bool = False) -> list[str]:
        """Return the notes, and before them the suspects that explain nothing."""
        reported = list(chain.from_iterable(self._groups.values()))
        identities = {_identity(each) for seen in reported for each in (seen, self._guesses.get(seen, seen))}
        troubled = {observation.vertex.ref for observation in reported}
        start = dict.fromkeys(observation.vertex for observation in reported)
        involved = {each.ref for each in self._graph.search(start, lambda _, edge: edge.relation is Relation.DEPENDS)}
        notes = []
        for observation in sorted(self._all, key=lambda o: o.rule.role is Role.NOTE):
            rule = observation.rule
            finding = observation.finding
            is_reported = _identity(observation) in identities or observation in self._because
            is_repeat = observation.vertex.ref in troubled and _is_repeated(observation, reported)
            is_echo = rule.is_echo and (rule.role is not Role.NOTE or is_repeat)
            is_idle = observation.vertex.ref not in involved and self._is_idle(observation)
            if not (is_reported or is_echo or is_idle or (rule.refines and rule.is_proximate)):
                ref = finding.path[-1]
                cluster = finding.cluster and f"cluster {finding.cluster}"
                where = [cluster, ref.namespace if with_namespaces else "", "" if ref == self._subject else str(ref)]
                is_possible = finding.evidence == POSSIBLE and observation.weight is Weight.FIRM
                message = f"possibly, {finding.message}" if is_possible else finding.message
                notes.append(": ".join(filter(None, [*where, message])))
        return list(dict.fromkeys(notes))

    def _is_idle(self, observation: Observation) -> bool:
        """Return whether an observation is common in applications that work, and so is left out where nothing fails."""
        if observation.weight is Weight.HINT:
            is_about_program = isinstance(observation.vertex, Container | Call) and observation.rule.role is Role.CAUSE
            return is_about_program or not self._subject
        return observation.weight is Weight.SUSPECT and observation.vertex.is_shipped and not self._groups

    def hops(self, vertex: Vertex) -> list[Hop]:
        """Return the hops at a vertex, of which those with a finding have failed."""
        hops = list(vertex.hops())
        for observation in self._observed[vertex]:
            name = observation.finding.hop
            # A socket's own hop says what is known of it.
            is_shown = any(
                hop.name == name and (name == "socket" or hop.state == "failed") and hop.message for hop in hops
            )
            if name and _identity(observation) in self._groups and not is_shown:
                hops = [hop for hop in hops if hop.name != name]
                ref = observation.finding.path[-1]
                is_guess = observation.finding.evidence == POSSIBLE
                state: Literal["unchecked", "failed"] = "unchecked" if is_guess else "failed"
                hops.append(Hop(name, ref, state, f"{ref}: {observation.finding.message}"))
        return sorted((hop for hop in hops if hop.message), key=lambda hop: _HOP_ORDER.index(hop.name))


def _is_repeated(note: Observation, reported: list[Observation]) -> bool:
    """Return whether a note about an object with a finding quotes what that finding covers."""
    quotes = (each.values.get("message") for each in reported)
    return bool(note.values.get("is_covered")) or note.values.get("message") in quotes


def _as_guess(observation: Observation) -> Finding:
    """Return the finding of an observation as a possible cause, without advice that could do harm."""
    guess = replace(observation.finding, evidence=POSSIBLE)
    return replace(guess, advice="", link=None) if observation.rule.is_risky else guess


def _merged(effect: Finding, cause: Finding) -> Finding:
    """Return one finding for an effect and the cause in the same place. It keeps upstream's reason for the effect."""
    details = (cause.message, *cause.details, *effect.details)
    log = (*(line for line in cause.log if line not in effect.log), *effect.log)
    advised = cause if cause.advice else effect
    named = replace(effect, rule=cause.rule, role="cause", cause=cause.message, evidence=cause.evidence)
    return replace(named, details=details, advice=advised.advice, link=advised.link, field=cause.field, log=log)
