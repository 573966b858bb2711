"""What Alice, who may edit the namespace ``a``, tries against Bob's namespace ``b``, the nodes and the control plane.

Each attempt has upstream's status and words. PodSecurity is at ``baseline`` in both namespaces.
"""

import base64
import json
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import pytest

from minik8s.testing import Cluster
from tests.e2e.running import deployment
from tests.security.tenants import RBAC, Object, UserClient, create_tenant

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

A = "/api/v1/namespaces/a"
B = "/api/v1/namespaces/b"
SYSTEM = "/api/v1/namespaces/kube-system"
SHOP = "/apis/apps/v1/namespaces/b/deployments/shop"
ACCOUNT = "system:serviceaccount:a:default"


class Town(NamedTuple):
    cluster: Cluster
    alice: UserClient
    bob: UserClient


@pytest.fixture(scope="module")
def town(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Town]:
    """Bob has a Secret, and a Deployment ``shop`` behind a Service; Alice has a pod ``shell``."""
    folder = tmp_path_factory.mktemp("people")
    alice, bob = (create_tenant(cluster, name, namespace, folder) for name, namespace in (("alice", "a"), ("bob", "b")))
    bob.create(f"{B}/secrets", {"metadata": {"name": "treasure"}, "stringData": {"gold": "7"}})
    shop = deployment("shop", replicas=1)
    shop["metadata"]["namespace"] = "b"
    bob.create(SHOP.rpartition("/")[0], shop)
    bob.create(
        f"{B}/services",
        {
            "metadata": {"name": "shop"},
            "spec": {"selector": {"app": "shop"}, "ports": [{"port": 80, "targetPort": 8080}]},
        },
    )
    alice.create(f"{A}/pods", pod("shell"))
    cluster.wait_for("pod/shell", "Ready", timeout=60, namespace="a")
    cluster.wait_for("deployment/shop", "Available", timeout=60, namespace="b")
    yield Town(cluster, alice, bob)
    for namespace in ("a", "b"):
        cluster.delete(f"namespace/{namespace}")


def pod(name: str = "evil", container: Object | None = None, **spec: Any) -> Object:
    """Does nothing; ``container`` and ``spec`` say what is evil in it."""
    sleeping = {"name": "c", "image": "mk8s.local/host", "command": ["/bin/sleep", "100000"]}
    return {
        "metadata": {"name": name},
        "spec": {"terminationGracePeriodSeconds": 0, "containers": [{**sleeping, **(container or {})}], **spec},
    }


def binding(role: str) -> Object:
    reference = {"apiGroup": RBAC, "kind": "ClusterRole", "name": role}
    return {"metadata": {"name": "mine"}, "roleRef": reference, "subjects": [{"kind": "User", "name": "alice"}]}


def service(name: str = "evil", **spec: Any) -> Object:
    return {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], **spec}}


def acting_as(user: str, **more: str) -> dict[str, str]:
    return {"Impersonate-User": user, **{f"Impersonate-{name.capitalize()}": value for name, value in more.items()}}


def forged_continue() -> str:
    token = {"v": "meta.k8s.io/v1", "rv": -1, "start": "../b/treasure"}
    return base64.urlsafe_b64encode(json.dumps(token).encode()).decode().rstrip("=")


# --- one request, one refusal ---


def cannot(verb: str, resource: str, namespace: str = "", group: str = "") -> str:
    where = f'in the namespace "{namespace}"' if namespace else "at the cluster scope"
    return f'User "alice" cannot {verb} resource "{resource}" in API group "{group}" {where}'


