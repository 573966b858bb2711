"""Selects ClusterTrustBundles for pods, and merges their certificates. Upstream: ``pkg/kubelet/clustertrustbundle``."""

from collections.abc import Callable
from functools import lru_cache

from cryptography.hazmat.primitives.serialization import Encoding

from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.apimachinery.selectors import from_label_selector
from minik8s.kubeclient import Client, Informer
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.kubelet.volumes.sharedwatch import SharedWatch
from minik8s.net.x509 import loading


class ClusterTrustBundleManager:
    """Watches the bundles while a pod projects one, and calls ``on_change(uid)`` for each such pod after a change."""

    def __init__(self, client: Client, on_change: Callable[[str], None]) -> None:
        self._bundles = client.resource("certificates.k8s.io/v1", "clustertrustbundles")
        self._on_change = on_change
        self._watch = SharedWatch(self._new_informer)

    def _new_informer(self) -> Informer:
        informer = Informer(self._bundles, transform=without_managed_fields)
        informer.on_any(self._changed)
        return informer

    def _changed(self, _bundle: Object) -> None:
        for uid in sorted(self._watch.uids):
            self._on_change(uid)

    async def trust_anchors(self, uid: str, source: ReadOnlyObject) -> bytes:
        """Return the distinct certificates of the bundles that a source selects, as PEM.

        Raises VolumeError if it selects none and is not optional.
        """
        informer = await self._watch.join(uid)
        if "name" in source:
            named = informer.get(source["name"])
            bundles = [] if named is None else [named]
            missing = f'clustertrustbundle.certificates.k8s.io "{source["name"]}" not found'
        else:
            selector = from_label_selector(source.get("labelSelector"))  # an absent selector matches nothing
            signed = (bundle for bundle in informer.list() if bundle["spec"].get("signerName") == source["signerName"])
            bundles = [bundle for bundle in signed if selector.matches(bundle["metadata"].get("labels") or {})]
            missing = "combination of signerName and labelSelector matched zero ClusterTrustBundles"
            if source["signerName"] == "kubernetes.io/kube-apiserver-serving":
                missing += ": none is published for this signer, so mount the ConfigMap kube-root-ca.crt"
        if not bundles and not source.get("optional"):
            raise VolumeError(missing)
        return _merge(frozenset(bundle["spec"]["trustBundle"] for bundle in bundles))

    def forget(self, uid: str) -> None:
        self._watch.leave(uid)

    async def close(self) -> None:
        await self._watch.close()


def pem_certificates(text: str) -> list[bytes]:
    """Return each certificate of a PEM text, without the comments around it. Raises VolumeError for a bad one."""
    try:
        return [certificate.public_bytes(Encoding.PEM) for certificate in loading.all_from_pem(text.encode())]
    except ValueError as error:
        raise VolumeError(f"cannot parse certificates: {error}") from None


@lru_cache(16)
def _merge(bundles: frozenset[str]) -> bytes:
    return b"".join(sorted({certificate for bundle in bundles for certificate in pem_certificates(bundle)}))
