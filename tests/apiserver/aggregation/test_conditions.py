"""The Available condition that follows from an APIService's Service and Endpoints."""

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.aggregation.provider import after_discovery_check, unreachable

REFERENCE = {"namespace": "shop", "name": "api", "port": 443}
SERVICE: Object = {"spec": {"type": "ClusterIP", "ports": [{"name": "https", "port": 443}]}}
ENDPOINTS: Object = {"subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"name": "https", "port": 8443}]}]}


def told(service: Object | None, endpoints: Object | None) -> tuple[str, str]:
    condition = unreachable(REFERENCE, service, endpoints)
    assert condition is not None
    assert (condition["type"], condition["status"]) == ("Available", "False")
    return condition["reason"], condition["message"]


def test_a_missing_service_or_endpoint_makes_an_apiservice_unavailable() -> None:
    assert told(None, None) == ("ServiceNotFound", 'service/api in "shop" is not present')
    other = {"spec": {"type": "ClusterIP", "ports": [{"port": 80}]}}
    assert told(other, None) == ("ServicePortError", 'service/api in "shop" is not listening on port 443')
    assert told(SERVICE, None) == ("EndpointsNotFound", 'cannot find endpoints for service/api in "shop"')
    text = 'endpoints for service/api in "shop" have no addresses with port name "https"'
    for subsets in ([], [{"ports": ENDPOINTS["subsets"][0]["ports"]}], [{"addresses": [{}], "ports": [{"port": 1}]}]):
        assert told(SERVICE, {"subsets": subsets}) == ("MissingEndpoints", text)


def test_a_service_with_endpoints_needs_a_discovery_check() -> None:
    assert unreachable(REFERENCE, SERVICE, ENDPOINTS) is None
    assert unreachable(REFERENCE, {"spec": {"type": "ExternalName", "externalName": "x"}}, None) is None
    assert after_discovery_check("")["reason"] == "Passed"
    assert after_discovery_check("why")["message"] == "why"
