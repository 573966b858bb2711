"""``mk8s expose``: creates a Service for a workload or pod. Upstream: ``kubectl/pkg/cmd/expose``."""

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import FilenameFlags, GeneratorFlags, RecordFlags, field_manager_flag
from minik8s.cli.generators import int_or_string, labels_of, new_object
from minik8s.cli.generators.overrides import OverrideFlags, apply_overrides
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.creation import create_generated
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

#: The group and kind of what can be exposed -> the path to the labels of its pods.
_LABEL_PATHS = {
    ("", "Pod"): ("metadata", "labels"),
    ("", "Service"): ("spec", "selector"),
    ("", "ReplicationController"): ("spec", "selector"),
    ("apps", "Deployment"): ("spec", "selector", "matchLabels"),
    ("apps", "ReplicaSet"): ("spec", "selector", "matchLabels"),
}


class ExposeOptions(OverrideFlags, FilenameFlags, RecordFlags, GeneratorFlags):
    field_manager: str = field_manager_flag("kubectl-expose")
    cluster_ip: str = flags.string("cluster IP to request, or None for a headless Service")
    external_ip: str = flags.string("external IP address that also routes to the Service")
    labels: str = flags.string("labels of the service", short="l")
    load_balancer_ip: str = flags.string("IP address to request for the load balancer")
    name: str = flags.string("name of the Service (default: the object's name)")
    port: str = flags.string("port of the Service (default: the ports that the object declares)")
    protocol: str = flags.string("TCP, UDP or SCTP")
    selector: str = flags.string("label selector for the Service's pods (default: the object's selector)")
    session_affinity: str = flags.string("None or ClientIP")
    target_port: str = flags.string("pod port to send traffic to, by number or name")
    type: str = flags.string("Service type: ClusterIP, NodePort, LoadBalancer or ExternalName")


@declare(
    "expose",
    ExposeOptions,
    usage="(-f FILENAME | TYPE NAME) [--port=port] [--protocol=TCP|UDP|SCTP] [--target-port=number-or-name] "
    "[--name=name]",
    examples="mk8s expose deployment web --port=80 --target-port=8080",
)
async def expose(session: Session, options: ExposeOptions) -> int:
    """Create a Service for each selected object, with the object's own selector and ports by default."""
    writer.check(options)
    if options.session_affinity not in ("", "None", "ClientIP"):
        raise CliError(f"unknown session affinity: {options.session_affinity}")
    if options.port and not all(port.isdecimal() for port in options.port.split(",")):
        raise CliError(f"--port must be a number, not {options.port!r}")
    failures = Failures()
    items = await builder.select(session, options, options.words, fetch=not manifests.given(options), failures=failures)
    for item in items:
        try:
            service = apply_overrides(options, _service(options, item, _selector(options, item)))
            await create_generated(session, options, service, "", "exposed")
        except (ApiError, CliError) as error:
            failures.add(error)
    return failures.report()


def _selector(options: ExposeOptions, item: builder.Info) -> dict[str, str]:
    kind = (item.resource.group, item.resource.kind)
    if kind not in _LABEL_PATHS:
        group = f".{item.resource.group}" if item.resource.group else ""
        raise CliError(f"cannot expose a {item.resource.kind}{group}")
    if options.selector:
        return labels_of(options.selector)
    selector = _pod_labels(item, _LABEL_PATHS[kind])
    if _pod_labels(item, ("spec", "selector")).get("matchExpressions"):  # the labels alone would select more pods
        reason = "the object selects its pods by expressions and"
    elif selector:
        return selector
    elif item.resource.group:
        reason = f"invalid {item.resource.singular}: no selectors, therefore"
    else:
        reason = "the pod has no labels and" if kind == ("", "Pod") else "the object has no selector and"
    raise CliError(f"couldn't retrieve selectors via --selector flag or introspection: {reason} cannot be exposed")


def _pod_labels(item: builder.Info, path: tuple[str, ...]) -> dict[str, str]:
    """Return the labels that a Service needs to select the object's pods: its selector, or a pod's own labels."""
    value = item.obj
    for key in path:
        value = value.get(key) or {}
    return value


def _service(options: ExposeOptions, item: builder.Info, selector: dict[str, str]) -> Object:
    labels = labels_of(options.labels) if options.labels else item.obj["metadata"].get("labels")
    spec: Object = {"ports": _ports(options, item), "selector": selector}
    cluster_ip = options.cluster_ip
    if cluster_ip:
        spec["clusterIP"] = cluster_ip
    if options.type:
        spec["type"] = options.type
    if options.external_ip:
        spec["externalIPs"] = [options.external_ip]
    if options.session_affinity:
        spec["sessionAffinity"] = options.session_affinity
    if options.load_balancer_ip and options.type == "LoadBalancer":
        spec["loadBalancerIP"] = options.load_balancer_ip
    service = new_object("v1", "Service", options.name or item.name[:63], **({"labels": labels} if labels else {}))
    return {**service, "spec": spec, "status": {"loadBalancer": {}}}


def _ports(options: ExposeOptions, item: builder.Info) -> list[Object]:
    """Build the Service's ports from ``--port``, or else from the ports that the object declares."""
    spec: Object = item.obj.get("spec") or {}
    spec = (spec.get("template") or {}).get("spec") or spec
    if item.resource.kind == "Service":
        ports = [(port["port"], port.get("protocol", "TCP")) for port in spec.get("ports") or []]
    else:
        declared = [port for c in spec.get("containers") or [] for port in c.get("ports") or []]
        ports = [(port["containerPort"], port.get("protocol", "TCP")) for port in declared]
    protocols = dict(ports)
    if options.port:
        ports = [(int(port), protocols.get(int(port), "TCP")) for port in options.port.split(",")]
    if not ports and options.cluster_ip != "None":
        raise CliError("couldn't find port via --port flag or introspection")
    service_ports = []
    for number, (port, protocol) in enumerate(ports, 1):
        name = {"name": f"port-{number}"} if len(ports) > 1 else {}
        target = int_or_string(options.target_port) if options.target_port else port
        service_ports.append({**name, "protocol": options.protocol or protocol, "port": port, "targetPort": target})
    return service_ports
