"""The patches of apply and edit, for lists in which a merge key is repeated."""

import itertools

import pytest

from minik8s.apimachinery.patch import MERGE_PATCH, STRATEGIC_MERGE_PATCH, create, json_merge, strategic
from minik8s.apimachinery.schema.definitions import schema_of_kind

SERVICE = schema_of_kind("", "v1", "Service")
POD = schema_of_kind("", "v1", "Pod")
UDP = {"name": "udp", "port": 53, "protocol": "UDP"}
TCP = {"name": "tcp", "port": 53, "protocol": "TCP"}
WEB = {"name": "web", "port": 80, "protocol": "TCP"}


def service(*ports):
    return {"metadata": {}, "spec": {"ports": list(ports)}}


def pod(**container):
    return {"metadata": {}, "spec": {"containers": [{"name": "app", **container}]}}


def env(text):
    return pod(env=[{"name": word[0], "value": word[1:]} for word in text.split()])


def applied(last, modified, live, schema):
    patch, media_type = create.three_way(last, modified, live, schema)
    return json_merge.apply(live, patch) if media_type == MERGE_PATCH else strategic.apply(live, patch, schema)


def test_every_change_of_twin_ports_is_stored_as_written():
    ports = [UDP, TCP, WEB, {**UDP, "targetPort": 1}, {**TCP, "targetPort": 2}]
    lists = [
        each for n in (1, 2, 3) for each in itertools.permutations(ports, n) if len({p["name"] for p in each}) == n
    ]
    for old, new in itertools.product(lists, repeat=2):
        assert applied(service(*old), service(*new), service(*old), SERVICE) == service(*new), (old, new)


@pytest.mark.parametrize(
    ("last", "live", "new"),
    [
        ("A1 B1 A2", "A1 B1 A2", "A1 B1 A3"),
        ("A1 B1 A2", "A1 B1 A2", "A1 B2 A2"),
        ("A1 A2", "A1 A2", "A2"),
        ("A1 B1", "A1 B1", "A1 B1 A2"),
        ("", "A1 A2", "A3"),
    ],
)
def test_variables_of_one_name_are_stored_as_written(last, live, new):
    assert applied(env(last), env(new), env(live), POD) == env(new)


def test_what_the_server_and_others_added_stays_with_its_port():
    implicit = {"name": "tcp", "port": 53}
    live = service({**UDP, "nodePort": 1}, {**TCP, "nodePort": 2}, WEB)
    result = applied(service(UDP, implicit), service(implicit), live, SERVICE)
    assert result == service({**TCP, "nodePort": 2}, WEB)
    assert create.three_way(service(UDP, implicit), service(UDP, implicit), live, SERVICE)[0] == {}


def test_a_patch_that_replaces_a_list_is_bound_to_the_version_that_was_read():
    live = {**service(UDP), "metadata": {"resourceVersion": "7"}}
    patch = {"metadata": {"resourceVersion": "7"}, "spec": {"ports": [UDP, TCP]}}
    assert create.three_way(service(UDP), service(UDP, TCP), live, SERVICE) == (patch, MERGE_PATCH)


def test_a_change_beside_twins_is_still_a_strategic_patch():
    ports = [{"containerPort": 53, "protocol": "UDP"}, {"containerPort": 53}]
    _, media_type = create.two_way(pod(image="a", ports=ports), pod(image="b", ports=ports), POD)
    assert media_type == STRATEGIC_MERGE_PATCH
