"""Compares the output of ``mk8s`` with the real kubectl's on the same API server."""

import contextlib
import http.client
import json
import os
import re
import socket
import subprocess
from typing import Any

import pytest

from minik8s.kubeclient.config.kubeconfig import Config
from tests.apiserver.harness import REPOSITORY
from tests.cli.conftest import MK8S, POD_STATUS, Commands
from tests.cli.tables import without_ages
from tests.waiting import stretched

pytestmark = pytest.mark.binary("kubectl")


TEMPLATE = {"metadata": {"labels": {"app": "old"}}, "spec": {"containers": [{"name": "c", "image": "x"}]}}
SPECS = {
    "ReplicationController": {"template": TEMPLATE},
    "PersistentVolumeClaim": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
}


def pod(name: str, **labels: str) -> dict[str, Any]:
    container = {
        "name": "web",
        "image": "nginx:1.27",
        "ports": [{"containerPort": 80, "name": "http"}],
        "env": [
            {"name": "MODE", "value": "prod"},
            {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            {"name": "KEY", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "text", "optional": True}}},
        ],
        "envFrom": [{"configMapRef": {"name": "settings"}}],
        "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"memory": "128Mi"}},
        "readinessProbe": {"httpGet": {"path": "/healthz", "port": 80}},
        "livenessProbe": {"exec": {"command": ["true"]}},
        "volumeMounts": [
            {"name": "scratch", "mountPath": "/scratch"},
            {"name": "conf", "mountPath": "/conf", "readOnly": True},
        ],
    }
    spec = {
        "containers": [container],
        "volumes": [{"name": "scratch", "emptyDir": {}}, {"name": "conf", "configMap": {"name": "settings"}}],
        "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"key": "only", "operator": "Equal", "value": "us", "effect": "NoSchedule"}],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}


def node(name: str) -> dict[str, Any]:
    meta = {"name": name, "labels": {"node-role.kubernetes.io/worker": "", "kubernetes.io/hostname": name}}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": meta,
        "spec": {"podCIDR": "10.1.0.0/24", "podCIDRs": ["10.1.0.0/24"]},
    }


NODE_STATUS = {
    "capacity": {"cpu": "4", "memory": "8Gi", "pods": "110"},
    "allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110"},
    "addresses": [{"type": "InternalIP", "address": "10.0.0.2"}, {"type": "Hostname", "address": "node-1"}],
    "conditions": [
        {
            "type": "Ready",
            "status": "True",
            "reason": "KubeletReady",
            "message": "kubelet is posting ready status",
            "lastHeartbeatTime": "2026-01-02T03:04:05Z",
            "lastTransitionTime": "2026-01-02T03:04:05Z",
        }
    ],
    "nodeInfo": {
        "machineID": "m", "systemUUID": "s", "bootID": "b", "kernelVersion": "6.1", "osImage": "Debian",
        "containerRuntimeVersion": "native://0.1", "kubeletVersion": "v1.33.0", "kubeProxyVersion": "",
        "operatingSystem": "linux", "architecture": "amd64",
    },
}  # fmt: skip


def _to(service: str, **port: Any) -> dict[str, Any]:
    return {"service": {"name": service, "port": port}}


INGRESSES = [
    {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": name}, "spec": spec}
    for name, spec in {
        "plain": {"ingressClassName": "fast", "defaultBackend": _to("web", number=80)},
        "shop": {
            "defaultBackend": _to("nobody", number=80),
            "tls": [{"secretName": "one"}, {"hosts": ["a.example", "b.example"]}],
            "rules": [
                {"host": "a.example"},
                {"host": "shop.example", "http": {"paths": [
                    {"path": "/api", "pathType": "Prefix", "backend": _to("web", number=80)},
                    {"pathType": "ImplementationSpecific", "backend": {"resource": {"kind": "Bucket", "name": "b"}}},
                ]}},
            ],
        },
    }.items()
]  # fmt: skip


#: With addresses of both families, and endpoints that have IPv6 alone.
DUAL = [
    {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "dual"},
        "spec": {
            "type": "LoadBalancer",
            "ipFamilyPolicy": "RequireDualStack",
            "loadBalancerIP": "10.64.1.9",
            "ports": [{"port": 80}],
        },
    },
    {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": "dual-1", "labels": {"kubernetes.io/service-name": "dual"}},
        "addressType": "IPv6",
        "endpoints": [{"addresses": ["fd00:10:64::5"]}],
        "ports": [{"name": "", "port": 8080}],
    },
]
POINTS = {"status": {"loadBalancer": {"ingress": [{"ip": "10.64.1.9", "ipMode": "VIP"}, {"hostname": "a.example"}]}}}


