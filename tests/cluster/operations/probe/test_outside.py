"""The probe looks up only names that the user's objects have, and compares the answers."""

from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from minik8s.cluster.operations.probe import outside, steps
from minik8s.cluster.operations.probe.results import Failed


def running(image, image_id=""):
    return {"spec": {"containers": [{"image": image}]}, "status": {"containerStatuses": [{"imageID": image_id}]}}


@pytest.mark.parametrize(
    ("pod", "names"),
    [
        (running("registry.example:5000/shop:1"), ["registry.example"]),
        (running("nginx", "docker.io/library/nginx@sha256:0"), ["docker.io"]),
        (running("team/shop:1", "sha256:0"), []),
        (running("mk8s.local/host"), []),
        (running("localhost:5001/shop"), []),
        (running("192.0.2.1:5000/shop"), []),
    ],
)
def test_a_registry_counts_if_an_image_names_it_or_came_from_it(pod, names):
    assert outside.names([pod], []) == names


def test_names_that_dns_outside_does_not_answer_are_left_out(tmp_path, monkeypatch):
    (tmp_path / "hosts").write_text("192.0.2.1 pinned.example\n")
    monkeypatch.setattr(outside, "_HOSTS", tmp_path / "hosts")
    targets = ["db.example.", "pinned.example", "db.shop.svc.cluster.local", "host.minik8s.internal", None]
    assert outside.names([], [{"spec": {"externalName": target}} for target in targets]) == ["db.example"]


@pytest.mark.parametrize(
    ("on_machine", "in_pod", "agrees"),
    [
        ({"10.0.0.1", "10.0.0.2"}, {"10.0.0.2"}, True),
        ({"93.184.0.1"}, {"93.184.0.2"}, True),
        ({"10.0.0.1"}, {"93.184.0.2"}, False),
        ({"93.184.0.1"}, set(), False),
    ],
)
def test_answers_agree_if_they_overlap_or_are_all_public(on_machine, in_pod, agrees):
    assert outside.agree(on_machine, in_pod) == agrees


async def test_a_search_domain_with_a_wildcard_is_named(monkeypatch):
    listing = AsyncMock(return_value={"items": []})
    servers = [SimpleNamespace(node_name="node-1")]
    session = SimpleNamespace(outside_names=True, servers=servers, retry=lambda attempt: attempt())
    session.api = lambda resource: SimpleNamespace(list=listing)
    in_pod = {"db.example": {"10.0.0.99"}, "db.example.": {"10.0.0.1"}}
    monkeypatch.setattr(outside, "names", lambda pods, services: ["db.example"])
    monkeypatch.setattr(outside, "resolve", lambda name: {"10.0.0.1"})
    monkeypatch.setattr(steps, "_addresses", AsyncMock(side_effect=lambda session, server, name: in_pod[name]))
    with pytest.raises(Failed, match=r"gets 10\.0\.0\.99 for db\.example.*has a wildcard"):
        await steps._outside_names(session)
