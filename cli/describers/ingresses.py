"""The describer for Ingresses, which shows the endpoints behind each host and path."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.services import ready_endpoints
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError


async def describe_ingress(session: Session, ingress: Object, writer: PrefixWriter) -> None:
    meta = ingress["metadata"]
    spec = ingress["spec"]
    addresses = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []
    default = spec.get("defaultBackend")
    default_backend = await _backend(session, meta["namespace"], default) if default else "<default>"
    writer.line(0, "Name:", meta["name"])
    writer.mapping(0, "Labels:", meta.get("labels"))
    writer.line(0, "Namespace:", meta["namespace"])
    writer.line(0, "Address:", ",".join(entry.get("ip") or entry.get("hostname") or "" for entry in addresses))
    writer.line(0, "Ingress Class:", spec.get("ingressClassName") or "<none>")
    writer.line(0, "Default backend:", default_backend)
    if spec.get("tls"):
        _tls(writer, spec["tls"])

    writer.line(0, "Rules:")
    writer.line(1, "Host", "Path", "Backends")
    writer.line(1, "----", "----", "--------")
    rules = [rule for rule in spec.get("rules") or [] if rule.get("http")]
    for rule in rules:
        writer.line(1, rule.get("host") or "*", "")
        for path in rule["http"]["paths"]:
            backend = await _backend(session, meta["namespace"], path["backend"])
            writer.line(2, "", f"{path.get('path') or ''} ", backend)
    if not rules:
        writer.line(1, "*", "*", default_backend)
    writer.annotations(meta.get("annotations"))


def _tls(writer: PrefixWriter, entries: list[Object]) -> None:
    writer.line(0, "TLS:")
    for tls in entries:
        hosts = ",".join(tls.get("hosts") or [])
        writer.line(1, f"{tls['secretName']} terminates {hosts}" if tls.get("secretName") else f"SNI routes {hosts}")


async def _backend(session: Session, namespace: str, backend: Object) -> str:
    """Format an Ingress backend as ``service:port (address, ...)``, or as its resource reference."""
    if resource := backend.get("resource"):
        group = resource.get("apiGroup") or "<none>"
        return f"APIGroup: {group}, Kind: {resource['kind']}, Name: {resource['name']}"
    name = backend["service"]["name"]
    port = backend["service"].get("port") or {}
    wanted = port.get("name") or port.get("number")
    try:
        service = await session.client.resource("v1", "services").get(name, namespace)
    except ApiError as error:
        return f"{name}:{wanted} (<error: {error}>)"
    for service_port in service["spec"].get("ports") or []:
        if wanted in (service_port.get("name"), service_port["port"]):
            endpoints = await ready_endpoints(session, service, service_port.get("name") or "")
            return f"{name}:{wanted} ({endpoints})"
    return f"{name}:{wanted} ()"
