"""No request costs more than its size earns: twice the input is twice the work, for whatever a tenant sends or stores.

Work is counted, not timed: see ``growth.py``.
"""

import functools
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import orjson
import pytest

from minik8s.api.hostports import conflict
from minik8s.api.podresources import pod_requests
from minik8s.apimachinery.apply import FieldManager
from minik8s.apimachinery.errors import StatusError, invalid
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import strategic
from minik8s.apimachinery.resources import RESOURCES, Resource, by_kind
from minik8s.apimachinery.schema import read_object, schema_for
from minik8s.apimachinery.selectors import parse_fields, parse_labels
from minik8s.apiserver.admission.podstandards import violations
from minik8s.apiserver.authorization.rules import Rule, missing
from minik8s.apiserver.handlers.create import dedup_owner_references
from minik8s.apiserver.registry import STRATEGIES
from minik8s.scheduler.resources import Requests
from tests.security.growth import ObjectGenerator, counted, superlinear

Work = Callable[[int], Callable[[], object]]
#: Pods are looked at once, as pods: what kinds with a template share is not gone through for each of them.
_TEMPLATES = frozenset(("io.k8s.api.core.v1.PodSpec",))
_STORED = [r for r in RESOURCES if r.stored]
_SIZE = 32
POD = by_kind("v1", "Pod")
assert POD is not None


def grown(resource: Resource, size: int, **options: Any) -> Object:
    """An object of the kind in which everything is ``size`` long."""
    empty_types = _TEMPLATES if resource.kind != "Pod" else frozenset()
    obj: Object = ObjectGenerator(size, empty_types=empty_types, **options).generate(schema_for(resource))
    obj |= {"apiVersion": resource.api_version, "kind": resource.kind}
    metadata = obj["metadata"]
    metadata.update(name="x", uid="x", resourceVersion="1")
    for field in ("managedFields", *(() if resource.namespaced else ("namespace",))):
        metadata.pop(field)
    return obj


@pytest.mark.parametrize("alike", [False, True], ids=["distinct", "alike"])
@pytest.mark.parametrize("resource", _STORED, ids=lambda r: f"{r.plural}.{r.group}")
def test_no_resource_validation_takes_quadratic_time(resource: Resource, alike: bool) -> None:
    strategy = STRATEGIES[resource]

    def work(size: int) -> Callable[[], object]:
        new, old = (
            counted(grown(resource, size, split_fields=alike, identical_strings=alike, first_number=first))
            for first in (0, 1)
        )

        def run() -> None:
            for obj in (new, old):
                strategy.default(obj)
            strategy.validate(new)
            strategy.validate_update(new, old)
            strategy.validate_status_update(new, old)
            strategy.warnings(new)
            strategy.cells(new, 0)

        return run

    assert not superlinear(work, _SIZE)


# --- what is not a rule of a kind ---------------------------------------------------------------------------------


def _reading(size: int) -> Callable[[], object]:
    """A body with an unknown field, so that all are looked for."""
    service = by_kind("v1", "Service")
    assert service is not None
    body = orjson.dumps({**grown(service, size), "unknown": 1})
    return lambda: read_object(body, service)