WEB = {"matchLabels": {"app": "web"}}
PEERS = [{"podSelector": WEB, "namespaceSelector": {}}, {"ipBlock": {"cidr": "10.0.0.0/8", "except": ["10.1.0.0/16"]}}]
PORTS = [{"port": "http"}, {"port": 50, "endPort": 60, "protocol": "UDP"}, {"protocol": "TCP"}]
POLICIES = [
    {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": name}, "spec": spec}
    for name, spec in {
        "closed": {"podSelector": {}},
        "mixed": {"podSelector": WEB, "ingress": [{"from": PEERS, "ports": PORTS}, {}], "egress": [{"to": PEERS}, {}]},
    }.items()
]


@pytest.fixture(scope="module")
def furnished(commands: Commands) -> Commands:
    """Create one object of each kind whose output the tests compare."""
    commands.mk8s("create", "configmap", "settings", "--from-literal=text=one\ntwo")
    commands.mk8s("create", "secret", "generic", "login", "--from-literal=user=me")
    commands.mk8s("create", "deployment", "web", "--image=nginx:1.27", "--replicas=3", "--port=80")
    commands.mk8s("create", "service", "nodeport", "web", "--tcp=80:8080", "--node-port=30080")
    commands.mk8s("create", "serviceaccount", "robot")
    commands.apply(node("node-1"), pod("web-0", app="web"), pod("web-1", app="web", tier="front"))
    commands.apply(
        *INGRESSES,
        *DUAL,
        *POLICIES,
        *(
            {"apiVersion": "v1", "kind": kind, "metadata": {"name": "old"}, "spec": spec}
            for kind, spec in SPECS.items()
        ),
    )
    commands.mk8s("create", "service", "externalname", "alias", "--external-name=a.example")
    commands.mk8s("patch", "service", "dual", "--subresource=status", "-p", json.dumps(POINTS))
    status = json.dumps({"status": NODE_STATUS})
    commands.mk8s("patch", "node", "node-1", "--subresource=status", "-p", status)
    for name in ("web-0", "web-1"):
        binding = {
            "apiVersion": "v1",
            "kind": "Binding",
            "metadata": {"name": name},
            "target": {"kind": "Node", "name": "node-1"},
        }
        path = f"/api/v1/namespaces/default/pods/{name}/binding"
        commands.kubectl("create", "--raw", path, "-f", "-", stdin=json.dumps(binding))
        commands.mk8s("patch", "pod", name, "--subresource=status", "-p", json.dumps({"status": POD_STATUS}))
    return commands


@pytest.mark.parametrize(
    "words",
    [
        "get pods",
        "get pods -o wide",
        "get pods -A",
        "get po,svc,deploy",
        "get pods -l tier=front --show-labels",
        "get pods -L app,tier",
        "get pod web-0 web-1 --no-headers",
        "get pods -o name",
        "get deploy/web -o yaml",
        "get configmap settings -o yaml",
        "get configmap settings -o json",
        "get pods -o yaml",
        "get pods --field-selector=metadata.name=web-1",
        "get pods --sort-by=.metadata.name",
        "get pods -o custom-columns=NAME:.metadata.name,IP:.status.podIP,NONE:.spec.nothing",
        'get pods -o jsonpath={range.items[*]}{.metadata.name}{"\\n"}{end}',
        "get nodes -o wide",
        "get svc web -o wide",
        "get ns",
        "get secret login",
        "get sa",
        "get all",
        "describe pod web-0",
        "describe pods -l tier=front",
        "describe configmap settings",
        "describe secret login",
        "describe service web",
        "describe service dual",
        "describe service alias",
        "describe deployment web",
        "describe serviceaccount robot",
        "describe ingress",
        "describe rc,pvc",
        "describe networkpolicy",
        "api-versions",
        "api-resources -o name",
    ],
)
def test_read_commands_print_the_same_as_kubectl(furnished: Commands, words: str) -> None:
    ours, theirs = furnished.mk8s(*words.split(" ")), furnished.kubectl(*words.split(" "))
    assert without_ages(ours) == without_ages(theirs)


def test_describe_node_prints_kubectls_fields(furnished: Commands) -> None:
    ours = furnished.mk8s("describe", "node", "node-1")
    for text in (
        "Roles:              worker",
        "PodCIDR:",
        "Non-terminated Pods:",
        "100m",
        "KubeletReady",
        "Kubelet Version:",
    ):
        assert text in ours


def test_reapplying_a_manifest_is_unchanged_for_mk8s_and_kubectl(commands: Commands) -> None:
    manifest = json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "twice"}, "data": {"a": "1"}})
    assert commands.mk8s("apply", "-f", "-", stdin=manifest) == "configmap/twice created\n"
    assert commands.mk8s("apply", "-f", "-", stdin=manifest) == "configmap/twice unchanged\n"
    changed = manifest.replace('"a": "1"', '"b": "2"')
    assert commands.mk8s("apply", "-f", "-", stdin=changed) == "configmap/twice configured\n"
    assert commands.mk8s("get", "cm", "twice", "-o", "jsonpath={.data}") == '{"b":"2"}'


