"""A seed always gives the same script, which survives being saved for ``--replay``."""

import json
from random import Random

import pytest

from tests.comparisons import compaction, pods, proxy, workloads, write_scripts


@pytest.mark.parametrize(
    "generate",
    [pods.generate, workloads.generate, compaction.COMPARISON.generate, proxy.generate, write_scripts.generate],
)
def test_seeds_give_repeatable_and_distinct_scripts(generate):
    saved = [json.dumps(generate(Random(seed))) for seed in range(50)]
    assert [json.loads(text) for text in saved] == [generate(Random(seed)) for seed in range(50)]
    assert len(set(saved)) == 50


def test_a_pod_is_whole_whichever_step_the_shrinker_drops():
    for seed in range(20):
        script = pods.generate(Random(seed))
        for dropped in script:
            spec = pods.pod_spec([step for step in script if step is not dropped], "/ctl", "source")
            containers = (*spec["initContainers"], *spec["containers"])
            mounted = {mount["name"] for container in containers for mount in container["volumeMounts"]}
            assert spec["containers"]
            assert mounted <= {volume["name"] for volume in spec["volumes"]}
