"""The flags of the ingress controller, named as in ingress-nginx where it has an equivalent."""

from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.componentbase.flags import flag, parse
from minik8s.componentbase.options import Connecting, Logging

CONTROLLER = "minik8s.io/ingress"


@dataclass(frozen=True, kw_only=True)
class Options(Connecting, Logging):
    controller_class: str = flag(CONTROLLER, "spec.controller of the IngressClasses that are ours")
    bind_address: str = flag("0.0.0.0", "where HTTP, HTTPS and health listen")
    http_port: int = flag(80, "port of HTTP")
    https_port: int = flag(443, "port of HTTPS")
    healthz_port: int = flag(10254, "port of /healthz, /livez and /readyz")
    publish_status_address: str = flag("", "address that Ingresses have in their status; else --bind-address")
    gateway_pool: str = flag("", "network whose addresses are ours to give to Gateways; empty: Gateways are not served")
    tls_cert_file: str = flag("", "certificate for hosts that no Secret has one for; without, they are refused")
    tls_private_key_file: str = flag("", "its key")


def read(argv: Sequence[str] | None = None) -> Options:
    description = "Leads HTTP and HTTPS from outside to the Services that Ingresses name."
    return parse(Options, argv, "ingress", description)
