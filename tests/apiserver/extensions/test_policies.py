"""Mutating admission policies receive custom resources in the version that their rules name."""

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.admission.mutating import Configure, apply, configure  # noqa: F401
from tests.apiserver.conftest import Api
from tests.apiserver.extensions.definitions import DEFINITIONS, establish
from tests.apiserver.extensions.made import definition, instance, version

#: The store implementation makes no difference here.
pytestmark = pytest.mark.parametrize("server", ["etcd_raft"], indirect=True)


async def test_a_mutating_policy_applies_to_custom_resources(
    api: Api,
    configure: Configure,  # noqa: F811
    namespace: str,
) -> None:
    scale: Object = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    crd = definition("robots", "Robot", version("v1", subresources={"scale": scale}), version("v2", storage=False))
    group = crd["spec"]["group"]
    await establish(api, crd)
    robots = {"operations": ["*"], "apiGroups": [group], "apiVersions": ["v1"], "resources": ["robots", "robots/scale"]}
    maps = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
    most = "object.kind == 'ConfigMap' ? Object{} : Object{spec: Object.spec{replicas: 4}}"
    await configure(apply(most), matchConstraints={"resourceRules": [robots, maps]})

    v1, v2 = (f"/apis/{group}/{v}/namespaces/{namespace}/robots" for v in ("v1", "v2"))
    made = await api.create(v2, instance(crd, at="v2"))
    scaled = await api.patch(f"{v1}/mine/scale", {"spec": {"replicas": 9}})
    changed = await api.patch(f"{v1}/mine", {"spec": {"replicas": 5}})

    assert (made["apiVersion"], made["spec"]["replicas"]) == (f"{group}/v2", 4)
    assert scaled["spec"] == {"replicas": 4}
    assert changed["spec"]["replicas"] == 4
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")


async def test_a_mutating_policy_changes_one_to_true(
    api: Api,
    configure: Configure,  # noqa: F811
    namespace: str,
) -> None:
    crd = definition("flags", "Flag", version("v1", {"type": "object", "x-kubernetes-preserve-unknown-fields": True}))
    path = await establish(api, crd)
    flags = {
        "operations": ["CREATE"],
        "apiGroups": [crd["spec"]["group"]],
        "apiVersions": ["v1"],
        "resources": ["flags"],
    }
    maps = {"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}
    change = "object.kind == 'ConfigMap' ? Object{} : Object{spec: Object.spec{enabled: true}}"
    await configure(apply(change), matchConstraints={"resourceRules": [flags, maps]})
    made = await api.create(f"{path}/namespaces/{namespace}/flags", instance(crd, enabled=1))
    assert made["spec"]["enabled"] is True
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")
