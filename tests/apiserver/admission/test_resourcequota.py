"""The ResourceQuota plugin's memory of its own writes until the watch cache has them."""

from typing import Any

import pytest

from minik8s.api.resourcequota import PodEvaluator
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.lister import Lister
from minik8s.apiserver.admission.resourcequota import ResourceQuota, check_request
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.cacher.resource_cache import ResourceCache
from minik8s.apiserver.registry import STRATEGIES
from tests.holding import grown, held

QUOTAS, CONFIG_MAPS = lookup("", "v1", "resourcequotas"), lookup("", "v1", "configmaps")


class Endpoint:
    """A fake quota endpoint whose store accepts every write, and whose cache sees it later."""

    def __init__(self) -> None:
        assert QUOTAS is not None
        self.resource, self.store = QUOTAS, self
        self.cache = ResourceCache(QUOTAS, STRATEGIES[QUOTAS].selectable_fields)
        self.cache.load([], 1)
        self.revision = 1
        self.news: list[tuple[str, bytes, int]] = []

    def storage_key(self, key: str) -> str:
        return key

    def encode(self, obj: Any) -> bytes:
        return self.cache.codec.encode(obj)

    async def replace(self, key: str, value: bytes, expected: int) -> int:
        self.revision += 1
        self.news.append((key, value, self.revision))
        return self.revision

    def tell(self) -> None:
        while self.news:
            self.cache.put(*self.news.pop(0))


async def test_deleted_quota_is_dropped_from_the_plugins_write_cache() -> None:
    endpoint = Endpoint()
    plugin = ResourceQuota(endpoint, Lister(endpoint.cache))  # type: ignore[arg-type]
    assert CONFIG_MAPS is not None

    async def round_of_namespaces(letter: str) -> None:
        for number in range(20):
            metadata = {"name": "q", "namespace": f"{letter}{number}", "uid": f"{letter}{number}"}
            quota = {
                "metadata": metadata,
                "spec": {},
                "status": {"hard": {"configmaps": "5"}, "used": {"configmaps": "0"}},
            }
            key = f"{letter}{number}/q"
            endpoint.revision += 1
            endpoint.cache.put(key, endpoint.encode(quota), endpoint.revision)
            made = {"metadata": {"name": "c", "namespace": metadata["namespace"]}}
            user: Any = None
            await plugin.validate(Attributes("CREATE", CONFIG_MAPS, made, None, user, namespace=metadata["namespace"]))
            assert endpoint.news, "the quota is charged"
            endpoint.tell()
            endpoint.revision += 1
            endpoint.cache.remove(key, endpoint.revision)
        endpoint.cache.history.reset(endpoint.revision)

    await round_of_namespaces("a")
    before = held(plugin)
    await round_of_namespaces("b")
    assert not grown(before, held(plugin), 20)


@pytest.mark.parametrize(
    ("plural", "scope", "change"),
    [
        ("pods", {"scopeName": "Terminating", "operator": "Exists"}, {"activeDeadlineSeconds": 5}),
        (
            "persistentvolumeclaims",
            {"scopeName": "VolumeAttributesClass", "operator": "In", "values": ["gold"]},
            {"volumeAttributesClassName": "gold"},
        ),
    ],
)
async def test_update_that_moves_an_object_into_a_scope_is_charged_in_full(plural, scope, change) -> None:
    endpoint = Endpoint()
    quota = {
        "metadata": {"name": "q", "namespace": "a", "uid": "1"},
        "spec": {"hard": {plural: "1"}, "scopeSelector": {"matchExpressions": [scope]}},
        "status": {"hard": {plural: "1"}, "used": {plural: "1"}},
    }
    assert STRATEGIES[QUOTAS].rules(quota) == []
    endpoint.cache.put("a/q", endpoint.encode(quota), 2)
    plugin = ResourceQuota(endpoint, Lister(endpoint.cache))
    outside = {"metadata": {"name": "x"}, "spec": {"containers": []}}
    inside = {**outside, "spec": {**outside["spec"], **change}}

    async def update(new, old) -> None:
        await plugin.validate(Attributes("UPDATE", lookup("", "v1", plural), new, old, User("u"), namespace="a"))

    await update(inside, inside)
    await update(outside, inside)
    with pytest.raises(StatusError, match=f"exceeded quota: q, requested: {plural}=1"):
        await update(inside, outside)


def test_limited_scope_may_be_used_only_under_a_quota_for_it() -> None:
    scope = {"scopeName": "PriorityClass", "operator": "In", "values": ["critical"]}
    quota = {"metadata": {"name": "q"}, "spec": {"scopeSelector": {"matchExpressions": [scope]}}}

    def create(priority: str, *quotas) -> None:
        pod = {"metadata": {"name": "x"}, "spec": {"containers": [], "priorityClassName": priority}}
        attributes = Attributes("CREATE", lookup("", "v1", "pods"), pod, None, User("u"), namespace="a")
        limited = [{"resource": "pods", "matchScopes": [scope]}]
        check_request(list(quotas), [{}] * len(quotas), PodEvaluator(), attributes, limited)

    create("ordinary")
    create("critical", quota)
    with pytest.raises(StatusError, match=r"to match these scopes: \[\{PriorityClass In \[critical\]\}\]"):
        create("critical")


@pytest.mark.parametrize(("generation", "charged"), [(2, "1"), (3, "64")])
def test_infeasible_resize_is_not_charged_but_the_next_one_is(generation: int, charged: str) -> None:
    infeasible = {"type": "PodResizePending", "status": "True", "reason": "Infeasible", "observedGeneration": 2}
    actual = {"name": "app", "resources": {"requests": {"cpu": "1"}}}
    pod = {
        "metadata": {"generation": generation},
        "spec": {"containers": [{"name": "app", "resources": {"requests": {"cpu": "64"}}}]},
        "status": {"conditions": [infeasible], "containerStatuses": [actual]},
    }
    assert str(PodEvaluator().usage(pod)["requests.cpu"]) == charged
