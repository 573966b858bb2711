"""The ``clusterTrustBundle`` and ``podCertificate`` projections, with a kubelet that has only a node's permissions."""

import base64
import contextlib
import ssl
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from minik8s.apimachinery.meta import format_time
from minik8s.kubeclient import ApiError
from minik8s.kubelet.volumes import podcertificates
from tests.apiserver.registry.trust import KEY, NAME, bundle, certificate, request

API = "certificates.k8s.io/v1"
SIGNER = "example.com/pods"
SOURCE = {"signerName": SIGNER, "keyType": "ED25519", "credentialBundlePath": "both", "keyPath": "key"}


async def projecting(node, *sources, name="web", **spec):
    """Create a pod with these sources in a projected volume, and return the volume's directory."""
    volumes = [{"name": "v", "projected": {"sources": list(sources)}}]
    mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    pod = await node.create(name, mounts, volumes=volumes, serviceAccountName="app", **spec)
    return Path(node.kubelet.layout.volume(pod["metadata"]["uid"], "projected", "v"))


async def mount_failure(node, text):
    async def reported():
        return any(text in event["message"] for event in await node.events("FailedMount"))

    await node.until(f"a FailedMount event with {text!r}", reported)


async def unanswered(node, other_than=""):
    """Wait for a request without a status, and return it."""

    async def look():
        listed = await node.api.resource(API, "podcertificaterequests").list(node.namespace)
        pending = (each for each in listed["items"] if not (each.get("status") or {}).get("conditions"))
        return next((each for each in pending if each["metadata"]["name"] != other_than), None)

    return await node.until("a PodCertificateRequest", look)


async def answer(node, pending, outcome, **status):
    condition = {"type": outcome, "status": "True", "reason": "Because", "message": "so"}
    status["conditions"] = [{**condition, "lastTransitionTime": format_time(time.time())}]
    requests = node.api.resource(API, "podcertificaterequests")
    await requests.patch(pending["metadata"]["name"], {"status": status}, node.namespace, subresource="status")


