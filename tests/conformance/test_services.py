"""The Endpoints, EndpointSlices and status of Services."""

from tests.apiserver.registry.made import core, pod, service


def named(obj, name, labels=None):
    return {**obj, "metadata": {"name": name, "labels": labels or {}}}


def slices(cluster, name):
    return cluster.list("endpointslices", f"kubernetes.io/service-name={name}")


def from_slices(cluster, name):
    """Return the (address, port) pairs in a Service's EndpointSlices."""
    return {
        (endpoint["addresses"][0], port["port"])
        for found in slices(cluster, name)
        for endpoint in found.get("endpoints") or ()
        for port in found.get("ports") or ()
    }


def from_endpoints(cluster, name):
    return {
        (address["ip"], port["port"])
        for subset in cluster.get(f"endpoints/{name}").get("subsets") or ()
        for address in subset["addresses"]
        for port in subset["ports"]
    }


def test_service_without_pods_has_empty_endpoints_until_it_is_deleted(cluster):
    cluster.apply(named(service(), "web"))
    cluster.wait_for("endpoints/web")
    (only,) = cluster.wait_until(lambda: slices(cluster, "web"))
    assert only["metadata"]["labels"]["endpointslice.kubernetes.io/managed-by"] == "endpointslice-controller.k8s.io"
    assert from_slices(cluster, "web") == from_endpoints(cluster, "web") == set()
    cluster.delete("service/web")
    cluster.wait_for("endpoints/web", "delete")
    cluster.wait_for(f"endpointslice/{only['metadata']['name']}", "delete")


def test_endpoints_resolve_named_ports_per_pod_and_are_recreated(cluster):
    ips = {}
    for name, port in (("a", 3000), ("b", 3001)):
        container = {"name": "c", "image": "i", "ports": [{"name": "http", "containerPort": port}]}
        cluster.apply(named(pod(containers=[container]), name, {"app": "web"}))
        ips[name] = cluster.wait_for(f"pod/{name}", "Ready")["status"]["podIP"]
    cluster.apply(named(service(ports=[{"port": 80, "targetPort": "http"}]), "by-name"))
    cluster.apply(named(service(ports=[{"port": 80, "targetPort": 3000}]), "by-number"))
    wanted = {"by-name": {(ips["a"], 3000), (ips["b"], 3001)}, "by-number": {(ips["a"], 3000), (ips["b"], 3000)}}

    def are_complete():
        return all(from_slices(cluster, name) == from_endpoints(cluster, name) == wanted[name] for name in wanted)

    cluster.wait_until(are_complete)
    for found in slices(cluster, "by-name"):
        cluster.delete(f"endpointslice/{found['metadata']['name']}")
    cluster.wait_until(are_complete)


def test_mirrored_slice_follows_the_creation_update_and_deletion_of_endpoints(cluster):
    cluster.apply(named(service(selector=None), "x"))
    for address in ("10.1.2.3", "10.2.3.4"):
        subset = {"addresses": [{"ip": address}], "ports": [{"port": 80}]}
        cluster.apply(core("Endpoints", cluster.namespace, subsets=[subset]))
        cluster.wait_until(lambda address=address: from_slices(cluster, "x") == {(address, 80)})
    cluster.delete("endpoints/x")
    cluster.wait_until(lambda: not slices(cluster, "x"))


def test_kubernetes_service_has_an_https_port_and_the_same_addresses_in_both_apis(shared):
    (port,) = shared.get("service/kubernetes", "default")["spec"]["ports"]
    assert (port["name"], port["port"]) == ("https", 443)
    (subset,) = shared.get("endpoints/kubernetes", "default")["subsets"]
    (found,) = shared.list("endpointslices", "kubernetes.io/service-name=kubernetes", "default")
    assert [endpoint["addresses"] for endpoint in found["endpoints"]] == [[each["ip"]] for each in subset["addresses"]]


def test_load_balancer_status_is_patched_and_survives_a_patch_of_the_service(cluster):
    services = cluster.client.resource("v1", "services")
    cluster.apply(named(service(type="LoadBalancer", loadBalancerClass="example.com/other"), "web"))
    patch = {"metadata": {"annotations": {"a": "b"}}, "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}
    cluster.run(services.patch("web", patch, cluster.namespace, subresource="status"))
    found = cluster.run(services.patch("web", {"metadata": {"labels": {"c": "d"}}}, cluster.namespace))
    assert found["status"]["loadBalancer"]["ingress"] == [{"ip": "192.0.2.1", "ipMode": "VIP"}]
    assert found["metadata"]["annotations"]["a"] == "b"


def test_default_service_cidr_can_be_patched_and_updated(shared):
    cidrs = shared.client.resource("networking.k8s.io/v1", "servicecidrs")
    found = shared.run(cidrs.patch("kubernetes", {"metadata": {"annotations": {"a": "b"}}}))
    found["metadata"]["annotations"]["c"] = "d"
    assert shared.run(cidrs.update(found))["metadata"]["annotations"] == {"a": "b", "c": "d"}


def test_ip_address_outside_the_service_range_may_belong_to_any_resource(shared):
    addresses = shared.client.resource("networking.k8s.io/v1", "ipaddresses")
    parent = {"group": "other", "resource": "things", "namespace": "a", "name": "b"}
    for name in ("255.255.255.255", "fe80::1"):
        shared.run(addresses.create({"metadata": {"name": name}, "spec": {"parentRef": parent}}))
        assert shared.run(addresses.get(name))["spec"] == {"parentRef": parent}
        shared.run(addresses.delete(name))
