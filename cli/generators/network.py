"""The ``create`` subcommands for Services and Ingresses."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.cmd.create import creates
from minik8s.cli.generators import int_or_string, new_object
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import one_name, require

if TYPE_CHECKING:
    from minik8s.cli.options.commands import (
        CreateIngressOptions,
        CreateServiceClusterIPOptions,
        CreateServiceExternalNameOptions,
        CreateServiceLoadBalancerOptions,
        CreateServiceNodePortOptions,
    )
    from minik8s.cli.options.shared import ServicePortFlags


_RULE = re.compile(
    r"(?P<host>[^/]*)/(?P<path>[^=]*)=(?P<service>[^:,]+):(?P<port>[^,]+)(?P<tls>,tls(?:=(?P<secret>.+))?)?"
)


def service_port(text: str) -> Object:
    """Parse ``80``, ``80:8080`` or ``80:http`` into a ServicePort."""
    port, colon, to = text.partition(":")
    if not port.isdigit():
        raise CliError(f'unable to parse port {port!r}: strconv.ParseInt: parsing "{port}": invalid syntax')
    name = text.replace(":", "-")
    return {"name": name, "protocol": "TCP", "port": int(port), "targetPort": int_or_string(to if colon else port)}


def _service(options: ServicePortFlags, type_: str, **more: Any) -> Object:
    name = one_name(options)
    ports = [service_port(text) for text in options.tcp]
    if not ports and type_ != "ExternalName" and more.get("clusterIP") != "None":
        raise CliError("at least one tcp port specifier must be provided")
    for port in ports:
        if node_port := getattr(options, "node_port", 0):
            port["nodePort"] = node_port
    address = {"clusterIP": more.pop("clusterIP")} if more.get("clusterIP") else {}
    spec = {**({"ports": ports} if ports else {}), "selector": {"app": name}, **address, "type": type_, **more}
    return {**new_object("v1", "Service", name, labels={"app": name}), "spec": spec, "status": {"loadBalancer": {}}}


@creates("ClusterIP service:")
def clusterip(options: CreateServiceClusterIPOptions) -> Object:
    if options.clusterip == "None" and options.tcp:
        raise CliError("can not map ports with clusterip=None")
    return _service(options, "ClusterIP", **({"clusterIP": options.clusterip} if options.clusterip else {}))


@creates("NodePort service:")
def nodeport(options: CreateServiceNodePortOptions) -> Object:
    return _service(options, "NodePort")


@creates("LoadBalancer service:")
def loadbalancer(options: CreateServiceLoadBalancerOptions) -> Object:
    return _service(options, "LoadBalancer")


@creates("ExternalName service:")
def externalname(options: CreateServiceExternalNameOptions) -> Object:
    require(options, "external-name")
    return _service(options, "ExternalName", externalName=options.external_name)


def _backend(name: str, port: str) -> Object:
    return {"service": {"name": name, "port": {"number": int(port)} if port.isdigit() else {"name": port}}}


@creates("ingress:")
def ingress(options: CreateIngressOptions) -> Object:
    made = new_object("networking.k8s.io/v1", "Ingress", one_name(options))
    if not (options.rule or options.default_backend):
        raise CliError(
            "not enough information provided: every ingress has to either specify a default-backend (which catches all "
            "traffic) or a list of rules (which catch specific paths)"
        )
    if options.annotation:
        made["metadata"]["annotations"] = dict(text.partition("=")[::2] for text in options.annotation)
    spec: Object = {"ingressClassName": options.class_} if options.class_ else {}
    if options.default_backend:
        name, colon, port = options.default_backend.partition(":")
        if not (name and colon and port):
            raise CliError("default-backend should be in format servicename:serviceport")
        spec["defaultBackend"] = _backend(name, port)
    paths: dict[str, list[Object]] = {}
    secrets: dict[str, list[str]] = {}
    for text in options.rule:
        match = _RULE.fullmatch(text)
        if match is None:
            raise CliError(f"rule {text} is invalid and should be in format host/path=svcname:svcport[,tls[=secret]]")
        path = "/" + match["path"]
        kind = "Prefix" if path.endswith("*") else "Exact"
        backend = _backend(match["service"], match["port"])
        paths.setdefault(match["host"], []).append({"path": path.rstrip("*"), "pathType": kind, "backend": backend})
        if match["tls"] and match["host"] not in secrets.setdefault(match["secret"] or "", []):
            secrets[match["secret"] or ""].append(match["host"])
    if secrets:
        spec["tls"] = [{"hosts": hosts, **({"secretName": name} if name else {})} for name, hosts in secrets.items()]
    if paths:
        spec["rules"] = [
            {**({"host": host} if host else {}), "http": {"paths": found}} for host, found in paths.items()
        ]
    return {**made, "spec": spec, "status": {"loadBalancer": {}}}
