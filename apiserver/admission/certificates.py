"""Admission of certificate requests: records the requestor, authorizes approval and signing per signer, and rejects
``system:masters``.

Upstream: ``plugin/pkg/admission/certificates``.
"""

from base64 import b64decode
from typing import Any, Final, override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.errors import forbidden_field, invalid, quote
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.authentication.user import MASTERS_GROUP
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer

_GROUP = "certificates.k8s.io"
_REQUESTS = "certificatesigningrequests"
_FIELDS: Final = ("username", "uid", "groups", "extra")
_CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"


class CertificateRequestor(Plugin):
    """Writes the authenticated user into a new CertificateSigningRequest. Signers rely on these fields, so the client
    cannot set them.
    """

    resources = frozenset({_REQUESTS})
    handles = frozenset({"CREATE"})

    @override
    async def admit(self, attributes: Attributes[v1.CertificateSigningRequest]) -> None:
        if attributes.resource_path != _REQUESTS or attributes.obj is None:
            return
        spec = attributes.obj.setdefault("spec", {})
        user = attributes.user
        meta.copy_fields(spec, {}, *_FIELDS)  # drop what the client says of itself
        spec["username"] = user.name
        if user.uid:
            spec["uid"] = user.uid
        if user.groups:
            spec["groups"] = list(user.groups)
        if user.extra:
            spec["extra"] = {key: list(values) for key, values in user.extra.items()}


class _SignerAuthorization(Plugin):
    """Base class of plugins that reject an update of a CertificateSigningRequest's ``subresource`` unless the user has
    the permission ``verb`` on its signer, or on all signers of that domain (``example.com/*``).
    """

    resources = frozenset({_REQUESTS})
    handles = frozenset({"UPDATE"})
    verb: str
    subresource: str
    refusal: str

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    @override
    async def validate(self, attributes: Attributes[v1.CertificateSigningRequest]) -> None:
        if attributes.resource_path != f"{_REQUESTS}/{self.subresource}" or not self.concerned(attributes):
            return
        signer = ((attributes.old or {}).get("spec") or {}).get("signerName", "")
        if not await _is_authorized_for_signer(self._authorizer, attributes, self.verb, signer):
            raise attributes.forbidden(f"user not permitted to {self.refusal} requests with signerName {quote(signer)}")

    def concerned(self, attributes: Attributes[v1.CertificateSigningRequest]) -> bool:
        return True


class CertificateApproval(_SignerAuthorization):
    """Requires the ``approve`` permission on the signer to approve or deny a request."""

    verb = "approve"
    refusal = "approve"
    subresource = "approval"


class CertificateSigning(_SignerAuthorization):
    """Requires the ``sign`` permission on the signer to issue a certificate."""

    verb = "sign"
    refusal = "sign"
    subresource = "status"

    @override
    def concerned(self, attributes: Attributes[v1.CertificateSigningRequest]) -> bool:
        """Return whether the certificate or the conditions changed; other status fields need no permission on the
        signer.
        """
        new = (attributes.obj or {}).get("status") or {}
        old = (attributes.old or {}).get("status") or {}
        return any(new.get(field) != old.get(field) for field in ("certificate", "conditions"))


async def _is_authorized_for_signer(
    authorizer: Authorizer, attributes: Attributes[Any], verb: str, signer: str
) -> bool:
    """Return whether the user has the permission ``verb`` on the signer, or on all signers of its domain."""
    for name in (signer, signer.partition("/")[0] + "/*"):
        if await authorizer.permits(attributes.user, Action(verb, _GROUP, "signers", name=name)):
            return True
    return False


class ClusterTrustBundleAttest(Plugin):
    """Requires the ``attest`` permission on a signer to write its ClusterTrustBundles, because pods trust their
    content.
    """

    resources = frozenset({"clustertrustbundles"})

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    @override
    async def validate(self, attributes: Attributes[v1.ClusterTrustBundle]) -> None:
        if attributes.resource_path != "clustertrustbundles" or attributes.obj is None:
            return
        signer = attributes.obj["spec"].get("signerName", "")
        if signer and not await _is_authorized_for_signer(self._authorizer, attributes, "attest", signer):
            raise attributes.forbidden(f"user not permitted to attest for signerName {quote(signer)}")


class PodCertificateSigning(Plugin):
    """Requires the ``sign`` permission on the signer to issue a pod's certificate, or to deny it."""

    resources = frozenset({"podcertificaterequests"})
    handles = frozenset({"UPDATE"})

    def __init__(self, authorizer: Authorizer) -> None:
        self._authorizer = authorizer

    @override
    async def validate(self, attributes: Attributes[v1.PodCertificateRequest]) -> None:
        if attributes.resource_path != "podcertificaterequests/status":
            return
        new = attributes.obj or {"metadata": {}}
        old = attributes.old or {"metadata": {}}
        is_changed = (new.get("status") or {}) != (old.get("status") or {})
        signer = (old.get("spec") or {}).get("signerName", "")
        if is_changed and not await _is_authorized_for_signer(self._authorizer, attributes, "sign", signer):
            why = f'User {quote(attributes.user.name)} is not permitted to "sign" for signer {quote(signer)}'
            raise invalid(attributes.resource, attributes.name or "", [forbidden_field("spec.signerName", why)])


class CertificateSubjectRestriction(Plugin):
    """Rejects requests for API client certificates in the group ``system:masters``, so that a mistaken approval cannot
    hand over the cluster.
    """

    resources = frozenset({_REQUESTS})
    handles = frozenset({"CREATE"})

    @override
    async def validate(self, attributes: Attributes[v1.CertificateSigningRequest]) -> None:
        if attributes.resource_path != _REQUESTS or attributes.obj is None:
            return
        spec = attributes.obj["spec"]
        if spec.get("signerName") != _CLIENT_SIGNER:
            return
        from cryptography import x509  # noqa: PLC0415 - only certificate requests need it
        from cryptography.x509.oid import NameOID  # noqa: PLC0415

        try:
            request = x509.load_pem_x509_csr(b64decode(spec.get("request") or ""))
        except ValueError as error:
            raise attributes.forbidden(f"unable to parse csr: {error}") from None
        groups = [a.value for a in request.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)]
        if MASTERS_GROUP in groups:
            raise attributes.forbidden(f"use of {_CLIENT_SIGNER} signer with {MASTERS_GROUP} group is not allowed")
