"""Common mistakes on a real cluster, whose components' messages the rules depend on. ``test_cluster.py`` has more."""

import socket

import pytest

from tests.diagnosis.test_cluster import mk8s, mounting, obj, pod, pod_spec, says, service, serving, workload

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

FAILING_SERVER = """
import socket, wsgiref.simple_server
server = wsgiref.simple_server.make_server("", 8000, lambda *_: {}["orders"])
for _ in range(3):
    with socket.create_connection(("127.0.0.1", 8000)) as client:
        client.sendall(b"GET /cart HTTP/1.0\\r\\n\\r\\n")
        server.handle_request()
server.serve_forever()
"""
LIST_PODS = """
token=$(cat /var/run/secrets/kubernetes.io/serviceaccount/token)
curl -sk -H "Authorization: Bearer $token" https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api/v1/pods; exit 1
"""
IMPATIENT = {"tcpSocket": {"port": 8080}, "periodSeconds": 1, "failureThreshold": 1}
CAUSES = {
    "pod/millibytes": "such as 128Mi",
    "pod/failing": "| KeyError: 'orders'",
    "pod/root": "Set runAsUser",
    "pod/read-only": "Mount an emptyDir volume for /state",
    "pod/one-string": "Split the command into words",
    "pod/ends": "stays in the foreground",
    "pod/foreign": "another CPU architecture",
    "pod/slow": "add a startupProbe",
    "pod/init": "| no schema",
    "pod/forbidden": "list pods",
    "job/sidecar": "make it a sidecar",
    "statefulset/nameless": "service/absent",
    "hpa/typo": "deployment/wbe",
    "hpa/no-requests": "requests",
}


def autoscaler(name, target):
    spec = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": target}, "maxReplicas": 2}
    return obj("HorizontalPodAutoscaler", name, "autoscaling/v2", spec=spec)


@pytest.fixture(scope="module")
def mistakes(cluster):
    sidecar = pod_spec("true", {"restartPolicy": "Never"})
    sidecar["containers"] += pod_spec(name="proxy")["containers"]
    with cluster.fresh_namespace("mistakes"):
        cluster.apply(
            pod("millibytes", resources={"limits": {"memory": "128m"}}),
            pod("failing", command=["python3", "-c", FAILING_SERVER]),
            pod("root", securityContext={"runAsNonRoot": True}),
            pod("read-only", "touch /state", securityContext={"readOnlyRootFilesystem": True}),
            pod("one-string", command=["sleep 1000"]),
            pod("ends", "true"),
            obj("ConfigMap", "program", binaryData={"run": "f0VMRgAAAAA="}),
            pod("foreign", command=["/mnt/run"], **mounting(configMap={"name": "program", "defaultMode": 0o755})),
            pod("slow", livenessProbe=IMPATIENT),
            pod("init", spec={"initContainers": pod_spec("echo no schema; exit 1", name="migrate")["containers"]}),
            pod("forbidden", LIST_PODS),
            workload("Job", "sidecar", sidecar),
            workload("StatefulSet", "nameless", pod_spec(), serviceName="absent"),
            workload("Deployment", "web", pod_spec(serving("0.0.0.0"))),
            autoscaler("typo", "wbe"),
            autoscaler("no-requests", "web"),
        )
        yield


@pytest.mark.parametrize("reference", CAUSES)
def test_why_names_the_mistake(cluster, mistakes, reference):
    assert says(cluster, reference, CAUSES[reference], "What to do").findings


def test_a_url_does_not_pass_if_this_machine_cannot_connect_to_it(cluster, mistakes):
    published = service("web", "web", 8080)
    published["spec"]["type"] = "NodePort"
    [published] = cluster.apply(published)
    port = published["spec"]["ports"][0]["nodePort"]
    says(cluster, "service/web", "ok     socket")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.2", port))
    output = mk8s(cluster, "why", f"http://127.0.0.2:{port}/").stdout
    assert "does not work" in output
    assert f"cannot connect to port {port}" in output
