"""What undisturbed runs show: unhealthy samples, leftovers, stuck finalizers, and needless requests."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from minik8s.apimachinery import meta
from minik8s.operatorcheck.baseline import Names
from minik8s.operatorcheck.checkpoint import Checkpoint, Ref, is_custom
from minik8s.operatorcheck.harm import generic_name
from minik8s.operatorcheck.health import complaint
from minik8s.operatorcheck.injector import Trace, WatchKey
from minik8s.operatorcheck.points import Occurrence
from minik8s.operatorcheck.report import Finding

#: Operators often keep these on purpose, because they hold data or are shared.
OFTEN_KEPT = ("PersistentVolumeClaim", "PersistentVolume", "Namespace", "CustomResourceDefinition")
_BUILT_IN_FINALIZERS = ("kubernetes.io/", "batch.kubernetes.io/", "foregroundDeletion", "orphan")
#: The rates for one object, per second, at which writes or other requests count as a hot loop.
_HOT_WRITES = 2.0
_HOT_REQUESTS = 20.0
#: Fewer requests than this show no rate.
_FEWEST_HOT = 5


class IdleRate(NamedTuple):
    """How often a request was repeated while idle after a step."""

    per_second: float
    requests: int
    step: int


@dataclass
class Observation:
    """An undisturbed run. Its lists have an entry for each step; ``applied`` accumulates, and ``deleted`` does not.

    ``failure`` says why the step after the last checkpoint could not be taken, if it was tried. ``names`` is
    what all undisturbed runs have shown about random names. ``lacked_network`` says whether the operator failed to
    reach a host while a deletion was stuck. ``troubles`` are its exceptions, and what is wrong with what it created.
    """

    trace: Trace
    checkpoints: list[Checkpoint] = field(default_factory=list)
    pauses: list[float] = field(default_factory=list)
    applied: list[frozenset[Ref]] = field(default_factory=list)
    deleted: list[frozenset[Ref]] = field(default_factory=list)
    idle: dict[Occurrence, IdleRate] = field(default_factory=dict)
    watches: frozenset[WatchKey] = frozenset()
    exits: list[str] = field(default_factory=list)
    panics: set[str] = field(default_factory=set)
    troubles: list[str] = field(default_factory=list)
    output: str = ""
    failure: str = ""
    lacked_network: bool = False
    names: Names = field(default_factory=Names)

    def add(self, checkpoint: Checkpoint, pause: float, applied: Iterable[Ref], deleted: Iterable[Ref]) -> None:
        self.checkpoints.append(checkpoint)
        self.pauses.append(pause)
        self.applied.append(frozenset(applied))
        self.deleted.append(frozenset(deleted))

    def add_idle(self, step: int, requests: Iterable[Occurrence], seconds: float) -> None:
        """Keep the highest rate of each request during some ``seconds`` in which nothing changed."""
        for request, count in Counter(requests).items():
            rate = IdleRate(count / max(seconds, 0.1), count, step)
            self.idle[request] = max(self.idle.get(request, rate), rate)

    def alias(self, ref: Ref) -> str:
        """Return an object's name with ``*`` for its random parts."""
        version = self.checkpoints[-1].changed.get(ref) if self.checkpoints else None
        return self.names.alias(ref.kind, version.pattern if version else ref.name)


def stuck_finalizers(checkpoint: Checkpoint) -> dict[Ref, list[str]]:
    """Return the objects whose deletion waits for finalizers other than Kubernetes' own, with those finalizers."""
    waiting = {
        ref: [name for name in meta.finalizers(version.obj) if not name.startswith(_BUILT_IN_FINALIZERS)]
        for ref, version in checkpoint.changed.items()
        if ref in checkpoint.objects and meta.is_deleting(version.obj)
    }
    return {ref: names for ref, names in waiting.items() if names}


