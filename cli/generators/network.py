"""The ``create`` subcommands for Services and Ingresses."""

import re
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import CreateFlags
from minik8s.cli.flags import key_values
from minik8s.cli.generators import int_or_string, new_object
from minik8s.cli.resource.creation import creates
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import one_name, require

_RULE = re.compile(
    r"(?P<host>[^/]*)/(?P<path>[^=]*)=(?P<service>[^:,]+):(?P<port>[^,]+)(?P<tls>,tls(?:=(?P<secret>.+))?)?"
)


class ServicePortFlags(CreateFlags):
    tcp: list[str] = flags.string_slice("TCP ports as PORT or PORT:TARGET")


def service_port(text: str) -> Object:
    """Parse ``80``, ``80:8080`` or ``80:http`` into a ServicePort."""
    port, colon, target = text.partition(":")
    if not port.isdigit():
        raise CliError(f'unable to parse port {port!r}: strconv.ParseInt: parsing "{port}": invalid syntax')
    name = text.replace(":", "-")
    return {"name": name, "protocol": "TCP", "port": int(port), "targetPort": int_or_string(target if colon else port)}


def _service(options: ServicePortFlags, type_: str, **more: Any) -> Object:
    name = one_name(options)
    ports = [service_port(text) for text in options.tcp]
    if not ports and type_ != "ExternalName" and more.get("clusterIP") != "None":
        raise CliError("at least one tcp port specifier must be provided")
    for port in ports:
        if node_port := CreateServiceNodePortOptions.of(options).node_port:
            port["nodePort"] = node_port
    address = {"clusterIP": more.pop("clusterIP")} if more.get("clusterIP") else {}
    spec = {**_omit_empty(ports=ports), "selector": {"app": name}, **address, "type": type_, **more}
    return {**new_object("v1", "Service", name, labels={"app": name}), "spec": spec, "status": {"loadBalancer": {}}}


class CreateServiceClusterIPOptions(ServicePortFlags):
    clusterip: str = flags.string("cluster IP to request, or None for a headless Service")


@declare("create service clusterip", CreateServiceClusterIPOptions, usage="NAME [--tcp=port:targetPort]")
@creates("ClusterIP service:")
def clusterip(options: CreateServiceClusterIPOptions) -> Object:
    return _service(options, "ClusterIP", **_omit_empty(clusterIP=options.clusterip))


class CreateServiceNodePortOptions(ServicePortFlags):
    node_port: int = flags.integer("node port to request (0: any free port)")


@declare("create service nodeport", CreateServiceNodePortOptions, usage="NAME [--tcp=port:targetPort]")
@creates("NodePort service:")
def nodeport(options: CreateServiceNodePortOptions) -> Object:
    return _service(options, "NodePort")


@declare("create service loadbalancer", ServicePortFlags, usage="NAME [--tcp=port:targetPort]")
@creates("LoadBalancer service:")
def loadbalancer(options: ServicePortFlags) -> Object:
    return _service(options, "LoadBalancer")


class CreateServiceExternalNameOptions(ServicePortFlags):
    external_name: str = flags.string("DNS name that the Service resolves to")


@declare("create service externalname", CreateServiceExternalNameOptions, usage="NAME [--tcp=port:targetPort]")
@creates("ExternalName service:")
def externalname(options: CreateServiceExternalNameOptions) -> Object:
    require(options, "external-name")
    return _service(options, "ExternalName", externalName=options.external_name)


def _backend(name: str, port: str) -> Object:
    return {"service": {"name": name, "port": {"number": int(port)} if port.isdigit() else {"name": port}}}


class CreateIngressOptions(CreateFlags):
    annotation: list[str] = flags.string_array("annotation as KEY=VALUE; may be repeated")
    class_: str = flags.string("name of the IngressClass")
    default_backend: str = flags.string("SERVICE:PORT for requests that match no rule")
    rule: list[str] = flags.string_array(
        "host/path=service:port[,tls[=secret]]; a path that ends in * matches as a prefix"
    )


@declare(
    "create ingress",
    CreateIngressOptions,
    usage="NAME --rule=host/path=service:port[,tls[=secret]]",
    examples='mk8s create ingress shop --rule="shop.local/*=web:80"',
)
@creates("ingress:")
def ingress(options: CreateIngressOptions) -> Object:
    """Build an Ingress from ``--rule``, ``--default-backend``, ``--class`` and ``--annotation``."""
    manifest = new_object("networking.k8s.io/v1", "Ingress", one_name(options))
    if not (options.rule or options.default_backend):
        raise CliError(
            "not enough information provided: every ingress has to either specify a default-backend (which catches all "
            "traffic) or a list of rules (which catch specific paths)"
        )
    if options.annotation:
        manifest["metadata"]["annotations"] = key_values(options.annotation)
    spec: Object = {"ingressClassName": options.class_} if options.class_ else {}
    if options.default_backend:
        name, colon, port = options.default_backend.partition(":")
        if not (name and colon and port):
            raise CliError("default-backend should be in format servicename:serviceport")
        spec["defaultBackend"] = _backend(name, port)
    return {**manifest, "spec": spec | _tls_and_rules(options.rule), "status": {"loadBalancer": {}}}


def _tls_and_rules(rules: list[str]) -> Object:
    """Parse the ``--rule`` flags into the ``tls`` and ``rules`` fields of an Ingress's spec."""
    paths_by_host: dict[str, list[Object]] = {}
    hosts_by_secret: dict[str, list[str]] = {}
    for text in rules:
        match = _RULE.fullmatch(text)
        if match is None:
            raise CliError(f"rule {text} is invalid and should be in format host/path=svcname:svcport[,tls[=secret]]")
        path = "/" + match["path"]
        kind = "Prefix" if path.endswith("*") else "Exact"
        backend = _backend(match["service"], match["port"])
        paths_by_host.setdefault(match["host"], []).append(
            {"path": path.rstrip("*"), "pathType": kind, "backend": backend}
        )
        if match["tls"]:
            hosts = hosts_by_secret.setdefault(match["secret"] or "", [])
            if match["host"] not in hosts:
                hosts.append(match["host"])
    return _omit_empty(
        tls=[_omit_empty(hosts=hosts, secretName=name) for name, hosts in hosts_by_secret.items()],
        rules=[_omit_empty(host=host, http={"paths": host_paths}) for host, host_paths in paths_by_host.items()],
    )


def _omit_empty(**fields: object) -> Object:
    return {name: value for name, value in fields.items() if value}
