"""Generates credentials for a cluster that is started by other means: Compose, systemd or by hand.

    python -m minik8s.cluster.pki --folder /pki --member etcd-0 \\
        --apiserver apiserver-0=10.98.0.20 --node node-1=10.98.0.31

The CA keys stay in that folder. Each component gets a directory under ``components/`` with only the files that
kubeadm would give it, to be copied or mounted where it runs. File names match those of ``mk8s up``. Running it again
renews only what is missing or near expiry.
"""

import argparse
import contextlib
import os
import sys
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import PKI_ARGUMENTS
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.certs.kubeconfig import Access, render, save
from minik8s.cluster.planning import servicecidr
from minik8s.cluster.planning.parts import Request
from minik8s.cluster.state import disk
from minik8s.cluster.state.home import write
from minik8s.cluster.state.spec import CLUSTER_DOMAIN, KIND_POD_CIDR, SERVICE_CIDR
from minik8s.util.host import statefile

_SERVICE = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", f"kubernetes.default.svc.{CLUSTER_DOMAIN}")
_LOCAL = ("localhost", "127.0.0.1")
#: Add-on -> the user that it runs as.
_ADDONS = {"ingress": "minik8s:ingress-controller", "cloud": "system:cloud-controller-manager"}
#: The file beside the CA that records a Service range other than the default.
_SERVICE_RANGE = "service-cidr"
_PROXY = Request("proxy", "system:kube-proxy", client=True)


@dataclass(frozen=True)
class Component:
    """The credentials directory of one component: its own certificates (``requests``) and copies of ``shared`` files.

    If ``user`` is set it also gets a kubeconfig for ``server``, with the first request's certificate. With
    ``routes`` it gets ``network.conf`` too, which has the proxy's identity.
    """

    name: str
    requests: tuple[Request, ...]
    shared: tuple[str, ...]
    user: str = ""
    server: str = ""
    routes: bool = False


def components(options: argparse.Namespace) -> list[Component]:
    """List the components that the command line asks for. Without a load balancer, each client gets one server."""
    endpoint = getattr(options, "control_plane_endpoint", "")
    urls = [f"https://{endpoint or name}:6443" for name, _ in options.apiserver]
    wanted = [_member(name) for name in options.member]
    service_ip = str(IPv4Network(getattr(options, "service_cidr", SERVICE_CIDR))[1])
    wanted += [_api_server(name, address, endpoint, service_ip) for name, address in options.apiserver]
    for number in range(options.replicas):
        url = urls[number % len(urls)]
        wanted += [_scheduler(f"scheduler-{number}", url), _controllers(f"controllers-{number}", url)]
    for number, (name, address) in enumerate(options.node):
        url = urls[number % len(urls)]
        wanted += [_kubelet(name, address, url), _proxy(name, url)]
    wanted += [_addon(name, urls[0]) for name in getattr(options, "addon", ())]
    admin = Request("admin", "kubernetes-admin", ("system:masters",), client=True)
    return [*wanted, Component("admin", (admin,), ("ca.crt",), "admin", options.admin_server)]


def _member(name: str) -> Component:
    sans = (name, *_LOCAL)
    requests = [
        Request(f"etcd/{use}", name, sans=sans, server=True, client=True, authority="etcd/ca")
        for use in ("server", "peer")
    ]
    return Component(name, tuple(requests), ("etcd/ca.crt",))


def _api_server(name: str, address: str, endpoint: str, service_ip: str) -> Component:
    sans = tuple(dict.fromkeys((*_SERVICE, *_LOCAL, service_ip, name, address, endpoint or name)))
    requests = (
        Request("apiserver", "kube-apiserver", sans=sans, server=True),
        Request("apiserver-etcd-client", "kube-apiserver-etcd-client", client=True, authority="etcd/ca"),
        Request("apiserver-kubelet-client", "kube-apiserver-kubelet-client", client=True),
        Request("front-proxy-client", "front-proxy-client", client=True, authority="front-proxy-ca"),
    )
    # Every API server must accept the tokens that the others sign.
    return Component(name, requests, ("ca.crt", "etcd/ca.crt", "front-proxy-ca.crt", "sa.pub", "sa.key"))


