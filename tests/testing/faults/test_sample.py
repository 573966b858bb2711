"""Faults expose each bug planted in the sample operator, and the correct operator survives them."""

import pytest

from tests.testing.faults import sample

pytestmark = pytest.mark.cluster(nodes=0, faults=True)


def test_the_correct_operator_survives_random_faults(cluster):
    injected = []
    with sample.operator(cluster):
        for seed in range(3):
            cluster.faults.random(seed)
            with cluster.fresh_namespace():
                sample.life(cluster)
            injected += cluster.faults.log
    assert injected


def test_a_crash_exposes_an_operator_that_needs_two_writes(cluster, namespace):
    def scenario():
        sample.say(cluster, "one")
        sample.handled(cluster, "one")

    def paused():
        return bool(cluster.get("deployment/hello")["spec"].get("paused"))

    variables = sample.environment(cluster, "not-crash-safe")
    with pytest.raises(
        AssertionError, match=r"(?s)after write 1, create Deployment hello: the end state.*-False\n\+True"
    ):
        cluster.faults.explore_crashes(sample.COMMAND, scenario, state=paused, write=1, env=variables, timeout=0)


def test_a_held_event_exposes_an_operator_that_trusts_its_cache(cluster, namespace):
    with sample.operator(cluster, "trusts-its-cache"):
        sample.say(cluster, "one")
        sample.handled(cluster, "one")
        cluster.wait_for("greeter/hello", lambda found: found["status"]["ready"] == 0, 120)
        cluster.faults.hold("Deployment")
        for text in ("two", "one"):
            sample.say(cluster, text)
            sample.handled(cluster, text)
        assert sample.text_of(cluster.get("deployment/hello")) == "two"


def test_an_expired_watch_exposes_an_operator_that_waits_for_the_deleted_event(cluster, namespace):
    with sample.operator(cluster, "misses-a-deletion"):
        sample.say(cluster, "one")
        sample.rolled_out(cluster, "one")
        expired = cluster.faults.expire_watch("Greeter", verb="DELETED", name="hello")
        cluster.delete("greeter/hello")
        expired.wait(120)
        with cluster.fresh_namespace():  # the operator has listed again once it handles another Greeter
            sample.say(cluster, "later")
            sample.rolled_out(cluster, "later")
        assert cluster.get("deployment/hello")
