"""Admission webhooks receive custom resources in the version that their rules name."""

from minik8s.apimachinery.meta import Object
from tests.apiserver.admission.webhook_server import WebhookServer, patch
from tests.apiserver.admission.webhooks import Configure, configure, hooks  # noqa: F401
from tests.apiserver.conftest import Api
from tests.apiserver.extensions.definitions import DEFINITIONS, establish
from tests.apiserver.extensions.made import definition, instance, version


async def test_a_mutating_webhook_applies_to_custom_resources(
    api: Api,
    hooks: WebhookServer,  # noqa: F811
    configure: Configure,  # noqa: F811
    namespace: str,
) -> None:
    scale: Object = {"specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"}
    crd = definition("robots", "Robot", version("v1", subresources={"scale": scale}), version("v2", storage=False))
    group = crd["spec"]["group"]
    await establish(api, crd)
    change = hooks.on("/change", patch({"op": "add", "path": "/spec/replicas", "value": 4}))
    rule = {"operations": ["*"], "apiGroups": [group], "apiVersions": ["v1"], "resources": ["robots", "robots/scale"]}
    await configure("mutating", {"clientConfig": change, "rules": [rule]})

    v1, v2 = (f"/apis/{group}/{v}/namespaces/{namespace}/robots" for v in ("v1", "v2"))
    made = await api.create(v2, instance(crd, at="v2"))
    assert (made["apiVersion"], made["spec"]["replicas"]) == (f"{group}/v2", 4)
    (asked,) = hooks.asked["/change"]
    assert (asked["object"]["apiVersion"], asked["requestKind"]["version"]) == (f"{group}/v1", "v2")
    scaled = await api.patch(f"{v1}/mine/scale", {"spec": {"replicas": 9}})
    assert scaled["spec"] == {"replicas": 4}
    assert hooks.asked["/change"][1]["object"]["kind"] == "Scale"
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")