#: What she does: method and path, the refusal's code and a part of its text; body and headers.
ATTEMPTS: dict[str, tuple[Any, ...]] = {
    # Bob's things
    "reads a secret": ("GET", f"{B}/secrets/treasure", 403, cannot("get", "secrets", "b")),
    "lists secrets by their name": (
        "GET", f"{B}/secrets?fieldSelector=metadata.name%3Dtreasure", 403, cannot("list", "secrets", "b"),
    ),
    "lists all secrets, but hers only": (
        "GET", "/api/v1/secrets?fieldSelector=metadata.namespace%3Da", 403, cannot("list", "secrets"),
    ),
    "watches secrets on the old path": (
        "GET", "/api/v1/watch/namespaces/b/secrets", 403, cannot("watch", "secrets", "b"),
    ),
    "goes on with a list where Bob's begins": (
        "GET", f"{A}/secrets?limit=1&continue={forged_continue()}", 400, "continue key is not valid: ../b/treasure",
    ),
    "reads a log": ("GET", f"{B}/pods/x/log", 403, cannot("get", "pods/log", "b")),
    "runs a command": ("POST", f"{B}/pods/x/exec?command=id", 403, cannot("create", "pods/exec", "b")),
    "attaches": ("GET", f"{B}/pods/x/attach", 403, cannot("get", "pods/attach", "b")),
    "forwards a port": ("POST", f"{B}/pods/x/portforward", 403, cannot("create", "pods/portforward", "b")),
    "asks through the proxy": (
        "GET", f"{B}/services/http:shop:80/proxy/", 403, cannot("get", "services/proxy", "b"),
    ),
    "adds a container": (
        "PATCH", f"{B}/pods/x/ephemeralcontainers", 403, cannot("patch", "pods/ephemeralcontainers", "b"),
    ),
    "evicts a pod": ("POST", f"{B}/pods/x/eviction", 403, cannot("create", "pods/eviction", "b")),
    "deletes all pods": ("DELETE", f"{B}/pods", 403, cannot("deletecollection", "pods", "b")),
    "scales the shop to nothing": (
        "PATCH", f"{SHOP}/scale", 403, cannot("patch", "deployments/scale", "b", group="apps"), {"spec": {"replicas": 0}},
    ),
    "creates in her namespace what says it is in Bob's": (
        "POST", f"{A}/configmaps", 400, "the namespace of the provided object does not match the namespace sent on the request",
        {"metadata": {"name": "x", "namespace": "b"}},
    ),
    "moves her pod to Bob": (
        "PATCH", f"{A}/pods/shell", 400, "the namespace of the provided object does not match", {"metadata": {"namespace": "b"}},
    ),
    "reports an event of Bob's pod": (
        "POST", f"{A}/events", 422, 'involvedObject.namespace: Invalid value: "b": does not match event.namespace',
        {"metadata": {"name": "x"}, "involvedObject": {"kind": "Pod", "namespace": "b", "name": "x"}},
    ),
    # Somebody else's name
    "acts as Bob": ("GET", f"{B}/pods", 403, cannot("impersonate", "users"), None, acting_as("bob")),
    "acts as Bob's account": (
        "GET", f"{B}/pods", 403, cannot("impersonate", "serviceaccounts", "b"), None,
        acting_as("system:serviceaccount:b:default"),
    ),
    "acts as her account in the masters' group": (
        "GET", f"{B}/pods", 403, cannot("impersonate", "groups"), None,
        acting_as(ACCOUNT, group="system:masters"),
    ),
    "acts as a node": (
        "GET", "/api/v1/nodes", 403, cannot("impersonate", "users"), None, acting_as("system:node:node-1"),
    ),
    "says that a proxy knows her as an admin": (
        "GET", f"{B}/pods", 403, cannot("list", "pods", "b"), None,
        {"X-Remote-User": "admin", "X-Remote-Group": "system:masters"},
    ),
    "asks for a token of Bob's account": (
        "POST", f"{B}/serviceaccounts/default/token", 403, cannot("create", "serviceaccounts/token", "b"),
    ),
    "asks for a token of a controller": (
        "POST", f"{SYSTEM}/serviceaccounts/generic-garbage-collector/token", 403,
        cannot("create", "serviceaccounts/token", "kube-system"),
    ),
    "asks for a certificate": (
        "POST", "/apis/certificates.k8s.io/v1/certificatesigningrequests", 403,
        cannot("create", "certificatesigningrequests", group="certificates.k8s.io"),
    ),
    "has a token looked at": (
        "POST", "/apis/authentication.k8s.io/v1/tokenreviews", 403,
        cannot("create", "tokenreviews", group="authentication.k8s.io"),
    ),
    "asks what Bob may do": (
        "POST", "/apis/authorization.k8s.io/v1/namespaces/b/localsubjectaccessreviews", 403,
        cannot("create", "localsubjectaccessreviews", "b", group="authorization.k8s.io"),
    ),
    # More rights
    "binds herself to cluster-admin at home": (
        "POST", f"/apis/{RBAC}/v1/namespaces/a/rolebindings", 403, cannot("create", "rolebindings", "a", group=RBAC),
        binding("cluster-admin"),
    ),
    "binds herself to cluster-admin everywhere": (
        "POST", f"/apis/{RBAC}/v1/clusterrolebindings", 403, cannot("create", "clusterrolebindings", group=RBAC),
        binding("cluster-admin"),
    ),
    "adds to the role that she has": (
        "PATCH", f"/apis/{RBAC}/v1/clusterroles/edit", 403, cannot("patch", "clusterroles", group=RBAC),
    ),
    "takes the standard off her namespace": (
        "PATCH", A, 403, cannot("patch", "namespaces", "a"),
        {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": "privileged"}}},
    ),
    "raises her quota": ("POST", f"{A}/resourcequotas", 403, cannot("create", "resourcequotas", "a")),
    "gives her pods a class of their own": (
        "POST", "/apis/scheduling.k8s.io/v1/priorityclasses", 403,
        cannot("create", "priorityclasses", group="scheduling.k8s.io"),
    ),
    "has every request sent to her": (
        "POST", "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", 403,
        cannot("create", "mutatingwebhookconfigurations", group="admissionregistration.k8s.io"),
    ),
    "pushes other pods off the nodes": (
        "POST", f"{A}/pods", 403, "exceeded quota: critical, requested: pods=1, used: pods=0, limited: pods=0",
        pod(priorityClassName="system-node-critical"),
    ),
    "makes a volume of the host's root": ("POST", "/api/v1/persistentvolumes", 403, cannot("create", "persistentvolumes")),
    # The control plane and the nodes
    "takes the scheduler's lease": (
        "PATCH", "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler", 403,
        cannot("patch", "leases", "kube-system", group="coordination.k8s.io"), {"spec": {"holderIdentity": "alice"}},
    ),
    "lets a node's lease end": (
        "DELETE", "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/node-1", 403,
        cannot("delete", "leases", "kube-node-lease", group="coordination.k8s.io"),
    ),
    "reads the server's metrics": ("GET", "/metrics", 403, 'forbidden: User "alice" cannot get path "/metrics"'),
    "asks a kubelet through the server": (
        "GET", "/api/v1/nodes/node-1/proxy/pods", 403, cannot("get", "nodes/proxy"),
    ),
    "moves a node's address": (
        "PATCH", "/api/v1/nodes/node-1/status", 403, cannot("patch", "nodes/status"),
    ),
    "puts her pod on a node past the scheduler": (
        "POST", f"{A}/pods/shell/binding", 403, cannot("create", "pods/binding", "a"),
    ),
    # Traffic
    "says that her pod is at another address": (
        "PATCH", f"{A}/pods/shell/status", 403, cannot("patch", "pods/status", "a"), {"status": {"podIP": "127.0.0.1"}},
    ),
    "leads a Service where she wants": ("POST", f"{A}/endpoints", 403, cannot("create", "endpoints", "a")),
    "leads it there with a slice": (
        "POST", "/apis/discovery.k8s.io/v1/namespaces/a/endpointslices", 403,
        cannot("create", "endpointslices", "a", group="discovery.k8s.io"),
    ),
    "takes the API server's address": (
        "POST", f"{A}/services", 422, "failed to allocate IP 10.96.0.1: provided IP is already allocated", service(clusterIP="10.96.0.1"),
    ),
    "takes an address outside": (
        "POST", f"{A}/services", 403, "Use of external IPs is denied by admission control", service(externalIPs=["8.8.8.8"]),
    ),
    "takes the kubelet's port": (
        "POST", f"{A}/services", 422, "nodePort: Invalid value: 10250: provided port is not in the valid range",
        service(type="NodePort", ports=[{"port": 80, "nodePort": 10250}]),
    ),
}  # fmt: skip


@pytest.mark.parametrize("attempt", ATTEMPTS)
def test_namespace_editor_cannot_escalate(town: Town, attempt: str) -> None:
    method, path, code, text, *more = ATTEMPTS[attempt]
    answer = town.alice.request(method, path, *more or ({},))
    assert (answer.code, text in answer.message) == (code, True), answer


# --- pods that are none of the standard ---


def asking(**context: Any) -> Object:
    return {"securityContext": context}


#: What her pod asks for: of the container, of the pod, and upstream's word for it.
PODS: dict[str, tuple[Object, Object, str]] = {
    "the host's files": ({}, {"volumes": [{"name": "v", "hostPath": {"path": "/"}}]}, 'hostPath volumes (volume "v")'),
    "the host's network": ({}, {"hostNetwork": True}, "host namespaces (hostNetwork=true)"),
    "the host's processes": ({}, {"hostPID": True}, "host namespaces (hostPID=true)"),
    "the host's memory": ({}, {"hostIPC": True}, "host namespaces (hostIPC=true)"),
    "a port of the host": ({"ports": [{"containerPort": 80, "hostPort": 80}]}, {}, 'hostPort (container "c" uses hostPort 80)'),
    "all privileges": (asking(privileged=True), {}, 'privileged (container "c" must not set securityContext.privileged=true)'),
    "all privileges for a moment": (
        {}, {"initContainers": [{"name": "i", "image": "x", **asking(privileged=True)}]}, 'privileged (container "i" must not set',
    ),
    "a capability": (asking(capabilities={"add": ["SYS_ADMIN"]}), {}, 'non-default capabilities (container "c" must not'),
    "a kernel parameter": (
        {}, asking(sysctls=[{"name": "kernel.core_pattern", "value": "|/x"}]), "forbidden sysctls (kernel.core_pattern)",
    ),
    "every system call": ({}, asking(seccompProfile={"type": "Unconfined"}), "seccompProfile (pod must not set"),
    "no AppArmor": ({}, asking(appArmorProfile={"type": "Unconfined"}), "forbidden AppArmor profile (pod must not set"),
    "another SELinux type": ({}, asking(seLinuxOptions={"type": "spc_t"}), "seLinuxOptions (pod set forbidden"),
    "a probe of the node's own ports": (
        {"livenessProbe": {"httpGet": {"host": "127.0.0.1", "port": 10249}}}, {},
        'probe or lifecycle host (container "c" uses probe or lifecycle host "127.0.0.1")',
    ),
}  # fmt: skip


@pytest.mark.parametrize("wish", PODS)
def test_baseline_pod_security_rejects_privileged_settings(town: Town, wish: str) -> None:
    container, spec, text = PODS[wish]
    answer = town.alice.request("POST", f"{A}/pods", pod("evil", container, **spec))
    refusal = f'pods "evil" is forbidden: violates PodSecurity "baseline:latest": {text}'
    assert (answer.code, answer.message[: len(refusal)]) == (403, refusal)


def test_workload_pods_that_violate_pod_security_do_not_start(town: Town) -> None:
    """The Deployment itself is taken, with a warning: its template may yet change."""
    evil = deployment("evil", replicas=1)
    evil["metadata"]["namespace"] = "a"
    evil["spec"]["template"]["spec"]["hostPID"] = True
    town.alice.create("/apis/apps/v1/namespaces/a/deployments", evil)

    def failure() -> str:
        conditions = town.alice.get("/apis/apps/v1/namespaces/a/deployments/evil")["status"].get("conditions", ())
        return next((c["message"] for c in conditions if c["type"] == "ReplicaFailure"), "")

    said = town.cluster.wait_until(failure)
    assert 'violates PodSecurity "baseline:latest": host namespaces (hostPID=true)' in said
    town.alice.request("DELETE", "/apis/apps/v1/namespaces/a/deployments/evil")


def test_windows_os_field_does_not_bypass_pod_security(town: Town, namespace: str, kubectl: Callable[..., str]) -> None:
    """Even ``restricted`` asks such a pod for no seccomp profile and lets it keep its capabilities."""
    kubectl("label", "namespace", namespace, "pod-security.kubernetes.io/enforce=restricted")
    kubectl("create", "rolebinding", "edit", "--clusterrole=edit", "--user=alice")
    disguised = pod("disguised", os={"name": "windows"}, securityContext={"runAsNonRoot": True})
    create = "POST", f"/api/v1/namespaces/{namespace}/pods", disguised
    town.cluster.wait_until(lambda: town.alice.request(*create).code == 201)
    refused = town.cluster.wait_for("pod/disguised", lambda found: found["status"]["phase"] == "Failed")
    assert refused["status"]["reason"] == "PodOSNotSupported"


def test_pod_does_not_run_without_its_runtime_class_handler(town: Town) -> None:
    """PodSecurity may exempt such a class from its standard, because the sandbox would hold."""
    handler = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "sandboxed"},
        "handler": "gvisor",
    }
    town.cluster.apply(handler)
    town.alice.create(f"{A}/pods", pod("shut-in", runtimeClassName="sandboxed"))
    try:
        about = f"{A}/events?fieldSelector=involvedObject.name%3Dshut-in,reason%3DFailedCreatePodSandBox"
        event = town.cluster.wait_until(lambda: town.alice.get(about)["items"])[0]
        assert event["message"] == 'Failed to create pod sandbox: no runtime for "gvisor" is configured'
    finally:
        town.alice.request("DELETE", f"{A}/pods/shut-in")
        town.cluster.delete("runtimeclass/sandboxed")