def _scheduler(name: str, url: str) -> Component:
    requests = (
        Request("scheduler", "system:kube-scheduler", client=True),
        Request("scheduler-server", "kube-scheduler", sans=_LOCAL, server=True),
    )
    return Component(name, requests, ("ca.crt",), "system:kube-scheduler", url)


def _controllers(name: str, url: str) -> Component:
    requests = (
        Request("controller-manager", "system:kube-controller-manager", client=True),
        Request("controller-manager-server", "kube-controller-manager", sans=_LOCAL, server=True),
    )
    # It signs CertificateSigningRequests and the tokens stored in Secrets.
    return Component(name, requests, ("ca.crt", "ca.key", "sa.key"), "system:kube-controller-manager", url)


def _kubelet(node: str, address: str, url: str) -> Component:
    user = f"system:node:{node}"
    groups = ("system:nodes",)
    requests = (
        Request("kubelet", user, groups, client=True),
        Request("kubelet-server", user, groups, (node, address), server=True),
        _PROXY,
    )
    return Component(node, requests, ("ca.crt",), user, url, routes=True)


def _proxy(node: str, url: str) -> Component:
    return Component(f"{node}-proxy", (_PROXY,), ("ca.crt",), _PROXY.common_name, url)


def _addon(name: str, url: str) -> Component:
    user = _ADDONS[name]
    requests = [Request(name, user, client=True)]
    if name == "ingress":  # its default certificate
        requests.append(Request("ingress-server", "minik8s-ingress", sans=_LOCAL, server=True))
    return Component(name, tuple(requests), ("ca.crt",), user, url)


# -- writing ----------------------------------------------------------------------------------------------------------


def _named(text: str) -> tuple[str, str]:
    name, equals, address = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"{text!r}: want NAME=ADDRESS")
    return name, address


def _service_range(text: str) -> str:
    try:
        is_usable = servicecidr.parse(text) == {4: text} and IPv4Network(text).prefixlen <= 24
    except ValueError:
        is_usable = False
    if not is_usable:
        raise argparse.ArgumentTypeError(f"{text!r}: want an IPv4 network from /12 to /24, such as 10.112.0.0/16")
    return text


def record_service_range(folder: Path, cidr: str) -> None:
    """Record the Service range of the cluster whose CA is, or will be, in ``folder``."""
    if cidr == SERVICE_CIDR:
        (folder / _SERVICE_RANGE).unlink(missing_ok=True)
    else:
        statefile.write(folder / _SERVICE_RANGE, cidr.encode())


def _keep_service_range(folder: Path, cidr: str) -> None:
    """Record a new cluster's Service range. Raise ClusterError if an existing cluster has another."""
    if not (folder / "ca.key").exists():
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        record_service_range(folder, cidr)
        return
    record = folder / _SERVICE_RANGE
    current = record.read_text() if record.exists() else SERVICE_CIDR
    if cidr != current:
        raise ClusterError(
            f"this cluster was made with the Service range {current}, in which its Services have their addresses.\n"
            f"To keep the cluster, set this in .env: MK8S_SERVICE_CIDR={current}\n"
            f"To delete it and start one with {cidr}, run: docker compose down --volumes"
        )


