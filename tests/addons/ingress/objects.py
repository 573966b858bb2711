"""Builders of Ingresses, Services and EndpointSlices for tests."""

from typing import Any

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
