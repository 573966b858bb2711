"""Announces the cluster's registry to tools such as Tilt, in the ConfigMap of KEP-1755."""

from minik8s.kubeclient import Client
from minik8s.kubeclient.rest import APPLY_PATCH

_OURS = {"app.kubernetes.io/managed-by": "minik8s"}
_NAME = "local-registry-hosting"


async def announce(client: Client, address: str) -> None:
    """Announce the registry at ``address``. Without one, withdraw our announcement, and keep a user's own."""
    maps = client.resource("v1", "configmaps")
    if not address:
        found = await maps.list(namespace="kube-public", field_selector=f"metadata.name={_NAME}")
        if any(_OURS.items() <= (each["metadata"].get("labels") or {}).items() for each in found["items"]):
            await maps.delete(_NAME, namespace="kube-public")
        return
    fields = ("host", "hostFromContainerRuntime", "hostFromClusterNetwork")
    hosting = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": _NAME, "namespace": "kube-public", "labels": _OURS},
        "data": {"localRegistryHosting.v1": "".join(f'{field}: "{address}"\n' for field in fields)},
    }
    await maps.patch(_NAME, hosting, "kube-public", content_type=APPLY_PATCH, field_manager="minik8s", force=True)
