"""Computes an APIService's Available condition from its Service, Endpoints and discovery check, with upstream's reasons
and messages.
"""

from minik8s.apimachinery.errors import quote
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.registry.apiservice import AVAILABLE


def _condition(status: str, reason: str, message: str) -> Object:
    return {"type": AVAILABLE, "status": status, "reason": reason, "message": message}


def unreachable(reference: Object, service: Object | None, endpoints: Object | None) -> Object | None:
    """Return a False condition if the APIService's Service has no usable endpoints; None if only a request can tell."""
    name = f"service/{reference['name']} in {quote(reference['namespace'])}"
    port = reference["port"]
    if service is None:
        return _condition("False", "ServiceNotFound", f"{name} is not present")
    if service["spec"].get("type") != "ClusterIP":
        return None
    port_names = [p.get("name", "") for p in service["spec"].get("ports") or () if p["port"] == port]
    if not port_names:
        return _condition("False", "ServicePortError", f"{name} is not listening on port {port}")
    if endpoints is None:
        return _condition("False", "EndpointsNotFound", f"cannot find endpoints for {name}")
    if not any(_has_ready_port(subset, port_names[0]) for subset in endpoints.get("subsets") or ()):
        text = f"endpoints for {name} have no addresses with port name {quote(port_names[0])}"
        return _condition("False", "MissingEndpoints", text)
    return None


def _has_ready_port(subset: Object, port: str) -> bool:
    return bool(subset.get("addresses")) and any(p.get("name", "") == port for p in subset.get("ports") or ())


def after_discovery_check(complaint: str) -> Object:
    """Return the condition after a discovery check. ``complaint`` is its error, or empty on success."""
    if complaint:
        return _condition("False", "FailedDiscoveryCheck", complaint)
    return _condition("True", "Passed", "all checks passed")
