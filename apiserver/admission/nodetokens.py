"""NodeRestriction's check of a TokenRequest's audience. Other systems trust the cluster's tokens, so a kubelet gets
only those that it must hand to a pod or to the pod's CSI drivers.

Upstream: ``validateNodeServiceAccountAudience`` in ``plugin/pkg/admission/noderestriction``.
"""

from collections.abc import Iterator

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.context import Context

#: The verb that grants an audience. The rule's resource is the audience, and its name the service account.
_GRANT = "request-serviceaccounts-token-audience"


async def check_audience(context: Context, attributes: Attributes, pod: Object, audiences: list[str]) -> str | None:
    """Return why the node may not have a token of ``pod`` for ``audiences``, or None if it may.

    No audience stands for the API server's own, which a volume asks for by naming none.
    """
    if len(audiences) > 1:
        return "node may only request 0 or 1 audiences"
    audience = audiences[0] if audiences else ""
    if audience in _audiences(context, pod):
        return None
    await context.cacher.consistent()  # a claim, volume or driver may be newer than the cache
    if audience in _audiences(context, pod):
        return None
    action = Action(_GRANT, resource=audience, namespace=attributes.namespace, name=attributes.name)
    if await context.authorizer.permits(attributes.user, action):
        return None
    return (
        f"audience {quote(audience)} not found in pod spec volume, "
        f"{attributes.user.name} is not authorized to request tokens for this audience"
    )


def cached(context: Context, group: str, plural: str, namespace: str, name: str) -> Object | None:
    """Return an object from the watch cache, or None."""
    endpoint = context.endpoint(group, plural)
    entry = endpoint.cache.get(endpoint.key(namespace, name))
    return None if entry is None else endpoint.decode_entry(entry)


def _audiences(context: Context, pod: Object) -> Iterator[str]:
    """Yield the audiences of the pod's projected tokens, and those that the drivers of its CSI volumes request."""
    for volume in pod["spec"].get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            if "serviceAccountToken" in source:
                yield source["serviceAccountToken"].get("audience", "")
        name = _driver_name(context, pod, volume)
        driver = cached(context, "storage.k8s.io", "csidrivers", "", name) if name else None
        if driver is not None:
            yield from (request.get("audience", "") for request in driver["spec"].get("tokenRequests") or ())


def _driver_name(context: Context, pod: Object, volume: Object) -> str:
    """Return the name of the CSI driver that mounts one of the pod's volumes, or "" if there is none."""
    if "ephemeral" in volume:
        claim_name = f"{meta.name(pod)}-{volume['name']}"
    elif "persistentVolumeClaim" in volume:
        claim_name = volume["persistentVolumeClaim"]["claimName"]
    else:
        return str((volume.get("csi") or {}).get("driver", ""))
    claim = cached(context, "", "persistentvolumeclaims", meta.namespace(pod), claim_name)
    if claim is None:
        return ""
    bound = cached(context, "", "persistentvolumes", "", claim["spec"].get("volumeName", ""))
    return "" if bound is None else str((bound["spec"].get("csi") or {}).get("driver", ""))
