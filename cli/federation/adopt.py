"""``mk8s federation join --adopt``: takes over the copies that a former hub has left in a member."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli.federation.install import RBAC
from minik8s.kubeclient import discovery
from minik8s.kubeclient.federation import ADOPTED, HUB_LABEL, NAMESPACE, TEMPLATE_UID, account_name
from minik8s.kubeclient.rest import ApiError, Client, ResourceClient

_ACCOUNT_PREFIX = account_name("")
_VERBS = frozenset({"list", "patch"})


async def other_hubs(member: Client, hub_id: str) -> list[str]:
    """Return the short IDs of the other hubs that have an account in a member."""
    bindings = (await member.resource(RBAC, "clusterrolebindings", metadata_only=True).list())["items"]
    names = [name for name in map(meta.name, bindings) if name != account_name(hub_id)]
    return [name.removeprefix(_ACCOUNT_PREFIX) for name in names if name.startswith(_ACCOUNT_PREFIX)]


async def copies_of(member: Client, former: str) -> list[tuple[ResourceClient, Object]]:
    """Return the metadata of the copies of the hub whose ID starts with ``former``, each with its kind's client."""
    copies = []
    for kind in await discovery.preferred(member):
        if kind.namespaced and kind.verbs >= _VERBS:
            api = member.resource(kind.api_version, kind.plural, metadata_only=True)
            for obj in (await api.list(label_selector=HUB_LABEL))["items"]:
                is_copy = TEMPLATE_UID in meta.annotations(obj) and meta.controller_of(obj) is None
                if is_copy and meta.labels(obj)[HUB_LABEL].startswith(former):
                    copies.append((api, obj))
    return copies


async def adopt(member: Client, former: str, hub_id: str) -> int:
    """Remove a former hub's account, so that it can write no more, and mark its copies as ours. Return their number.

    The add-on deletes no adopted copy, and updates it in place once the hub has its template.
    """
    for api_version, plural, namespace in (
        (RBAC, "clusterrolebindings", None),
        ("v1", "secrets", NAMESPACE),
        ("v1", "serviceaccounts", NAMESPACE),
    ):
        try:
            await member.resource(api_version, plural).delete(account_name(former), namespace)
        except ApiError as error:
            if not error.not_found:
                raise
    copies = await copies_of(member, former)
    patch = {"metadata": {"labels": {HUB_LABEL: hub_id}, "annotations": {TEMPLATE_UID: ADOPTED}}}
    for api, obj in copies:
        await api.patch(meta.name(obj), patch, meta.namespace(obj))
    return len(copies)
