from types import SimpleNamespace

from minik8s.apiserver.tracing.filters import Sampler
from minik8s.util.world import current_world


def test_sampling_leaves_the_decisions_of_a_seeded_run_unchanged():
    sampler = Sampler()
    sampler.per_million = 1_000_000
    before = current_world().random.getstate()
    assert sampler.sample(SimpleNamespace(method="GET", header=lambda name: ""))
    assert current_world().random.getstate() == before