def _standards(size: int) -> Callable[[], object]:
    pod = counted(grown(POD, size // 4))
    return lambda: violations("restricted", None, pod["metadata"], pod["spec"])


def _owners(size: int) -> Callable[[], object]:
    owners = [{"apiVersion": "v1", "kind": "Node", "name": f"x{i}", "uid": f"x{i}"} for i in range(size)]
    pod = counted({"metadata": {"ownerReferences": owners}})
    return lambda: dedup_owner_references(SimpleNamespace(warnings=[]), pod)  # type: ignore[arg-type]


def _strategic(size: int) -> Callable[[], object]:
    """A patch of every variable of a container that has as many."""
    env = [{"name": f"x{i}", "value": "x"} for i in range(size)]
    pod = {"spec": {"containers": [{"name": "x", "env": env}]}}
    return lambda: strategic.apply(pod, pod, schema_for(POD))


def _annotated_containers(size: int) -> Callable[[], object]:
    """AppArmor's old annotations name containers."""
    name = "container.apparmor.security.beta.kubernetes.io/x"
    pod = grown(POD, 1)
    pod["spec"]["containers"] = [{"name": f"x{i}"} for i in range(size)]
    pod["metadata"]["annotations"] = {f"{name}{i}": "unconfined" for i in range(size)}
    return lambda: STRATEGIES[POD].rules(pod)


def _owned(managers: int) -> Object:
    entries = [
        {
            "manager": f"x{i}", "operation": "Apply", "apiVersion": "v1", "fieldsType": "FieldsV1",
            "fieldsV1": {"f:data": {f"f:x{i}": {}}},
        }
        for i in range(managers)
    ]  # fmt: skip
    metadata = {"name": "x", "namespace": "x", "uid": "x", "managedFields": entries}
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": metadata,
        "data": {f"x{i}": "x" for i in range(managers)},
    }


def _managers(size: int) -> Callable[[], object]:
    """An update that touches the fields of as many managers."""
    resource = by_kind("v1", "ConfigMap")
    assert resource is not None
    live = _owned(size)
    new = {**live, "data": dict.fromkeys(live["data"], "y")}
    return functools.partial(FieldManager(schema_for(resource), "", "v1", "ConfigMap").update, live, new, "me")


def _updaters(size: int) -> Callable[[], object]:
    """A client that says that as many have updated the object, which are more than are remembered."""
    resource = by_kind("v1", "ConfigMap")
    assert resource is not None
    live = _owned(1)
    new = _owned(size)
    for entry in new["metadata"]["managedFields"]:
        entry["operation"] = "Update"
    new["data"]["y"] = "y"
    return functools.partial(FieldManager(schema_for(resource), "", "v1", "ConfigMap").update, live, new, "me")


def _rights(size: int) -> Callable[[], object]:
    """A role that names as many verbs, groups, resources and objects; its maker holds them all, by several rules."""
    held = [Rule((verb,), ("*",), ("*",)) for verb in ("get", "list", "*")]
    names = tuple(f"x{i}" for i in range(size // 8))
    return lambda: missing(held, [Rule(("get", "list", *names), names, names, names)])


def _labels_asked_for(size: int) -> Callable[[], object]:
    """A query with as many requirements, asked of as many objects."""
    selector = parse_labels(",".join(f"!x{i}" for i in range(size)))
    return lambda: [selector.matches({"app": "web"}) for _ in range(size)]


def _fields_asked_for(size: int) -> Callable[[], object]:
    selector = parse_fields(",".join(f"metadata.name!=x{i}" for i in range(size)))
    return lambda: [selector.matches({"metadata.name": "web"}) for _ in range(size)]


def _ports(size: int) -> Callable[[], object]:
    """A pod that wants as many ports of a node as are taken there."""
    wanted, taken = ([("0.0.0.0", "TCP", first + i) for i in range(size)] for first in (1, 10_000))
    return lambda: conflict(wanted, taken)


def _sidecars(size: int) -> Object:
    resources = [{"requests": {f"example.com/x{i}": "1"}} for i in range(size)]
    started = [{"name": f"s{i}", "restartPolicy": "Always", "resources": r} for i, r in enumerate(resources)]
    after = [{"name": f"x{i}", "resources": r} for i, r in enumerate(resources)]
    return {"metadata": {}, "spec": {"containers": [], "initContainers": [*started, *after]}}


_WORK: dict[str, Work] = {
    "reading an object": _reading,
    "the pod security standards": _standards,
    "owners that are named twice": _owners,
    "a strategic merge patch": _strategic,
    "annotations about containers": _annotated_containers,
    "an update that takes fields from many": _managers,
    "more updaters than are remembered": _updaters,
    "whether somebody may hand on a role": _rights,
    "a label selector": _labels_asked_for,
    "a field selector": _fields_asked_for,
    "free ports of a node": _ports,
    "what a quota counts of a pod": lambda size: functools.partial(pod_requests, _sidecars(size)),
    "what the scheduler counts of a pod": lambda size: functools.partial(Requests, _sidecars(size)["spec"]),
}


@pytest.mark.parametrize("work", _WORK.values(), ids=_WORK)
def test_request_cost_is_linear_in_input_size(work: Work) -> None:
    assert not superlinear(work, 2 * _SIZE)


def test_validation_errors_do_not_repeat_a_long_value() -> None:
    """Of two thousand owners only one may be the controller; upstream shows all of them in each complaint."""
    owner = {"apiVersion": "v1", "kind": "Node", "uid": "x", "controller": True}
    pod = grown(POD, 1)
    pod["metadata"]["ownerReferences"] = [{**owner, "name": f"x{i}"} for i in range(2000)]
    found = STRATEGIES[POD].validate(pod)
    assert len(found) > 1900
    refusal: StatusError = invalid(POD, "x", found)
    assert len(orjson.dumps(refusal.status())) < 4 << 20
    assert refusal.message.endswith(" more errors]")
