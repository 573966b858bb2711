"""Tests that small inputs cannot exhaust memory or crash: expansion, aliases, huge numbers and deep nesting are
bounded.
"""

import sys
from collections.abc import Callable
from typing import Any

import orjson
import pytest

from minik8s.apimachinery import meta, quantity
from minik8s.apimachinery.apply import FieldManager, element
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import PatchError, strategic
from minik8s.apimachinery.resources import by_kind, lookup
from minik8s.apimachinery.schema import DecodeError, parse_json, parse_yaml, schema_for
from minik8s.apimachinery.schema.formats import canonical_time
from minik8s.apiserver.handlers.decode import manager_from_agent
from minik8s.apiserver.protobuf import MalformedBody, decode_body
from minik8s.apiserver.registry import CONVERSIONS, STRATEGIES
from minik8s.apiserver.response import Response
from minik8s.controllers.statefulset.plan import reconcile
from minik8s.kubelet.container.environment import environment
from minik8s.kubelet.container.failures import ContainerFailure
from minik8s.kubelet.volumes.payload import VolumeError, projected
from tests.apiserver.protobuf.wire import body, field
from tests.apiserver.registry.made import create, pod, workload
from tests.controllers.objects import NOW, metadata, template


def variables(env: list[Object], secret: Object | None = None) -> dict[str, str]:
    owner = {"metadata": {"name": "x", "namespace": "x"}, "spec": {}}
    return environment(
        owner, {"name": "x", "env": env}, services=[], lookup=lambda kind, name: secret, pod_ips=[], host_ips=[],
        allocatable={},
    )  # fmt: skip


# --- the node -----------------------------------------------------------------------------------------------------


def test_exponential_env_expansion_does_not_exhaust_node_memory() -> None:
    env = [{"name": "A0", "value": "x" * 1024}]
    env += [{"name": f"A{i}", "value": f"$(A{i - 1})" * 2} for i in range(1, 10)]
    with pytest.raises(ContainerFailure, match="argument list too long"):
        variables(env)


def test_a_secret_named_by_every_variable_does_not_fill_the_node() -> None:
    reference = {"secretKeyRef": {"name": "s", "key": "k"}}
    secret = {"kind": "Secret", "data": {"k": "eHh4" * 25_000}}
    with pytest.raises(ContainerFailure, match="argument list too long"):
        variables([{"name": f"A{i}", "valueFrom": reference} for i in range(100)], secret)


def test_a_secret_projected_to_many_paths_does_not_fill_the_node() -> None:
    items = [{"key": "k", "path": f"x{i}"} for i in range(100)]
    volume = {"sources": [{"secret": {"name": "s", "items": items}}]}
    secret = {"data": {"k": "eHh4" * 300_000}}
    with pytest.raises(VolumeError, match="more than 64 MiB"):
        projected({"metadata": {}}, volume, lambda kind, name: secret, lambda source: "", {})


# --- the controllers ----------------------------------------------------------------------------------------------


def test_two_billion_replicas_are_not_planned_at_once() -> None:
    spec = {"replicas": 100_000, "podManagementPolicy": "Parallel", "selector": {}, "template": template()}
    owner = {"metadata": metadata("db"), "spec": spec, "status": {}}
    assert len(reconcile(owner, [], "r", "r", NOW).create) == 500


# --- the API server -----------------------------------------------------------------------------------------------


def test_yaml_aliases_of_a_long_string_are_rejected() -> None:
    text = b"a: &a " + b"x" * 100_000 + b"\nb: [" + b", ".join([b"*a"] * 90) + b"]\n"
    with pytest.raises(DecodeError, match="excessive aliasing"):
        parse_yaml(text)
    assert parse_yaml(b"a: &a x\nb: [*a, *a]\n")[0] == {"a": "x", "b": ["x", "x"]}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_thousands_of_tag_directives_are_refused(encoding: str) -> None:
    text = "".join(f"%TAG !a{i}! x\n" for i in range(200)) + "--- {a: b}\n"
    with pytest.raises(DecodeError, match="too many tag directives"):
        parse_yaml(text.encode(encoding))


@pytest.fixture
def low_object_limit(monkeypatch) -> None:
    monkeypatch.setattr("minik8s.apimachinery.schema.depth.MAX_OBJECTS", 500)
    monkeypatch.setattr("minik8s.apiserver.protobuf.decode.MAX_OBJECTS", 500)


def test_as_many_objects_as_the_store_can_hold_are_accepted() -> None:
    assert len(parse_json(orjson.dumps([{}] * 500_000))[0]) == 500_000


def test_more_objects_are_rejected_before_validating_each(low_object_limit) -> None:
    """Braces inside strings do not count as objects."""
    listed = b'{"a":[' + b",".join([b"{}"] * 600) + b"]}"
    for read in (parse_json, parse_yaml):
        with pytest.raises(DecodeError, match="too many objects"):
            read(listed)
    with pytest.raises(MalformedBody, match="too many objects"):
        decode_body(body("v1", "Pod", field(2, field(2, b"") * 600)))
    assert parse_json(b'{"a":"' + b"{" * 600 + b'"}')[0]["a"] == "{" * 600


def test_more_containers_than_the_store_can_hold_are_rejected_before_validating_each() -> None:
    with pytest.raises(StatusError, match="more than 50000 containers"):
        create(pod(containers=[{}] * 50_001))


