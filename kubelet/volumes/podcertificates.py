"""Requests certificates for pods from their signers, and renews them. Upstream: ``pkg/kubelet/podcertificate``.

Each ``podCertificate`` source gets a new key and a PodCertificateRequest, and again when the signer's
``beginRefreshAt`` has passed. Keys exist only in memory and in the pod's volume, so a restarted kubelet asks anew.
"""

import asyncio
import base64
import logging
from collections.abc import Callable
from dataclasses import dataclass, field

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object, ReadOnlyObject, parse_time
from minik8s.kubeclient import ApiError, Client, Informer, TransportError
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.kubelet.events import RecordEvent
from minik8s.kubelet.volumes.payload import VolumeError
from minik8s.kubelet.volumes.sharedwatch import SharedWatch
from minik8s.kubelet.volumes.trustbundles import pem_certificates
from minik8s.util.errors import error_text
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

_JITTER_SECONDS = 300.0  # keeps pods that started together from renewing together
_ASSUME_DELETED_SECONDS = 600.0  # for a request that the watch never showed
_OVERDUE_SECONDS = 600.0
_RETRY_SECONDS = 20.0
_NEW_KEY: dict[str, Callable[[], CertificateIssuerPrivateKeyTypes]] = {
    "RSA3072": lambda: rsa.generate_private_key(65537, 3072),
    "RSA4096": lambda: rsa.generate_private_key(65537, 4096),
    "ECDSAP256": lambda: ec.generate_private_key(ec.SECP256R1()),
    "ECDSAP384": lambda: ec.generate_private_key(ec.SECP384R1()),
    "ECDSAP521": lambda: ec.generate_private_key(ec.SECP521R1()),
    "ED25519": ed25519.Ed25519PrivateKey.generate,
}


@dataclass(frozen=True, slots=True)
class Credentials:
    """A private key and its certificate chain, both as PEM. The times are in seconds since the epoch."""

    key: bytes = field(repr=False)
    chain: bytes
    refresh_at: float
    not_after: float


@dataclass(slots=True)
class _Pending:
    """A request that its signer has not answered. ``name`` is ``namespace/name``."""

    name: str
    key: bytes = field(repr=False)
    abandon_at: float


@dataclass(slots=True)
class _Projection:
    """The state of one source. ``refusal`` is set for good once a signer has denied or failed a request."""

    issued: Credentials | None = None
    pending: _Pending | None = None
    refusal: str = ""
    warned: set[str] = field(default_factory=set)


