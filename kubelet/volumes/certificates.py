"""The ``clusterTrustBundle`` and ``podCertificate`` sources of projected volumes. Imported on first use."""

from collections.abc import Callable

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import ReadOnlyObject
from minik8s.kubeclient import Client
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.volumes.podcertificates import Credentials, PodCertificateManager
from minik8s.kubelet.volumes.trustbundles import ClusterTrustBundleManager


class CertificateProjections:
    """Provides the files of both sources, and calls ``on_change(uid)`` when those of a pod may have changed."""

    def __init__(
        self,
        client: Client,
        get_node: Callable[[], v1.Node | None],
        on_change: Callable[[str], None],
        record_event: RecordEvent,
    ) -> None:
        self._bundles = ClusterTrustBundleManager(client, on_change)
        self._certificates = PodCertificateManager(client, get_node, on_change, record_event)

    async def contents(self, pod: v1.Pod, volume: ReadOnlyObject) -> dict[int, dict[str, bytes]]:
        """Return the contents by path of each such source, by its index. Raises VolumeError until all are there."""
        contents_by_index = {}
        for index, source in enumerate(volume["projected"]["sources"]):
            if bundle := source.get("clusterTrustBundle"):
                contents_by_index[index] = {
                    bundle["path"]: await self._bundles.trust_anchors(pod["metadata"]["uid"], bundle)
                }
            elif certificate := source.get("podCertificate"):
                credentials = await self._certificates.credentials(pod, (volume["name"], index), certificate)
                contents_by_index[index] = _credential_files(certificate, credentials)
        return contents_by_index

    def renewal_in(self, uid: str) -> float | None:
        """Return the seconds until one of the pod's certificates needs attention, or None if it has none."""
        return self._certificates.renewal_in(uid)

    def forget(self, uid: str) -> None:
        self._bundles.forget(uid)
        self._certificates.forget(uid)

    async def close(self) -> None:
        await self._bundles.close()
        await self._certificates.close()


def _credential_files(source: ReadOnlyObject, credentials: Credentials) -> dict[str, bytes]:
    contents = {
        "credentialBundlePath": credentials.key + credentials.chain,
        "keyPath": credentials.key,
        "certificateChainPath": credentials.chain,
    }
    return {source[field]: data for field, data in contents.items() if source.get(field)}