def test_long_field_name_is_not_copied_for_each_nested_field() -> None:
    """Upstream also reports at most a hundred duplicate fields."""
    twice = b'{"a":1,"a":2}'
    _, found = parse_json(b'{"' + b"x" * 100_000 + b'":[' + b",".join([twice] * 5000) + b"]}")
    assert 1 <= len(found) <= 100
    assert sum(map(len, found)) < 2 << 20


def test_warning_headers_are_bounded_in_size() -> None:
    """Upstream's numbers: 4,096 characters in all, then 256 of each."""
    sent: list[Any] = []

    class Request:
        warnings = [f'unknown field "{i}{"x" * 1000}"' for i in range(1000)]
        scope: Object = {}
        flow_headers = ()

        @staticmethod
        def header(name: bytes) -> str:
            return ""

        @staticmethod
        async def send(message: Object) -> None:
            sent.append(message)

    coroutine = Response(b"{}").send(Request)  # type: ignore[arg-type]
    with pytest.raises(StopIteration):
        coroutine.send(None)
    warnings = [value for name, value in sent[0]["headers"] if name == b"warning"]
    assert len(warnings) == 16
    assert all(len(value) < 300 for value in warnings)


@pytest.mark.parametrize("amount", ["9" * 5000, "1" + "0" * 5000, "0." + "1" * 5000, "1e999", "1e99999999999999999999"])
def test_very_long_numbers_are_rejected_cleanly(amount: str) -> None:
    container = {"name": "c", "image": "i", "resources": {"limits": {"cpu": amount}}}
    with pytest.raises(StatusError) as refused:
        create(pod(containers=[container]))
    assert refused.value.code == 400
    assert "sys.set_int_max_str_digits" not in refused.value.message


@pytest.mark.parametrize("surge", ["9" * 5000 + "%", "0" * 5000 + "1%"])
def test_percentage_with_thousands_of_digits_is_handled(surge: str) -> None:
    made = create(workload("Deployment", strategy={"rollingUpdate": {"maxUnavailable": 0, "maxSurge": surge}}))
    assert made["spec"]["strategy"]["rollingUpdate"]["maxSurge"] == surge


def test_huge_grace_period_does_not_overflow() -> None:
    assert meta.format_time(float(1 << 62)) == "9999-12-31T23:59:59Z"


def test_json_inside_protobuf_has_the_same_depth_limit() -> None:
    deep = field(1, b"[" * 500 + b"]" * 500)
    with pytest.raises(MalformedBody, match="exceeded max depth"):
        decode_body(body("apps/v1", "ControllerRevision", field(2, deep)))


@pytest.mark.parametrize("step", ['v:"x"', "v:" + "[" * 500 + "]" * 500, "i:" + "9" * 5000])
def test_unreadable_managed_fields_leave_the_object_unchanged(step: str) -> None:
    entry = {
        "manager": "x", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": {"f:a": {step: {}}},
    }  # fmt: skip
    new = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "x", "managedFields": [entry]},
        "data": {"a": "b"},
    }
    resource = by_kind("v1", "ConfigMap")
    assert resource is not None
    written = FieldManager(schema_for(resource), "", "v1", "ConfigMap").update(None, new, "me")
    assert orjson.dumps(written)


def test_patch_cannot_merge_one_list_element_repeatedly() -> None:
    resource = by_kind("v1", "Pod")
    assert resource is not None
    patch = {"spec": {"containers": [{"name": "c", "image": "i"}] * 200}}
    with pytest.raises(PatchError, match="more than 100 times"):
        strategic.apply(pod(), patch, schema_for(resource))


@pytest.mark.parametrize("text", ["[1]", '{"scaleUp":1}', '[{"type":"Resource","resource":1}]', "[" * 300 + "]" * 300])
def test_annotations_that_stand_for_fields_are_checked_like_fields(text: str) -> None:
    resource = lookup("autoscaling", "v1", "horizontalpodautoscalers")
    assert resource is not None
    prefix = "autoscaling.alpha.kubernetes.io/"
    for name in ("metrics", "behavior", "conditions", "current-metrics"):
        about = {"name": "x", "namespace": "x", "annotations": {prefix + name: text}}
        spec = {"maxReplicas": 3, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "x"}}
        sent = {"apiVersion": "autoscaling/v1", "kind": resource.kind, "metadata": about, "spec": spec}
        stored = CONVERSIONS[resource].to_stored(sent)
        STRATEGIES[resource].default(stored)
        STRATEGIES[resource].before_create(stored)


@pytest.mark.parametrize(
    ("function", "text"),
    [
        (canonical_time, "2024-01-01T00:00:00." + "1" * 1000 + "Z"),
        (quantity.canonical, "1" + " " * 1000),
        (element.canonical, "f:" + "x" * 1000),
        (manager_from_agent, "x" * 1000),
    ],
)
def test_long_strings_are_not_retained_in_memory(function: Callable[[str], Any], text: str) -> None:
    """Caches filled by thousands of requests would otherwise exhaust memory."""
    text = text[:1] + text[1:]  # one that only this test refers to
    before = sys.getrefcount(text)
    function(text)
    assert sys.getrefcount(text) == before


def test_managed_fields_do_not_count_as_objects(low_object_limit) -> None:
    """The server adds them, so a client could otherwise not write back what it has read."""
    owned = b",".join(b'"f:k%d":{}' % number for number in range(600))
    value, _ = parse_json(b'{"metadata":{"managedFields":[{"fieldsV1":{%b}}]}}' % owned)
    assert len(value["metadata"]["managedFields"][0]["fieldsV1"]) == 600
