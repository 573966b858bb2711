"""Finds out whether what answers at an address is a given cluster, and not another program, cluster or machine."""

from ipaddress import ip_address

from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.planning import machine
from minik8s.cluster.providers import registry
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose


def stranger_at(spec: Spec, home: Home, address: str, port: int) -> str:
    """Say why a connection from this machine to ``address`` does not reach the cluster; empty if it does."""
    if isinstance(spec.layout, Compose):
        return _stranger_under_compose(spec, home, address, port)
    if ip_address(address).is_loopback:
        records = (pidfile.running(home, name) for name in home.processes_recorded())
        if ports.is_held_by(address, port, [record.pid for record in records if record]):
            return ""
        return _not_listening(port)
    if spec.config.publish_services and address == machine.address(spec):
        return ""  # the host agent's rules take these packets, before any socket
    return network.diversion(spec, address)


def _not_listening(port: int) -> str:
    if not ports.is_in_use(port):
        return f"the cluster does not listen on port {port}"
    return f"port {port} is in use by {ports.holder(port)}"


def _stranger_under_compose(spec: Spec, home: Home, address: str, port: int) -> str:
    """The engine starts a container only if it can bind the ports that the container publishes."""
    if registry.compose_provider(home, spec).answers_at(address, port):
        return ""
    return _not_listening(port) if ip_address(address).is_loopback else f"no container of the cluster has {address}"