class PodCertificateManager:
    """Holds pods' credentials, and calls ``on_change(uid)`` when one of a pod's requests changes."""

    def __init__(
        self,
        client: Client,
        get_node: Callable[[], v1.Node | None],
        on_change: Callable[[str], None],
        record_event: RecordEvent,
    ) -> None:
        self._requests = client.resource("certificates.k8s.io/v1", "podcertificaterequests")
        self._accounts = client.resource("v1", "serviceaccounts")
        self._get_node = get_node
        self._on_change = on_change
        self._record_event = record_event
        self._watch = SharedWatch(self._new_informer)
        self._projections: dict[str, dict[tuple[str, int], _Projection]] = {}

    def _node(self) -> v1.Node:
        node = self._get_node()
        if not node or not node["metadata"].get("uid"):
            raise VolumeError("the node is not registered yet")
        return node

    def _new_informer(self) -> Informer:
        selector = f"spec.nodeName={self._node()['metadata']['name']}"
        informer = Informer(self._requests, field_selector=selector, transform=without_managed_fields)
        informer.on(delete=self._deleted)
        informer.on_any(lambda request: self._on_change(request["spec"]["podUID"]))
        return informer

    def _deleted(self, request: Object) -> None:
        for projection in self._projections.get(request["spec"]["podUID"], {}).values():
            if projection.pending is not None and projection.pending.name == meta.key(request):
                projection.pending.abandon_at = 0.0

    async def credentials(self, pod: v1.Pod, position: tuple[str, int], source: ReadOnlyObject) -> Credentials:
        """Return the credentials for the source at ``position`` (volume name, index), and request new ones when due.

        Raises VolumeError until the first are issued. After that a failed renewal leaves the pod with the old ones.
        """
        uid = pod["metadata"]["uid"]
        projection = self._projections.setdefault(uid, {}).setdefault(position, _Projection())
        try:
            self._collect(pod, projection, await self._watch.join(uid))
            if _needs_request(projection):
                projection.pending = await self._request(pod, source)
        except (ApiError, TransportError, VolumeError) as error:
            problem = f"while creating PodCertificateRequest: {error_text(error)}"
            if projection.issued is None:
                raise VolumeError(problem) from None
            log.warning("certificate of pod %s not renewed: %s", meta.key(pod), problem)
        if projection.issued is None:
            raise VolumeError(projection.refusal or "credential bundle is not issued yet")
        self._warn_if_stale(pod, projection.issued, projection.warned)
        return projection.issued

    def _collect(self, pod: v1.Pod, projection: _Projection, requests: Informer) -> None:
        """Take the signer's answer to the pending request, if there is one."""
        pending = projection.pending
        if pending is None:
            return
        request = requests.get(pending.name)
        if request is None:
            if current_world().time() >= pending.abandon_at:
                projection.pending = None
            return
        status = request.get("status") or {}
        for condition in status.get("conditions") or ():
            if condition["type"] == "Issued":
                projection.issued = _issued(pending.key, status)
                projection.warned.clear()
            else:
                outcome = condition["type"].lower()
                detail = f"reason={quote(condition.get('reason', ''))} message={quote(condition.get('message', ''))}"
                projection.refusal = f"PodCertificateRequest was permanently {outcome}: {detail}"
                message = f"PodCertificateRequest {pending.name} {outcome}: {detail}"
                self._record_event(pod, "Warning", condition["type"], message)
            projection.pending = None

    async def _request(self, pod: v1.Pod, source: ReadOnlyObject) -> _Pending:
        """Generate a key and create a PodCertificateRequest for it, owned by the pod."""
        metadata = pod["metadata"]
        node = self._node()["metadata"]
        account = await self._accounts.get(pod["spec"].get("serviceAccountName") or "default", metadata["namespace"])
        key, stub = await asyncio.to_thread(_new_key, source["keyType"])  # RSA takes seconds
        spec = {
            "signerName": source["signerName"],
            "podName": metadata["name"],
            "podUID": metadata["uid"],
            "serviceAccountName": account["metadata"]["name"],
            "serviceAccountUID": account["metadata"]["uid"],
            "nodeName": node["name"],
            "nodeUID": node["uid"],
            "stubPKCS10Request": base64.b64encode(stub).decode(),
        }
        if "maxExpirationSeconds" in source:
            spec["maxExpirationSeconds"] = source["maxExpirationSeconds"]
        if "userAnnotations" in source:
            spec["unverifiedUserAnnotations"] = source["userAnnotations"]
        owner = {"apiVersion": "v1", "kind": "Pod", "name": metadata["name"], "uid": metadata["uid"]}
        created = await self._requests.create(
            {
                "apiVersion": "certificates.k8s.io/v1",
                "kind": "PodCertificateRequest",
                "metadata": {"namespace": metadata["namespace"], "generateName": "req-", "ownerReferences": [owner]},
                "spec": spec,
            }
        )
        return _Pending(meta.key(created), key, current_world().time() + _ASSUME_DELETED_SECONDS)

    def _warn_if_stale(self, pod: v1.Pod, issued: Credentials, warned: set[str]) -> None:
        for reason, message, deadline in (
            ("CertificateOverdueForRefresh", "PodCertificate refresh overdue", issued.refresh_at + _OVERDUE_SECONDS),
            ("CertificateExpired", "PodCertificate expired", issued.not_after),
        ):
            if current_world().time() > deadline and reason not in warned:
                warned.add(reason)
                self._record_event(pod, "Warning", reason, message)

    def renewal_in(self, uid: str) -> float | None:
        """Return the seconds until one of the pod's certificates is due, or a renewal in progress is checked again."""
        projections = self._projections.get(uid, {}).values()
        due = [
            projection.issued.refresh_at
            for projection in projections
            if projection.issued is not None and not projection.refusal
        ]
        if not due:
            return None
        seconds = min(due) - current_world().time()
        return seconds if seconds > 0 else _RETRY_SECONDS

    def forget(self, uid: str) -> None:
        self._projections.pop(uid, None)
        self._watch.leave(uid)

    async def close(self) -> None:
        await self._watch.close()


def _needs_request(projection: _Projection) -> bool:
    if projection.pending is not None or projection.refusal:
        return False
    return projection.issued is None or current_world().time() >= projection.issued.refresh_at


def _issued(key: bytes, status: Object) -> Credentials:
    return Credentials(
        key=key,
        chain=b"".join(pem_certificates(status["certificateChain"])),
        refresh_at=parse_time(status["beginRefreshAt"]) + current_world().random.uniform(0, _JITTER_SECONDS),
        not_after=parse_time(status["notAfter"]),
    )


def _new_key(key_type: str) -> tuple[bytes, bytes]:
    """Generate a key. Return it as PKCS#8 PEM, and an empty DER certificate request that proves its possession."""
    key = _NEW_KEY[key_type]()
    digest = None if isinstance(key, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    stub = x509.CertificateSigningRequestBuilder(x509.Name([])).sign(key, digest)
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()), stub.public_bytes(Encoding.DER)