async def issue(node, pending):
    """Sign a request for an hour, with a renewal after half of it, and return the certificate."""
    stub = x509.load_der_x509_csr(base64.b64decode(pending["spec"]["stubPKCS10Request"]))
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, pending["spec"]["podName"])])
    start = datetime.now(UTC).replace(microsecond=0)
    builder = x509.CertificateBuilder(NAME, subject, stub.public_key(), 1, start, start + timedelta(hours=1))
    chain = builder.sign(KEY, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
    times = {"notBefore": 0, "beginRefreshAt": 1800, "notAfter": 3600}
    status = {field: format_time(start.timestamp() + seconds) for field, seconds in times.items()}
    await answer(node, pending, "Issued", certificateChain=f"a comment\n{chain}", **status)
    return chain


@pytest.fixture
async def node(node):
    await node.api.resource("v1", "serviceaccounts").create({"metadata": {"name": "app"}}, node.namespace)
    await node.start()
    return node


async def test_pod_waits_for_its_trust_bundle_and_follows_its_changes(node):
    name, first, second = f"roots-{node.name}", certificate(authority=True), certificate(authority=True)
    optional = {"name": "absent", "optional": True, "path": "empty"}
    volume = await projecting(
        node, {"clusterTrustBundle": {"name": name, "path": "ca"}}, {"clusterTrustBundle": optional}
    )
    await mount_failure(node, f'"{name}" not found')
    bundles = node.api.resource(API, "clustertrustbundles")
    await bundles.create(bundle(f"a comment\n{first}", name))
    await node.running("web")
    assert ((volume / "ca").read_text(), (volume / "empty").read_text()) == (first, "")
    await bundles.patch(name, {"spec": {"trustBundle": second}})
    await node.until("the new certificate", lambda: (volume / "ca").read_text() == second)


async def test_bundles_of_a_signer_are_selected_by_label_and_merged(node):
    signer = f"example.com/{node.name}"
    a, b, c, d = (certificate(authority=True) for _ in range(4))
    for number, (text, label, of) in enumerate(
        [(a + b, "x", signer), (b, "x", signer), (c, "y", signer), (d, "x", "a.b/c")]
    ):
        made = bundle(text, f"{of.replace('/', ':')}:{node.name}-{number}", signerName=of)
        made["metadata"]["labels"] = {"use": label}
        await node.api.resource(API, "clustertrustbundles").create(made)
    sources = [
        {"path": "some", "labelSelector": {"matchLabels": {"use": "x"}}},
        {"path": "all", "labelSelector": {}},
        {"path": "none", "optional": True},
    ]
    volume = await projecting(node, *({"clusterTrustBundle": {"signerName": signer, **each}} for each in sources))
    await node.running("web")
    found = [(volume / name).read_text() for name in ("some", "all", "none")]
    assert found == ["".join(sorted([a, b])), "".join(sorted([a, b, c])), ""]


async def test_pod_does_not_start_while_a_required_selector_matches_no_bundle(node):
    await projecting(
        node, {"clusterTrustBundle": {"signerName": "example.com/nobody", "labelSelector": {}, "path": "ca"}}
    )
    await mount_failure(node, "matched zero ClusterTrustBundles")
    assert not node.runtime.configs


async def test_pod_may_project_a_bundle_into_more_than_a_hundred_volumes(node):
    name, anchor = f"many-{node.name}", certificate(authority=True)
    await node.api.resource(API, "clustertrustbundles").create(bundle(anchor, name))
    source = {"sources": [{"clusterTrustBundle": {"name": name, "path": "ca"}}]}
    mounts = {"volumeMounts": [{"name": f"v{i}", "mountPath": f"/v{i}"} for i in range(110)]}
    pod = await node.create("web", mounts, volumes=[{"name": f"v{i}", "projected": source} for i in range(110)])
    await node.running("web")
    volumes = (node.kubelet.layout.volume(pod["metadata"]["uid"], "projected", f"v{i}") for i in range(110))
    assert {(volume / "ca").read_text() for volume in volumes} == {anchor}


@pytest.mark.parametrize(("seconds", "limit"), [(3599, ">= 3600"), (91 * 86400 + 1, f"<= {91 * 86400}")])
async def test_certificate_lifetime_is_between_an_hour_and_91_days(node, seconds, limit):
    with pytest.raises(ApiError, match=f"maxExpirationSeconds must be {limit}"):
        await projecting(node, {"podCertificate": SOURCE | {"maxExpirationSeconds": seconds}})


async def test_pod_starts_once_its_certificate_is_issued_and_gets_a_new_key_at_renewal(node, monkeypatch):
    more = {"certificateChainPath": "chain", "maxExpirationSeconds": 7200, "userAnnotations": {"a.b/c": "d"}}
    volume = await projecting(node, {"podCertificate": SOURCE | more})
    first = await unanswered(node)
    pod = await node.get("web")
    assert first["spec"].items() >= {
        "signerName": SIGNER, "podUID": pod["metadata"]["uid"], "serviceAccountName": "app", "nodeName": node.name,
        "maxExpirationSeconds": 7200, "unverifiedUserAnnotations": {"a.b/c": "d"},
    }.items()  # fmt: skip
    await mount_failure(node, "credential bundle is not issued yet")
    chain = await issue(node, first)
    await node.running("web")
    key = (volume / "key").read_text()
    assert ((volume / "chain").read_text(), (volume / "both").read_text()) == (chain, key + chain)
    public = serialization.load_pem_private_key(key.encode(), None).public_key()
    assert public == x509.load_pem_x509_certificate(chain.encode()).public_key()
    assert 0 < node.kubelet.volumes.renewal_in(pod["metadata"]["uid"]) <= 1800 + 300

    class Later(type(podcertificates.current_world())):
        def time(self):
            return time.time() + 4000

    with monkeypatch.context() as patch:
        patch.setattr(podcertificates, "current_world", Later)
        node.kubelet.workers.wake_all()
        second = await unanswered(node)
        await node.until("the warning", lambda: node.events("CertificateExpired"))
    assert (volume / "both").read_text() == key + chain
    renewed = await issue(node, second)
    await node.until("the new certificate", lambda: (volume / "chain").read_text() == renewed)
    assert (volume / "key").read_text() != key


async def test_two_pods_authenticate_each_other_with_their_projected_files(node):
    name = f"ca-{node.name}"
    await node.api.resource(API, "clustertrustbundles").create(bundle(certificate(authority=True), name))
    sources = {"podCertificate": SOURCE}, {"clusterTrustBundle": {"name": name, "path": "ca"}}
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = []
    for pod, protocol, pipes in (
        ("client", ssl.PROTOCOL_TLS_CLIENT, (down, up)),
        ("server", ssl.PROTOCOL_TLS_SERVER, (up, down)),
    ):
        volume = await projecting(node, *sources, name=pod)
        await issue(node, await unanswered(node))
        await node.running(pod)
        context = ssl.SSLContext(protocol)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_cert_chain(volume / "both")
        context.load_verify_locations(volume / "ca")
        ends.append(context.wrap_bio(*pipes, server_side=pod == "server"))
    for end in ends * 2:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert [end.getpeercert()["subject"][0][0][1] for end in ends] == ["server", "client"]


async def test_deleted_request_is_made_again_and_a_denial_is_final(node):
    await projecting(node, {"podCertificate": SOURCE})
    first = (await unanswered(node))["metadata"]["name"]
    requests = node.api.resource(API, "podcertificaterequests")
    await mount_failure(node, "not issued yet")
    await requests.delete(first, node.namespace)
    await answer(node, await unanswered(node, first), "Denied")
    await mount_failure(node, 'PodCertificateRequest was permanently denied: reason="Because" message="so"')
    assert len((await requests.list(node.namespace))["items"]) == 1


async def test_kubelet_may_request_only_what_a_pod_on_its_node_projects(node):
    await projecting(node, {"podCertificate": SOURCE})
    await projecting(node, {"podCertificate": SOURCE}, name="away", nodeName="another")
    away = (await node.get("away"))["metadata"]["uid"]
    spec = (await unanswered(node))["spec"]
    assert spec["maxExpirationSeconds"] == 86400, "the default"
    requests = node.kubelet.client.resource(API, "podcertificaterequests")

    async def refusal(**change):
        with pytest.raises(ApiError) as refused:
            await requests.create({**request(**spec | change), "metadata": {"name": "r"}}, node.namespace)
        return refused.value.code, refused.value.message

    async def is_cached():
        return (await refusal(podName="away", podUID=away))[0] != 500

    await node.until("the other node's pod in the cache", is_cached)
    for change, code, message in [
        ({"nodeName": "another"}, 403, "which is not the requesting node"),
        ({"podName": "away", "podUID": away}, 403, "is not running on node"),
        ({"serviceAccountName": "admin"}, 403, "differs from running pod"),
        ({"signerName": "example.com/other"}, 403, "does not mount a podCertificate projected volume for signer"),
        ({"podName": "absent"}, 500, "not found"),
        *(({field: "x"}, 500, 'names UID "x"') for field in ("podUID", "nodeUID", "serviceAccountUID")),
    ]:
        found = await refusal(**change)
        assert found[0] == code, found
        assert message in found[1]
    with pytest.raises(ApiError, match="nodeName field selector"):
        await requests.list(node.namespace)


@pytest.mark.parametrize("key_type", ["RSA3072", "ECDSAP256", "ECDSAP384", "ECDSAP521", "ED25519"])
def test_request_proves_possession_of_the_new_key(key_type):
    key, stub = podcertificates._new_key(key_type)
    signed = x509.load_der_x509_csr(stub)
    assert signed.is_signature_valid
    assert signed.public_key() == serialization.load_pem_private_key(key, None).public_key()
