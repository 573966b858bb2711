"""Admission plugins that require a permission on a signer."""

from typing import Any, cast

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import lookup
from minik8s.apiserver.admission.certificates import (
    CertificateSubjectRestriction,
    ClusterTrustBundleAttest,
    PodCertificateSigning,
)
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.authorizer import Authorizer
from tests.apiserver.admission.fakes import FakeAuthorizer
from tests.controllers.certificates import made


async def refusal(plugin: Plugin, plural: str, new: dict[str, Any], subresource: str = "") -> str:
    resource = lookup("certificates.k8s.io", "v1", plural)
    assert resource is not None
    old = {"spec": new["spec"], "status": {}} if subresource else None
    operation = "UPDATE" if old else "CREATE"
    attributes = Attributes(operation, resource, new, old, User("jane"), name="x", subresource=subresource)
    try:
        await plugin.validate(attributes)
    except StatusError as error:
        return f"{error.code} {error.message}"
    return ""


async def test_writing_a_trust_bundle_requires_attest_permission_on_its_signer() -> None:
    bundle = {"metadata": {"name": "x"}, "spec": {"signerName": "a.example/s"}}
    nobody, one, domain = (
        ClusterTrustBundleAttest(cast(Authorizer, FakeAuthorizer(*held)))
        for held in ([], [("attest", "a.example/s")], [("attest", "a.example/*")])
    )
    assert 'user not permitted to attest for signerName "a.example/s"' in await refusal(
        nobody, "clustertrustbundles", bundle
    )
    assert await refusal(one, "clustertrustbundles", bundle) == ""
    assert await refusal(domain, "clustertrustbundles", bundle) == ""
    assert await refusal(nobody, "clustertrustbundles", {"spec": {}}) == ""


async def test_issuing_a_pod_certificate_requires_sign_permission_on_its_signer() -> None:
    request = {"metadata": {"name": "x"}, "spec": {"signerName": "a.example/s"}, "status": {"certificateChain": "x"}}
    nobody, signer = (
        PodCertificateSigning(cast(Authorizer, FakeAuthorizer(*held))) for held in ([], [("sign", "a.example/s")])
    )
    told = await refusal(nobody, "podcertificaterequests", request, "status")
    assert told.endswith('User "jane" is not permitted to "sign" for signer "a.example/s"')
    assert told.startswith("422")
    assert await refusal(signer, "podcertificaterequests", request, "status") == ""
    assert await refusal(nobody, "podcertificaterequests", request | {"status": {}}, "status") == ""
    denied = request | {"status": {"conditions": [{"type": "Denied", "status": "True"}]}}
    assert await refusal(nobody, "podcertificaterequests", denied, "status") == told


async def test_nobody_may_request_a_client_certificate_of_system_masters():
    async def verdict(*groups, signer="kubernetes.io/kube-apiserver-client", **spec):
        request = made.request("x", made.asked("dev", groups), signer, "client auth")
        request["spec"] |= spec
        return await refusal(CertificateSubjectRestriction(), "certificatesigningrequests", request)

    assert "system:masters group is not allowed" in await verdict("devs", "system:masters")
    assert "unable to parse csr" in await verdict(request="AAAA")
    assert await verdict("devs") == ""
    assert await verdict("system:masters", signer="example.com/other") == ""