def main(argv: list[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m minik8s.cluster.pki", description=__doc__, allow_abbrev=False)
    parser.add_argument("--folder", required=True, type=Path)
    parser.add_argument("--name", default="compose", help="the cluster's name in kubeconfigs")
    parser.add_argument("--member", action="append", default=[], help="a member of the store")
    parser.add_argument("--apiserver", action="append", default=[], type=_named, metavar="NAME=ADDRESS")
    parser.add_argument("--node", action="append", default=[], type=_named, metavar="NAME=ADDRESS")
    parser.add_argument(
        "--addon",
        action="append",
        default=[],
        choices=tuple(_ADDONS),
        help="the ingress controller or the cloud-controller-manager",
    )
    parser.add_argument(
        "--control-plane-endpoint", default="", metavar="HOST", help="a load balancer in front of the API servers"
    )
    parser.add_argument("--replicas", type=int, default=1, help="the number of schedulers and of controller managers")
    parser.add_argument(
        "--admin-server", default="https://127.0.0.1:6443", help="the server URL in the admin's kubeconfig"
    )
    parser.add_argument(
        "--service-cidr",
        default=SERVICE_CIDR,
        type=_service_range,
        help="the Services' range (default: $MK8S_SERVICE_CIDR, or 10.96.0.0/16)",
    )
    added = [f"--node={node}" for node in os.environ.get("MK8S_ADDED_NODES", "").split()]  # by mk8s node add
    if service_cidr := os.environ.get("MK8S_SERVICE_CIDR"):  # as an argument, so that renewals have it
        added.append(f"--service-cidr={service_cidr}")
    arguments = added + (sys.argv[1:] if argv is None else argv)
    options = parser.parse_args(arguments)
    if not options.apiserver:
        parser.error("give at least one --apiserver")
    wanted = components(options)
    if len({component.name for component in wanted}) < len(wanted):
        parser.error("duplicate component name: each needs its own directory")
    for name, address in (*options.apiserver, *options.node):
        with contextlib.suppress(ValueError):  # it may be a name, or IPv6
            if IPv4Network(address).overlaps(IPv4Network(options.service_cidr)):
                parser.error(f"the Service range {options.service_cidr} contains {address}, which {name} has")
    if service_cidr and IPv4Network(options.service_cidr).overlaps(IPv4Network(KIND_POD_CIDR)):
        parser.error(f"MK8S_SERVICE_CIDR={service_cidr} overlaps {KIND_POD_CIDR}, which pods have")
    try:
        _require_open_registry()
        _keep_service_range(options.folder, options.service_cidr)
        created = _write_all(options.folder, options.name, wanted)
        with contextlib.suppress(OSError):  # a cluster must start on a full disk; admin then checks again
            statefile.write(options.folder / PKI_ARGUMENTS, orjson.dumps(arguments))
    except (ClusterError, OSError) as error:
        print(f"error: {disk.explain(error)}", file=sys.stderr)
        return 1
    print(f"{options.folder}: {len(created)} keys and certificates made" if created else f"{options.folder}: all good")
    return 0


def _require_open_registry() -> None:
    """Raise ClusterError if Compose would start its registry, and the user has not accepted that it is open."""
    has_registry = os.environ.get("MK8S_REGISTRY_PORT") or "registry" in os.environ.get("MK8S_PROFILES", "").split(",")
    if has_registry and os.environ.get("MK8S_OPEN_REGISTRY") != "true":
        raise ClusterError(
            "every account of this machine could replace the images in the registry, because Docker publishes its port "
            "to all of them. To accept that, put MK8S_OPEN_REGISTRY=true into .env. For a cluster without a registry, "
            "remove COMPOSE_PROFILES and MK8S_REGISTRY_PORT there"
        )


def _write_all(folder: Path, cluster: str, wanted: list[Component]) -> list[str]:
    """Write the CAs and every component's directory durably. Return the names of the new keys and certificates."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    pki = Pki(folder)
    pki.authority("ca", f"mk8s-{cluster}-ca")
    pki.authority("etcd/ca", f"mk8s-{cluster}-etcd-ca")
    pki.authority("front-proxy-ca", f"mk8s-{cluster}-front-proxy-ca")
    pki.ensure_signing_key("sa")
    for component in wanted:
        _write(component, pki, cluster)
    statefile.sync_tree(folder)
    return pki.made


def _write(component: Component, pki: Pki, cluster: str) -> None:
    component_pki = pki.below(f"components/{component.name}")
    for file in component.shared:
        target = component_pki.folder / file
        content = (pki.folder / file).read_bytes()
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not target.exists() or target.read_bytes() != content:
            write(target, content, 0o600 if target.suffix == ".key" else 0o644)
    for request in component.requests:
        component_pki.ensure(request)
    if component.user:
        access = Access(cluster, component.server, component.user, component.requests[0].name)
        save(component_pki.folder / "kubeconfig", render(access, component_pki))
    if component.routes:
        access = Access(cluster, component.server, _PROXY.common_name, _PROXY.name)
        save(component_pki.folder / "network.conf", render(access, component_pki))


if __name__ == "__main__":
    sys.exit(main())
