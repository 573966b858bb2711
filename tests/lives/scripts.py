"""A life as data, its form as one line of text, and the ways to make one: from a seed, or to cover pairs."""

import random
from dataclasses import dataclass, replace

from tests.lives import faults
from tests.lives.features import FEATURES, with_feature
from tests.lives.operations import OPERATIONS


@dataclass(frozen=True)
class Step:
    """Written ``OPERATION[/FAULT][@NUMBER]``. The number decides the fault's point, and the operation's choices."""

    operation: str
    fault: str = ""
    number: int = 0

    def __str__(self):
        return self.operation + (f"/{self.fault}" if self.fault else "") + (f"@{self.number}" if self.number else "")

    @classmethod
    def parse(cls, text):
        rest, _, number = text.partition("@")
        operation, _, fault = rest.partition("/")
        _require_known([operation], OPERATIONS)
        _require_known([fault] if fault else [], faults.WEIGHTS)
        if fault and not OPERATIONS[operation].commands_with_faults:
            raise ValueError(f"{operation} takes no fault")
        return cls(operation, fault, int(number or 0))


@dataclass(frozen=True)
class Life:
    """Written as in ``rootless registry: backup-save backup-copy/kill@7``."""

    features: frozenset
    steps: tuple

    def __str__(self):
        return f"{' '.join(name for name in FEATURES if name in self.features)}: {' '.join(map(str, self.steps))}"

    @classmethod
    def parse(cls, text):
        names, _, steps = text.partition(":")
        _require_known(names.split(), FEATURES)
        features = set()
        for name in names.split():
            if (features := with_feature(features, name)) is None:
                raise ValueError(f"{name} does not go with the features before it")
        life = cls(_completed(features), tuple(map(Step.parse, steps.split())))
        if misfits := [step.operation for step in life.steps if not OPERATIONS[step.operation].fits(life.features)]:
            raise ValueError(f"{misfits[0]} does not go with these features")
        return life

    def simpler(self):
        """Yield the lives that lack one step, one fault or one feature."""
        for index, step in reversed(list(enumerate(self.steps))):
            yield replace(self, steps=self.steps[:index] + self.steps[index + 1 :])
            if step.fault:
                yield replace(self, steps=(*self.steps[:index], replace(step, fault=""), *self.steps[index + 1 :]))
        needed = {name for each in self.features for name in FEATURES[each].needs.split()}
        for name in sorted(self.features - needed - {"root"}):
            features = _completed(self.features - {name})
            if all(OPERATIONS[step.operation].fits(features) for step in self.steps):
                yield replace(self, features=features)


def _require_known(names, known):
    for name in names:
        if name not in known:
            raise ValueError(f"unknown name {name}; choose from {', '.join(known)}")


def _completed(features):
    return frozenset(features if "rootless" in features else {*features, "root"})


def _step(draw, operation, chance_of_fault):
    has_fault = OPERATIONS[operation].commands_with_faults and draw.random() < chance_of_fault
    fault = draw.choices(list(faults.WEIGHTS), faults.WEIGHTS.values())[0] if has_fault else ""
    return Step(operation, fault, draw.randrange(1000))


def from_seed(seed, steps=3):
    draw = random.Random(seed)
    features = set()
    for name, feature in FEATURES.items():
        if draw.random() < feature.chance:
            features = with_feature(features, name) or features
    features = _completed(features)
    weights = {name: operation.weight for name, operation in OPERATIONS.items() if operation.fits(features)}
    drawn = [_step(draw, name, 0.55) for name in draw.choices(list(weights), weights.values(), k=steps)]
    creation = _step(draw, "create", 0.15)
    return Life(features, (creation, *drawn) if creation.fault and "previous" not in features else tuple(drawn))


def _features_for(feature, operation):
    """Return the fewest features with which a pair can run, or None if it cannot."""
    features = set()
    for name in (feature, *OPERATIONS[operation].needs.split()):
        if (features := with_feature(features, name)) is None:
            return None
    return features if OPERATIONS[operation].fits(_completed(features)) else None


#: Every pair of a feature and an operation that go together.
PAIRS = frozenset((each, other) for each in FEATURES for other in OPERATIONS if _features_for(each, other))


def pairs_of(features, operations):
    pairs = set()
    for operation in operations:
        refusing = OPERATIONS[operation].refused_with
        pairs |= {(feature, operation) for feature in ([refusing] if refusing in features else features)}
    return pairs


def covering(missing, seed=0, steps=8, chance_of_fault=0.25):
    """Return few lives that together have the ``missing`` pairs. Each is the best of some random ones."""
    draw = random.Random(seed)
    missing = set(missing)
    lives = []
    while missing:
        candidates = [_candidate(draw, missing, steps) for _ in range(40)]
        features, names = max(candidates, key=lambda each: len(pairs_of(*each) & missing))
        missing -= pairs_of(features, names)
        names.remove("create")
        draw.shuffle(names)
        lives.append(Life(features, tuple(_step(draw, name, chance_of_fault) for name in names)))
    return lives


def _candidate(draw, missing, steps):
    feature, first = draw.choice(sorted(missing))
    features = _features_for(feature, first)
    wanted = sorted({name for name, _ in missing})
    for name in draw.sample(wanted, len(wanted)):
        more = with_feature(features, name)
        if more and OPERATIONS[first].fits(_completed(more)) and (feature, first) in pairs_of(more, [first]):
            features = more
    features = _completed(features)
    gains = {name: len(pairs_of(features, [name]) & missing) for name in OPERATIONS if OPERATIONS[name].fits(features)}
    best = sorted((name for name in gains if gains[name] and name != "create"), key=gains.get, reverse=True)
    return features, ["create", *best[:steps]]
