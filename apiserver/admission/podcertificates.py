"""NodeRestriction's check of a PodCertificateRequest. Signers trust the identities in a request, so a kubelet may
state only those of a pod that is bound to its node.

Upstream: ``admitPodCertificateRequest`` in ``plugin/pkg/admission/noderestriction``.
"""

from typing import Any

from minik8s.apimachinery import errors, v1
from minik8s.apimachinery.errors import quote
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.context import Context


async def check_request(context: Context, node: str, attributes: Attributes[v1.PodCertificateRequest]) -> str | None:
    """Return why ``node`` may not make the request, or None if it may.

    Raises 500 for a missing object or a wrong UID: the cache may be behind, so a retry can succeed.
    """
    if attributes.operation != "CREATE" or attributes.obj is None:
        return f"unexpected operation {attributes.operation}"
    spec = attributes.obj.get("spec") or {}
    if spec.get("nodeName") != node:
        requested_node = quote(spec.get("nodeName", ""))
        return f"PodCertificateRequest.Spec.NodeName={requested_node}, which is not the requesting node {quote(node)}"
    _get_with_uid(context, "nodes", "", node, spec.get("nodeUID", ""))

    pod: v1.Pod = _get_with_uid(context, "pods", attributes.namespace, spec.get("podName", ""), spec.get("podUID", ""))
    pod_name = quote(f"{attributes.namespace}/{spec['podName']}")
    if pod["spec"].get("nodeName") != node:
        return f"pod {pod_name} is not running on node {quote(node)} named in the PodCertificateRequest"
    if "kubernetes.io/config.mirror" in (pod["metadata"].get("annotations") or {}):
        return f"pod {pod_name} is a mirror pod"

    account = pod["spec"].get("serviceAccountName", "")
    if spec.get("serviceAccountName", "") != account:
        return (
            f"PodCertificateRequest for pod {pod_name} contains serviceAccountName "
            f"({quote(spec.get('serviceAccountName', ''))}) that differs from running pod ({quote(account)})"
        )
    _get_with_uid(context, "serviceaccounts", attributes.namespace, account, spec.get("serviceAccountUID", ""))

    signer = spec.get("signerName", "")
    if signer in _signers(pod) or await _is_granted(context, attributes, signer, account):
        return None
    return f"pod {pod_name} does not mount a podCertificate projected volume for signer {quote(signer)}"


def _get_with_uid(context: Context, plural: str, namespace: str, name: str, uid: str) -> Any:
    """Return the cached object that the request names, if it has the UID that the request states."""
    endpoint = context.endpoint("", plural)
    entry = endpoint.cache.get(endpoint.key(namespace, name))
    if entry is None:
        raise errors.internal(f"{plural} {quote(name)} named in the PodCertificateRequest not found")
    cached = endpoint.decode_entry(entry)
    if cached["metadata"]["uid"] != uid:
        raise errors.internal(f"PodCertificateRequest names UID {quote(uid)}, which {plural} {quote(name)} lacks")
    return cached


def _signers(pod: v1.Pod) -> set[str]:
    """Return the signers that the pod's projected volumes request certificates from."""
    signers = set()
    for volume in pod["spec"].get("volumes") or ():
        for source in (volume.get("projected") or {}).get("sources") or ():
            if "podCertificate" in source:
                signers.add(source["podCertificate"]["signerName"])
    return signers


async def _is_granted(
    context: Context, attributes: Attributes[v1.PodCertificateRequest], signer: str, account: str
) -> bool:
    """Return whether a role lets the node use the signer for the service account, without a volume that names it."""
    action = Action(
        "request-serviceaccounts-podcertificate-signer",
        attributes.resource.group,
        signer.replace("/", ":"),
        namespace=attributes.namespace,
        name=account,
    )
    return await context.authorizer.permits(attributes.user, action)
