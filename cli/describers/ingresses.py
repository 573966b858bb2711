"""The describer for Ingresses, which shows the endpoints behind each host and path."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.services import ready_endpoints
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError


async def describe_ingress(session: Session, ingress: Object, prose: PrefixWriter) -> None:
    meta = ingress["metadata"]
    spec = ingress["spec"]
    points = ((ingress.get("status") or {}).get("loadBalancer") or {}).get("ingress") or []
    default = spec.get("defaultBackend")
    shown = await _backend(session, meta["namespace"], default) if default else "<default>"
    prose.line(0, "Name:", meta["name"])
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.line(0, "Namespace:", meta["namespace"])
    prose.line(0, "Address:", ",".join(p.get("ip") or p.get("hostname") or "" for p in points))
    prose.line(0, "Ingress Class:", spec.get("ingressClassName") or "<none>")
    prose.line(0, "Default backend:", shown)
    if spec.get("tls"):
        prose.line(0, "TLS:")
    for tls in spec.get("tls") or []:
        hosts = ",".join(tls.get("hosts") or [])
        prose.line(1, f"{tls['secretName']} terminates {hosts}" if tls.get("secretName") else f"SNI routes {hosts}")
    prose.line(0, "Rules:")
    prose.line(1, "Host", "Path", "Backends")
    prose.line(1, "----", "----", "--------")
    rules = [rule for rule in spec.get("rules") or [] if rule.get("http")]
    for rule in rules:
        prose.line(1, rule.get("host") or "*", "")
        for path in rule["http"]["paths"]:
            backend = await _backend(session, meta["namespace"], path["backend"])
            prose.line(2, "", f"{path.get('path') or ''} ", backend)
    if not rules:
        prose.line(1, "*", "*", shown)
    prose.annotations(meta.get("annotations"))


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
    named = [p.get("name") or "" for p in service["spec"].get("ports") or [] if wanted in (p.get("name"), p["port"])]
    return f"{name}:{wanted} ({await ready_endpoints(session, service, named[0]) if named else ''})"
