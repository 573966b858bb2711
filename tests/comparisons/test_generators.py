"""A seed always gives the same script, which survives being saved for ``--replay``."""

import json
from random import Random

import pytest

from tests.comparisons import pods, workloads
from tests.comparisons.controllers import _awaits_scale_down


@pytest.mark.parametrize("generate", [pods.generate, workloads.generate])
def test_seeds_give_repeatable_and_distinct_scripts(generate):
    saved = [json.dumps(generate(Random(seed))) for seed in range(50)]
    assert [json.loads(text) for text in saved] == [generate(Random(seed)) for seed in range(50)]
    assert len(set(saved)) == 50


def test_a_pod_is_whole_whichever_step_the_shrinker_drops():
    for seed in range(20):
        script = pods.generate(Random(seed))
        for dropped in script:
            spec = pods.pod_spec([step for step in script if step is not dropped], "/ctl")
            containers = (*spec["initContainers"], *spec["containers"])
            mounted = {mount["name"] for container in containers for mount in container["volumeMounts"]}
            assert spec["containers"]
            assert mounted == {volume["name"] for volume in spec["volumes"]}


@pytest.mark.parametrize(
    ("claim", "ready", "policy", "expected"),
    [
        ("data-web-0", "False", "OrderedReady", True),
        ("data-web-0", "True", "OrderedReady", False),
        ("data-web-0", "False", "Parallel", False),
        ("data-web-1", "False", "OrderedReady", False),
    ],
)
def test_a_claims_owner_is_ignored_only_while_upstream_delays_a_scale_down(claim, ready, policy, expected):
    spec = {"replicas": 1, "ordinals": {"start": 1}, "podManagementPolicy": policy}
    spec["persistentVolumeClaimRetentionPolicy"] = {"whenScaled": "Delete"}
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    objects = [{"kind": "Pod", "metadata": {"name": name}, "status": status} for name in ("web-0", "web-1")]
    objects.append({"kind": "StatefulSet", "spec": spec})
    assert _awaits_scale_down({"metadata": {"name": claim}}, objects) is expected
