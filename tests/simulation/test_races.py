"""The simulation finds races that were planted in our controllers, and finds nothing in the real ones."""

import pytest

from minik8s.scenario import loader
from minik8s.simulation.scenarios import Settings, simulate
from tests.simulation.objects import EXAMPLE
from tests.simulation.races import RACES

SEEDS = 60


@pytest.mark.parametrize("name", RACES)
def test_planted_race_is_found_within_a_bounded_number_of_seeds(name, monkeypatch):
    race = RACES[name]
    race.plant(monkeypatch)
    violation = next(filter(None, map(race.run, range(SEEDS))), None)
    assert violation is not None, f"none of {SEEDS} seeds found it"
    assert violation.guarantee in race.breaks, violation


@pytest.mark.parametrize(("seed", "etcd", "apiservers"), [(0, 1, 1), (1, 3, 2)])
def test_example_breaks_no_guarantee(seed, etcd, apiservers):
    summary = simulate(loader.load(EXAMPLE), seed, Settings(etcd=etcd, apiservers=apiservers))
    assert summary.faults > 3