def test_apply_merges_containers_and_deletes_removed_ones(commands: Commands) -> None:
    def deployment(*containers: dict[str, Any]) -> dict[str, Any]:
        template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": list(containers)}}
        spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template}
        return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "merge"}, "spec": spec}

    commands.apply(
        deployment({"name": "a", "image": "x", "env": [{"name": "E", "value": "1"}]}, {"name": "b", "image": "y"})
    )
    commands.apply(deployment({"name": "a", "image": "z"}))
    found = commands.mk8s(
        "get", "deploy", "merge", "-o", "jsonpath={.spec.template.spec.containers[*].name} {..image} {..env}"
    )
    assert found == "a z "


def test_wait_succeeds_on_a_met_condition_and_times_out_otherwise(furnished: Commands) -> None:
    assert furnished.mk8s("wait", "--for=condition=Ready", "pod/web-0", "--timeout=1m") == "pod/web-0 condition met\n"
    said = furnished.mk8s("wait", "--for=condition=Absent", "pod/web-0", "--timeout=200ms", ok=False)
    assert said.startswith("error: timed out waiting for the condition")


def test_delete_waits_until_the_object_is_gone(commands: Commands) -> None:
    commands.mk8s("create", "configmap", "gone")
    assert commands.mk8s("delete", "cm", "gone") == 'configmap "gone" deleted from default namespace\n'
    assert commands.mk8s("delete", "cm", "gone", "--ignore-not-found") == ""


def test_delete_reports_a_failure_instead_of_waiting_for_the_rest(commands: Commands) -> None:
    held = "{apiVersion: v1, kind: ConfigMap, metadata: {name: held, finalizers: [example.com/hold]}}"
    commands.mk8s("create", "-f", "-", stdin=held)
    assert '"absent" not found' in commands.mk8s("delete", "cm", "absent", "held", ok=False)
    commands.mk8s("patch", "cm", "held", "-p", '{"metadata": {"finalizers": null}}')


def test_connection_flags_work_without_a_kubeconfig(commands: Commands, tmp_path: Any) -> None:
    config = Config.load(str(commands.server.kubeconfig))
    files = {"certificate-authority": config.ca, "client-certificate": config.cert, "client-key": config.key}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    words = [f"--server={config.server}", *(f"--{name}={tmp_path / name}" for name in files)]
    found = commands.run(
        MK8S, "--kubeconfig", str(tmp_path / "absent"), "get", "namespace", "default", "-o", "name", "-v=6", *words
    )
    assert found.stdout == "namespace/default\n", found.stderr
    assert f'verb="GET" url="{config.server}/api/v1/namespaces/default" status="200 OK"' in found.stderr