def leftovers(observation: Observation, step: int) -> list[Ref]:
    """Return what the operator created for the samples and has left behind, if this step deleted the last of them."""
    objects = observation.checkpoints[step].objects
    kinds = {ref.kind for ref in observation.deleted[step] & observation.applied[step]}
    remaining = [ref for ref in observation.applied[step] if ref in objects]
    if not kinds or any(ref.kind in kinds or is_custom(ref.group) for ref in remaining):
        return []
    created = {ref for ref, when in observation.trace.created.items() if 0 < when <= step} - observation.applied[step]
    survivors = {ref for ref in created if ref in objects and not meta.is_deleting(objects[ref].obj)}
    other_uids = {version.uid for ref, version in objects.items() if ref not in survivors}

    def has_other_owner(ref: Ref) -> bool:
        return any(owner["uid"] in other_uids for owner in meta.owner_references(objects[ref].obj))

    return sorted(ref for ref in survivors if not has_other_owner(ref))


def never_healthy(observation: Observation) -> dict[Ref, str]:
    """Return the custom samples whose status has a complaint after every step, each with the first one. A sample
    without a status counts if it has got a finalizer, and the operator has written to nothing else.
    """
    samples = {ref for applied in observation.applied for ref in applied if is_custom(ref.group)}
    wrote_only_samples = observation.trace.written <= samples

    def trouble(obj: meta.Object) -> str:
        is_idle = wrote_only_samples and meta.finalizers(obj) and not obj.get("status")
        return "the operator adds a finalizer, and does nothing else" if is_idle else complaint(obj)

    complaints: dict[Ref, list[str]] = {}
    for checkpoint, applied in zip(observation.checkpoints, observation.applied, strict=True):
        for ref in sorted(applied & checkpoint.objects.keys()):
            if is_custom(ref.group) and not meta.is_deleting(checkpoint.objects[ref].obj):
                complaints.setdefault(ref, []).append(trouble(checkpoint.objects[ref].obj))
    return {ref: texts[0] for ref, texts in complaints.items() if all(texts)}


def health_finding(complaints: dict[Ref, str], output: str, causes: Sequence[str] = ()) -> Finding:
    details = [*(f"{ref}: {text}" for ref, text in complaints.items()), *causes]
    explanation = (
        "Without any fault, these samples never became healthy. Add what they need with --setup or --apply, or raise "
        "--timeout if the operator needs longer. If it waits for a Pod's program, which hollow nodes do not run, "
        "accept this finding: the check then covers only what the operator does before that."
    )
    identities = sorted({f"never-healthy:{ref.kind}" for ref in complaints})
    summary = f"A sample never becomes healthy: {details[0]}"
    return Finding("never-healthy", summary, explanation, details, output=output, identities=identities)


def exception_finding(exceptions: Collection[str], panics: Collection[str], output: str = "") -> Finding:
    details = sorted(set(exceptions))
    category = "panic" if details[0] in panics else "exception"
    summary = "The operator panics" if category == "panic" else f"The operator keeps raising {details[0]}"
    explanation = "It does so without any fault. If it lacks an object, add that with --setup or --apply."
    # An exception's message may differ in each run, so its type names it.
    names = sorted({f"failure:{generic_name(text if text in panics else text.split(':')[0], ())}" for text in details})
    return Finding(category, summary, explanation, details, output=output, identities=names)


def _identities(category: str, refs: Iterable[Ref], observation: Observation) -> list[str]:
    """Name objects as :func:`.harm.identity` does."""
    samples = {ref.name for applied in observation.applied for ref in applied}
    return sorted({f"{category}:{ref.kind}:{generic_name(observation.alias(ref), samples)}" for ref in refs})


def _is_for_a_sample(ref: Ref, observation: Observation, step: int) -> bool:
    """Return whether each sample gets its own such object. One that neither names a sample nor has a hash or a random
    part in its name is made once, and serves them all.
    """
    samples = {sample.name for sample in observation.applied[step]}
    obj = observation.checkpoints[step].objects[ref].obj
    name = generic_name(observation.alias(ref), samples)
    values = [*meta.labels(obj).values(), *meta.annotations(obj).values()]
    is_marked = any(samples.intersection(value.split("/")) for value in values)
    is_named = "NAME" in name or ref.namespace in samples
    return is_named or is_marked or "*" in name or "<" in name


