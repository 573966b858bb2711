"""Which terminated pods the pod garbage collector deletes."""

import pytest

from minik8s.apimachinery import meta
from minik8s.controllers.podgc import excess
from tests.controllers.objects import pod


@pytest.mark.parametrize(("threshold", "deleted"), [(0, []), (1, ["evicted", "old"]), (2, ["evicted"]), (3, [])])
def test_evicted_pods_go_first_and_then_the_oldest(threshold, deleted):
    evicted = pod("evicted", phase="Failed", age=1)
    evicted["status"]["reason"] = "Evicted"
    ended = [pod("new", phase="Succeeded", age=10), pod("old", phase="Succeeded", age=20), evicted]
    assert [meta.name(victim) for victim in excess(ended, threshold)] == deleted