def test_connection_error_names_the_unreachable_server(commands: Commands, tmp_path: Any) -> None:
    text = commands.server.kubeconfig.read_text().replace(commands.server.url, "https://127.0.0.1:1")
    (tmp_path / "config").write_text(text)
    printed = commands.mk8s("get", "pods", "--kubeconfig", str(tmp_path / "config"), ok=False)
    assert "https://127.0.0.1:1 cannot be reached" in printed


@contextlib.contextmanager
def piped(commands, *words):
    """Start mk8s, and yield its process and the pipe that has all its output."""
    env = {**os.environ, "KUBECONFIG": str(commands.server.kubeconfig), "PYTHONPATH": str(REPOSITORY)}
    env["KUBECACHEDIR"] = str(commands.server.kubeconfig.with_name("cache"))
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen([*MK8S, *words], env=env, text=True, **streams) as process:
        try:
            yield process, process.stdout
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("words", "first"),
    [
        ("get namespace default --watch -o name", "namespace/default"),
        ("events --watch", "LAST SEEN"),
        ("get --raw /api/v1/namespaces?watch=true", '{"type"'),
    ],
)
def test_watch_reaches_a_pipe_at_once(commands, words, first):
    with piped(commands, *words.split()) as (process, lines):
        assert lines.readline().startswith(first)
        assert process.poll() is None


def test_request_timeout_ends_a_watch(commands):
    # Only the watch is under this limit, so a slow server cannot fail the command.
    commands.mk8s("get", "--raw", "/api/v1/namespaces?watch=true", "--request-timeout=200ms")


def test_wait_needs_every_condition(commands):
    words = ("wait", "namespace/default", "--timeout=0")
    active = "--for=jsonpath=.status.phase=Active"
    assert "condition not met" in commands.mk8s(*words, "--for=condition=Other", active, ok=False)
    assert commands.mk8s(*words, "--for=create", active).count("condition met") == 2


def test_proxy_reports_a_failed_connection_and_serves_only_the_files_of_www(commands, tmp_path):
    (tmp_path / "www").mkdir()
    (tmp_path / "www" / "page").write_text("hello")
    (tmp_path / "private").write_text("secret")
    with piped(commands, "proxy", "-p0", "--tls-server-name=misspelt", f"--www={tmp_path}/www") as (_, lines):
        port = int(lines.readline().rpartition(":")[2])
        for path, status in (("/version", 500), ("/static/page", 200), ("/static/../private", 404)):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, stretched(30))) as connection:
                connection.request("GET", path)
                with connection.getresponse() as response:
                    assert response.status == status
        assert "misspelt" in lines.readline()


def test_proxy_ends_a_watch_whose_client_has_left(commands):
    with piped(commands, "proxy", "-p0") as (process, lines):
        port = int(lines.readline().rpartition(":")[2])
        with socket.create_connection(("127.0.0.1", port), stretched(30)) as client:
            client.sendall(b"GET /api/v1/podtemplates?watch=true HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert client.recv(4096).startswith(b"HTTP/1.1 200")
            client.shutdown(socket.SHUT_WR)
            with contextlib.suppress(ConnectionResetError):
                while client.recv(4096):
                    pass
        process.kill()
        assert lines.read() == ""


def test_debug_appends_containers_and_replaces_a_pod_only_after_copying_it(furnished):
    def mk8s(line, ok=True):
        return furnished.mk8s("-n", "kube-public", *line.split(), ok=ok)

    mk8s("run target --image=x")
    for name in ("first", "second"):
        mk8s(f"debug target -it --attach=false --image=x -c {name}")
    assert "invalid" in mk8s("debug target --image=x --copy-to=Not_A_Name --replace", ok=False)
    assert mk8s("get pod target -o jsonpath={.spec.ephemeralContainers[*].name}") == "first second"
    mk8s("debug target --image=x --copy-to=copy --replace")
    assert mk8s("get pod target copy --ignore-not-found -o name").split() == ["pod/copy"]
    created = re.match(r"Creating debugging pod (\S+)", mk8s("debug node/node-1 --image=x --profile=baseline"))
    assert not json.loads(mk8s(f"get pod {created[1]} -o json"))["spec"].keys() & {"hostPID", "hostNetwork", "volumes"}
    mk8s("delete pods --all --force")
