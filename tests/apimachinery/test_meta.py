"""Timestamps, owner references, finalizers and conditions."""

import re
import uuid
from typing import Any

from minik8s.apimachinery import meta
from minik8s.util.world import World


def test_timestamps_are_rfc3339_in_utc() -> None:
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", meta.now_rfc3339())
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z", meta.now_micro())
    assert meta.format_time(0) == "1970-01-01T00:00:00Z"
    assert meta.format_micro(1.5) == "1970-01-01T00:00:01.500000Z"
    year_one = -62_135_596_770
    assert meta.format_time(year_one) == "0001-01-01T00:00:30Z"
    assert meta.format_micro(year_one) == "0001-01-01T00:00:30.000000Z"
    assert meta.parse_time("1970-01-01T00:00:01.500000Z") == 1.5
    assert meta.parse_time("1970-01-01T01:00:00+01:00") == 0


def test_generated_names_fit_a_label() -> None:
    name = meta.generate_name("x" * 80)
    assert len(name) == 63
    assert re.fullmatch(r"web-[bcdfghjklmnpqrstvwxz2456789]{5}", meta.generate_name("web-"))


def test_object_key_is_namespace_slash_name() -> None:
    assert meta.key({"metadata": {"namespace": "a", "name": "b"}}) == "a/b"
    assert meta.key({"metadata": {"name": "b"}}) == "b"
    assert meta.split_key("a/b") == ("a", "b")
    assert meta.split_key("b") == ("", "b")


def test_owner_reference_identifies_the_controller_of_an_object() -> None:
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": {"name": "rs", "uid": "1"}}
    pod = {"metadata": {"name": "p", "ownerReferences": [{"uid": "0"}, meta.controller_reference(owner)]}}
    assert meta.is_controlled_by(pod, owner)
    assert meta.controller_of(pod) == meta.controller_reference(owner)
    assert meta.controller_of({"metadata": {}}) is None


def test_adding_and_removing_finalizers_is_idempotent() -> None:
    obj: dict[str, Any] = {"metadata": {}}
    assert meta.add_finalizer(obj, "a/b")
    assert not meta.add_finalizer(obj, "a/b")
    assert meta.remove_finalizer(obj, "a/b")
    assert not meta.remove_finalizer(obj, "a/b")
    assert obj == {"metadata": {}}


def test_condition_transition_time_changes_only_with_its_status() -> None:
    status: dict[str, Any] = {}
    assert meta.set_condition(status, {"type": "Ready", "status": "False", "reason": "Starting"}, "t1")
    assert meta.set_condition(status, {"type": "Ready", "status": "False", "reason": "Waiting"}, "t2")
    assert status["conditions"] == [
        {"type": "Ready", "status": "False", "reason": "Waiting", "lastTransitionTime": "t1"}
    ]
    assert not meta.set_condition(status, {"type": "Ready", "status": "False", "reason": "Waiting"}, "t3")
    assert meta.set_condition(status, {"type": "Ready", "status": "True"}, "t4")
    assert status["conditions"] == [{"type": "Ready", "status": "True", "lastTransitionTime": "t4"}]
    assert meta.condition_is_true({"status": status}, "Ready")
    assert meta.remove_condition(status, "Ready")
    assert not meta.remove_condition(status, "Ready")


def test_a_uid_is_the_version_4_uuid_of_its_random_bytes(monkeypatch) -> None:
    for byte in range(256):
        data = bytes((byte + 17 * place) % 256 for place in range(16))
        monkeypatch.setattr(World, "urandom", lambda _, size, data=data: data[:size])
        assert meta.new_uid() == str(uuid.UUID(bytes=data, version=4))
