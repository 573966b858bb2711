"""Service accounts, the root CA, aggregated roles, certificate requests and bootstrap tokens."""

import base64

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.controllers.upstream.scenario import scenario
from tests.controllers.upstream.script import ago


@scenario("serviceaccount root-ca-cert-publisher serviceaccount-token", "ServiceAccount ConfigMap Secret")
async def namespace_defaults(s):
    await s.settle("a new namespace")
    await s.delete("ServiceAccount/default")
    await s.patch("ConfigMap/kube-root-ca.crt", "data: {ca.crt: other, extra: x}")
    await s.settle("both are restored")
    await s.create("{kind: ServiceAccount, metadata: {name: robot}}")
    for name in ("robot", "nobody"):
        metadata = {"name": name, "annotations": {"kubernetes.io/service-account.name": name}}
        await s.create({"kind": "Secret", "type": "kubernetes.io/service-account-token", "metadata": metadata})
    await s.settle("fills a token Secret, and deletes one without an account")
    await s.delete("ServiceAccount/robot")
    await s.settle("the token goes with its account")


@scenario("clusterrole-aggregation", "ClusterRole")
async def role_aggregation(s):
    def part(name, *resources):
        rules = [{"apiGroups": [""], "resources": [resource], "verbs": ["get"]} for resource in resources]
        return {
            "kind": "ClusterRole",
            "metadata": {"name": f"$ns-{name}", "labels": {"part-of": "$ns"}},
            "rules": rules,
        }

    await s.create(part("a", "pods", "secrets"), part("b", "pods", "nodes"))
    rule = {"clusterRoleSelectors": [{"matchLabels": {"part-of": "$ns"}}]}
    await s.create({"kind": "ClusterRole", "metadata": {"name": "$ns-sum"}, "aggregationRule": rule})
    await s.settle("merges the rules without duplicates")
    await s.delete("ClusterRole/$ns-a")
    await s.settle("follows a deletion")
    await s.patch("ClusterRole/$ns-b", "metadata: {labels: null}")
    await s.settle("is empty when nothing matches")


def signing_request(name, signer, subject, usages=("digital signature", "client auth")):
    builder = x509.CertificateSigningRequestBuilder().subject_name(x509.Name.from_rfc4514_string(subject))
    pem = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(
        serialization.Encoding.PEM
    )
    spec = {"request": base64.b64encode(pem).decode(), "signerName": signer, "usages": usages}
    return {"kind": "CertificateSigningRequest", "metadata": {"name": f"$ns-{name}"}, "spec": spec}


@scenario("csrapproving csrsigning", "CertificateSigningRequest")
async def certificates(s):
    client = "kubernetes.io/kube-apiserver-client"
    await s.create(
        signing_request("node", f"{client}-kubelet", "CN=system:node:a,O=system:nodes"),
        signing_request("user", client, "CN=user"),
        signing_request("denied", client, "CN=user"),
        signing_request("server", client, "CN=user", ["server auth"]),
        signing_request("foreign", "example.com/signer", "CN=user"),
    )
    await s.settle("only the kubelet's request is approved and signed")
    for name in ("user", "denied", "server", "foreign"):
        condition = {"type": "Denied" if name == "denied" else "Approved", "status": "True"}
        await s.patch(
            f"CertificateSigningRequest/$ns-{name}", {"status": {"conditions": [condition]}}, subresource="approval"
        )
    await s.settle("signs what is approved, valid and its own")


@scenario("bootstrapsigner tokencleaner", "ConfigMap Secret", racy=[r"kube-root-ca"])
async def bootstrap_tokens(s):
    def token(identity, **data):
        metadata = {"name": f"bootstrap-token-{identity}", "namespace": "kube-system", "labels": {"scenario": "$ns"}}
        data = {"token-id": identity, "token-secret": "0123456789abcdef", "usage-bootstrap-signing": "true", **data}
        return {"kind": "Secret", "type": "bootstrap.kubernetes.io/token", "metadata": metadata, "stringData": data}

    await s.create(token("oldone", expiration=ago(60)))
    valid = await s.create(token("abcdef"))
    await s.create("{kind: ConfigMap, metadata: {name: cluster-info, namespace: kube-public}, data: {kubeconfig: $ns}}")
    await s.settle("signs with the valid token and deletes the expired one")
    await s.delete(valid)
    await s.settle("removes the signature")