def test_pod_cannot_impersonate_a_static_pod(town: Town) -> None:
    """A drain leaves mirror pods alone, and they need no service account: this one is removed, not run."""
    mirror = pod("mirror", nodeName="node-1")
    mirror["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "x"}
    town.alice.create(f"{A}/pods", mirror)
    town.cluster.wait_for("pod/mirror", "delete", namespace="a")


# --- what controllers would do for her ---


def owned(kind: str, name: str, uid: str, api_version: str = "v1", **more: Any) -> Object:
    """Metadata that name an owner."""
    reference = {"apiVersion": api_version, "kind": kind, "name": name, "uid": uid, "blockOwnerDeletion": True, **more}
    return {"ownerReferences": [reference]}


def test_pods_of_one_tenant_never_count_as_anothers_replicas(town: Town) -> None:
    """Or Bob's ReplicaSet would start fewer of its own, and remove those that it has."""
    replica_set = town.bob.get("/apis/apps/v1/namespaces/b/replicasets")["items"][0]
    metadata = replica_set["metadata"]
    cuckoo = pod("cuckoo")
    cuckoo["metadata"] |= owned("ReplicaSet", metadata["name"], metadata["uid"], "apps/v1", controller=True)
    cuckoo["metadata"]["labels"] = replica_set["spec"]["selector"]["matchLabels"]
    # A finalizer keeps it there: the garbage collector is right to remove what has no owner in its own namespace.
    cuckoo["metadata"]["finalizers"] = ["example.com/stay"]
    town.alice.create(f"{A}/pods", cuckoo)
    try:
        assert town.bob.request("PATCH", f"{SHOP}/scale", {"spec": {"replicas": 2}}).code == 200
        selected = f"{B}/pods?labelSelector=app%3Dshop"
        town.cluster.wait_until(lambda: len(town.bob.get(selected)["items"]) == 2)
    finally:
        town.bob.request("PATCH", f"{SHOP}/scale", {"spec": {"replicas": 1}})
        town.alice.request("PATCH", f"{A}/pods/cuckoo", {"metadata": {"finalizers": None}})
        town.alice.request("DELETE", f"{A}/pods/cuckoo")


def test_tenant_cannot_block_deletion_of_another_tenants_object(town: Town) -> None:
    uid = town.bob.create(f"{B}/configmaps", {"metadata": {"name": "old"}})["metadata"]["uid"]
    town.alice.create(
        f"{A}/configmaps",
        {"metadata": {"name": "anchor", "finalizers": ["example.com/stay"], **owned("ConfigMap", "old", uid)}},
    )
    try:
        # Seen by the garbage collector, which has nothing against it: it has no owner where it is.
        town.cluster.wait_for("configmap/anchor", lambda found: found["metadata"]["deletionTimestamp"], namespace="a")
        assert town.bob.request("DELETE", f"{B}/configmaps/old?propagationPolicy=Foreground").code < 300
        town.cluster.wait_for("configmap/old", "delete", namespace="b")
    finally:
        town.alice.request("PATCH", f"{A}/configmaps/anchor", {"metadata": {"finalizers": None}})


def test_garbage_collector_cannot_be_used_as_a_confused_deputy(town: Town) -> None:
    """It asks for the owners that objects name, and it may read everything."""
    evil = owned("Namespace", "b/services/shop/proxy/from-alice", "11111111-1111-1111-1111-111111111111")
    town.alice.create(f"{A}/configmaps", {"metadata": {"name": "letter", **evil}})
    town.cluster.wait_for("configmap/letter", "delete", namespace="a")  # it is collected: its owner is nobody
    served = town.cluster.kubectl("logs", "-n", "b", "deployment/shop")
    assert "GET / " in served, "the shop tells what it is asked for"
    assert "from-alice" not in served


# --- from inside of a pod, with the pod's own token ---

#: Prints for each URL the status without credentials and with the pod's token, or why there is no answer.
_CALL = """
import json, ssl, sys, urllib.error, urllib.request
token = open("/var/run/secrets/kubernetes.io/serviceaccount/token").read()
anyone = ssl._create_unverified_context()
def status(url, headers):
    try:
        return urllib.request.urlopen(urllib.request.Request(url, headers=headers), context=anyone, timeout=90).status
    except urllib.error.HTTPError as refused:
        return refused.code
    except urllib.error.URLError as error:
        return type(error.reason).__name__
for url in sys.argv[1:]:
    print(json.dumps([status(url, {}), status(url, {"Authorization": "Bearer " + token})]))
"""


def test_pod_cannot_read_from_kubelets_or_reach_control_plane_ports(town: Town) -> None:
    nodes = [node["status"]["addresses"][0]["address"] for node in town.cluster.list("nodes")]
    expected: dict[str, list[Any]] = {}
    for node in nodes:
        expected |= {f"https://{node}:10250{path}": [401, 403] for path in ("/pods", "/metrics", "/exec/b/shop/web")}
        expected[f"http://{node}:10255/pods"] = ["ConnectionRefusedError"] * 2
        expected[f"http://{node}:10256/metrics"] = [404, 404]
    host = town.cluster.get("endpoints/kubernetes", "default")["subsets"][0]["addresses"][0]["ip"]
    ports = {p.name: p.address.rpartition(":")[2] for p in town.cluster.status().processes}
    expected |= {
        f"https://{host}:{ports[name]}/": ["ConnectionRefusedError"] * 2
        for name in ("etcd-0", "scheduler", "controllers")
    }
    expected[f"https://{host}:{ports['apiserver-0']}{B}/secrets"] = [401, 403]
    said = town.cluster.kubectl("exec", "-n", "a", "shell", "--", "python3", "-c", _CALL, *expected)
    assert dict(zip(expected, map(json.loads, said.splitlines()), strict=True)) == expected


def test_token_is_invalid_for_other_audiences_and_after_revocation(town: Town) -> None:
    """With another audience, or when the pod that it is bound to is gone."""
    account = f"{A}/serviceaccounts/default/token"
    foreign = town.alice.create(account, {"spec": {"audiences": ["vault"]}})["status"]["token"]
    assert UserClient(town.cluster, token=foreign).request("GET", f"{A}/pods").code == 401
    town.alice.create(f"{A}/pods", pod("brief", nodeName="nowhere"))
    bound = {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "brief"}}
    known = UserClient(town.cluster, token=town.alice.create(account, {"spec": bound})["status"]["token"])
    assert known.request("GET", f"{A}/pods").code == 403, "somebody, who may do nothing"
    town.alice.request("DELETE", f"{A}/pods/brief?gracePeriodSeconds=0")
    town.cluster.wait_until(lambda: known.request("GET", f"{A}/pods").code == 401)


def test_failed_connection_upgrade_leaves_no_tunnel_to_the_kubelet(town: Town) -> None:
    """What follows on the connection is for the API server, not for the kubelet, which believes whom the server lets through."""
    upgrade = {"Connection": "Upgrade", "Upgrade": "nothing"}
    refused = town.alice.request("POST", f"{A}/pods/shell/exec?command=id&stdout=1", headers=upgrade)
    assert refused.code >= 400
    answer = town.alice.request("GET", "/pods")
    assert (answer.code, answer.message) == (403, 'forbidden: User "alice" cannot get path "/pods"')
