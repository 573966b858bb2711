"""Gives a hub its own service account in a member, so that the user's credentials are never stored."""

import base64
import contextlib
import time

from minik8s.apimachinery import meta
from minik8s.cli.federation.install import RBAC, apply, named, role_binding
from minik8s.cli.util.errors import print_error
from minik8s.kubeclient.federation import NAMESPACE, account_name
from minik8s.kubeclient.rest import ApiError, Client
from minik8s.kubeclient.transport.wire import TransportError
from minik8s.util import wait

#: Seconds to wait for the member's token controller, and if it seems to have no controller manager at all.
_TOKEN_TIMEOUT = 20.0
_SHORT_TIMEOUT = 2.0
_ONE_YEAR = 365 * 86_400


async def grant(member: Client, hub_id: str) -> None:
    """Create the hub's ServiceAccount and token Secret in a member, and make it a cluster administrator.

    The ClusterRoleBinding owns the other two, so that the hub can remove all three with its last request.
    """
    name = account_name(hub_id)
    await apply(member, "namespaces", named("v1", "Namespace", NAMESPACE))
    subject = {"kind": "ServiceAccount", "name": name, "namespace": NAMESPACE}
    binding = await apply(member, "clusterrolebindings", role_binding(name, "cluster-admin", subject))
    owners = [{"apiVersion": RBAC, "kind": "ClusterRoleBinding", "name": name, "uid": meta.uid(binding)}]
    account = named("v1", "ServiceAccount", name, NAMESPACE)
    secret = named("v1", "Secret", name, NAMESPACE, type="kubernetes.io/service-account-token")
    secret["metadata"]["annotations"] = {"kubernetes.io/service-account.name": name}
    for plural, obj in (("serviceaccounts", account), ("secrets", secret)):
        obj["metadata"]["ownerReferences"] = owners
        await apply(member, plural, obj)


async def token(member: Client, hub_id: str) -> bytes:
    """Return a token of the hub's account: the Secret's, which does not expire, or else a requested one."""
    name = account_name(hub_id)
    began = time.monotonic()
    async for _ in wait.AsyncAttempts(_TOKEN_TIMEOUT, 0.1, member.sleep):
        secret = await member.resource("v1", "secrets").get(name, NAMESPACE)
        if encoded := (secret.get("data") or {}).get("token"):
            return base64.b64decode(encoded)
        if time.monotonic() > began + _SHORT_TIMEOUT and not await _has_controllers(member):
            break
    request = {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {"expirationSeconds": _ONE_YEAR},
    }
    issued = await member.resource("v1", "serviceaccounts").create(request, NAMESPACE, name=name, subresource="token")
    expiry = issued["status"]["expirationTimestamp"]
    print_error(
        f"Warning: no token controller answers in the member, so its token expires at {expiry}: join again by then"
    )
    return str(issued["status"]["token"]).encode()


async def _has_controllers(member: Client) -> bool:
    """Return whether a controller manager has ever run in a cluster, judging by the ServiceAccounts it makes."""
    accounts = await member.resource("v1", "serviceaccounts").list("kube-system", limit=1)
    return bool(accounts["items"])


async def revoke(member: Client, hub_id: str) -> None:
    """Undo :func:`grant` in the member cluster, as a best effort: it may be unreachable."""
    for api_version, plural, namespace in (
        ("v1", "secrets", NAMESPACE),
        ("v1", "serviceaccounts", NAMESPACE),
        (RBAC, "clusterrolebindings", None),
    ):
        with contextlib.suppress(ApiError, TransportError):
            await member.resource(api_version, plural).delete(account_name(hub_id), namespace)
