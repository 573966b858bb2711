"""Builders of Ingresses, Services and EndpointSlices for tests."""

import datetime
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID

from minik8s.addons.ingress.gatewayapi import GROUP
from minik8s.apimachinery.meta import Object


def backend(service: str, port: int | str = 80) -> Object:
    return {"service": {"name": service, "port": {"name" if isinstance(port, str) else "number": port}}}


def path(text: str, service: str, kind: str = "Prefix", port: int | str = 80) -> Object:
    return {"path": text, "pathType": kind, "backend": backend(service, port)}


def ingress(
    name: str, hosts: dict[str, list[Object]], *, namespace: str = "default", age: int = 5, **spec: Any
) -> Object:
    """Build an Ingress from paths by host. A higher ``age`` is older, up to 9."""
    rules = [{**({"host": host} if host else {}), "http": {"paths": paths}} for host, paths in hosts.items()]
    made = f"2026-01-0{9 - age}T00:00:00Z"
    meta = {"namespace": namespace, "name": name, "creationTimestamp": made}
    return {"metadata": meta, "spec": {**({"rules": rules} if rules else {}), **spec}}


def service(name: str, *ports: Object, **spec: Any) -> Object:
    return {
        "metadata": {"namespace": "default", "name": name},
        "spec": {"ports": list(ports) or [{"port": 80}], **spec},
    }


def endpoint(address: str, **conditions: bool) -> Object:
    return {"addresses": [address], "conditions": conditions}


def endpoint_slice(of: str, port: int, *endpoints: Object, port_name: str = "") -> Object:
    meta = {"namespace": "default", "name": f"{of}-1", "labels": {"kubernetes.io/service-name": of}}
    ports = [{"name": port_name, "port": port, "protocol": "TCP"}]
    return {"metadata": meta, "addressType": "IPv4", "ports": ports, "endpoints": list(endpoints)}


def certificate(
    name: str, password: bytes = b"", key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey | None = None
) -> tuple[bytes, bytes]:
    """Return a self-signed certificate and its key as PEM."""
    key = key or ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    now = datetime.datetime.now(datetime.UTC)
    made = (
        x509.CertificateBuilder().subject_name(subject).issuer_name(subject).public_key(key.public_key())
        .serial_number(1).not_valid_before(now - datetime.timedelta(days=2)).not_valid_after(now + datetime.timedelta(days=2))
        .sign(key, hashes.SHA256())
    )  # fmt: skip
    locked = serialization.BestAvailableEncryption(password) if password else serialization.NoEncryption()
    pem = serialization.Encoding.PEM
    return made.public_bytes(pem), key.private_bytes(pem, serialization.PrivateFormat.PKCS8, locked)


def definition(kind: str, version: str = "v1", scope: str = "Namespaced") -> Object:
    """Build a Gateway API CRD without its validation rules."""
    singular = kind.lower()
    plural = singular + ("es" if singular.endswith("s") else "s")
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    served = {"name": version, "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
    names = {"kind": kind, "plural": plural, "singular": singular}
    approved = {"api-approved.kubernetes.io": "https://github.com/kubernetes-sigs/gateway-api"}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{GROUP}", "annotations": approved},
        "spec": {"group": GROUP, "scope": scope, "names": names, "versions": [served]},
    }