def lasting_findings(observation: Observation, step: int, title: str, seconds: float) -> Iterator[Finding]:
    """Yield the stuck finalizers and leftovers of a step, after which the run has waited for ``seconds``."""
    if stuck := stuck_finalizers(observation.checkpoints[step]):
        details = [f"{ref} waits for {', '.join(names)}" for ref, names in sorted(stuck.items())]
        explanation = f"{seconds:g} s after {title}, without any fault, the operator had not removed these finalizers."
        identities = _identities("stuck-finalizer", stuck, observation)
        if observation.lacked_network:
            explanation += " It tried to reach a Pod or another host, which the check does not provide."
        summary = "A deletion is stuck on a finalizer"
        is_excused = observation.lacked_network
        yield Finding("stuck-finalizer", summary, explanation, details, is_warning=is_excused, identities=identities)
    survivors = leftovers(observation, step)
    explanation = f"The operator created these, and they still existed {seconds:g} s after {title}."
    # They may belong to a sample that is still there, if the operator manages one.
    is_shared = not observation.applied[step].isdisjoint(
        observation.trace.written & observation.checkpoints[step].objects.keys()
    )
    disposable = [ref for ref in survivors if not is_shared and ref.kind not in OFTEN_KEPT]
    leaked = [ref for ref in disposable if _is_for_a_sample(ref, observation, step)]
    maybe_intended = [str(ref) for ref in survivors if ref not in leaked]
    if leaked:
        advice = " Give them an owner reference, or delete them under a finalizer."
        identities = _identities("leftover", leaked, observation)
        summary = "Objects are left after deletion"
        yield Finding("leftover", summary, explanation + advice, list(map(str, leaked)), identities=identities)
    if maybe_intended:
        advice = " They may belong to the remaining samples." if is_shared else " That is often meant."
        yield Finding(
            "leftover", "Objects are kept after deletion", explanation + advice, maybe_intended, is_warning=True
        )


def request_findings(runs: Sequence[Observation], titles: Sequence[str]) -> Iterator[Finding]:
    """Yield what every one of the runs shows: requests while idle, writes that change nothing, and crashes."""
    rates_by_run = [observation.idle for observation in runs]
    hot: list[str] = []
    polled: list[str] = []
    identities = set()
    for request in sorted(set.intersection(*map(set, rates_by_run))):
        rate, count, step = min(rates[request] for rates in rates_by_run)
        is_hot = count >= _FEWEST_HOT and rate >= (_HOT_WRITES if request.is_write else _HOT_REQUESTS)
        line = f"{_describe(request)}: {rate:.1f} a second after {titles[step]}"
        (hot if is_hot else polled).append(line)
        if is_hot:
            identities.add(f"hot-loop:{request.verb}:{request.ref.kind}")
    if hot:
        explanation = (
            "The operator repeats these requests although nothing else changes. Common causes are a status with a new "
            "timestamp in each reconcile, an update that fights a default, and an immediate requeue."
        )
        yield Finding("hot-loop", "The operator never comes to rest", explanation, hot, identities=sorted(identities))
    if polled:
        explanation = "The operator polls or retries although nothing changes. A watch would cost the API server less."
        yield Finding("idle-requests", "Requests while idle", explanation, polled, is_warning=True)

    no_ops = Counter(runs[0].trace.no_ops)
    for observation in runs[1:]:
        no_ops &= observation.trace.no_ops
    if no_ops:
        details = [f"{_describe(write)}: {count} in a run" for write, count in no_ops.most_common()]
        explanation = "These writes left their object as it was. Compare before you write."
        yield Finding("no-op-write", "Writes that change nothing", explanation, details, is_warning=True)

    if panics := set.intersection(*(observation.panics for observation in runs)):
        yield exception_finding(panics, panics)
    if all(observation.troubles for observation in runs):
        explanation = "The operator raised these exceptions, or created these objects that do not work."
        yield Finding("trouble", "Errors without any fault", explanation, runs[0].troubles, is_warning=True)
    if all(observation.exits for observation in runs):
        details = [f"it {ending}" for ending in runs[0].exits]
        explanation = "It does so without any fault, and was restarted as a Pod would be."
        yield Finding("exit", "The operator exits", explanation, details, is_warning=True, output=runs[0].output)


def _describe(occurrence: Occurrence) -> str:
    ref = occurrence.ref
    kind = "/".join(filter(None, (ref.kind, occurrence.subresource)))
    return f"{occurrence.verb} {ref._replace(kind=kind)}".rstrip("/ ")
