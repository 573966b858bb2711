"""An admission webhook in a pod behind a Service."""

import base64
from typing import Any

from minik8s.kubeclient import ApiError
from minik8s.testing import Cluster
from tests.clients.pods import pod

#: Refuses everything, over TLS.
_SERVER = """
import http.server, json, ssl
class Refusing(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": False, "status": {"message": "says a pod"}}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
server = http.server.ThreadingHTTPServer(("", 8443), Refusing)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


def test_a_webhook_server_may_run_in_a_pod(cluster: Cluster, namespace: str) -> None:
    files = cluster.certificate(f"hook.{namespace}.svc")
    secret = {"tls.crt": files.certificate.read_text(), "tls.key": files.key.read_text(), "server.py": _SERVER}
    server = pod("hook", "exec python3 /tls/server.py")
    server["spec"]["volumes"] = [{"name": "tls", "secret": {"secretName": "hook"}}]
    server["spec"]["containers"][0] |= {
        "volumeMounts": [{"name": "tls", "mountPath": "/tls"}],
        "readinessProbe": {"tcpSocket": {"port": 8443}, "periodSeconds": 1},
    }
    service = {"selector": {"app": "hook"}, "ports": [{"port": 443, "targetPort": 8443}]}
    webhook: dict[str, Any] = {
        "name": "hook.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"],
        "clientConfig": {
            "service": {"name": "hook", "namespace": namespace},
            "caBundle": base64.b64encode(files.authority.read_bytes()).decode(),
        },
        "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]}],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "objectSelector": {"matchLabels": {"ask": "a-pod"}},
    }  # fmt: skip
    configuration: dict[str, Any] = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": namespace},
        "webhooks": [webhook],
    }
    cluster.apply(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "hook"}, "stringData": secret},
        server,
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "hook"}, "spec": service},
    )
    cluster.wait_for("pod/hook", "Ready", timeout=60)
    cluster.apply(configuration)
    asked = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "asked", "labels": {"ask": "a-pod"}}}

    def refusal() -> str:
        try:
            cluster.apply(asked)
        except ApiError as error:
            return error.message
        cluster.delete("configmap/asked")
        return ""

    try:
        said = 'admission webhook "hook.example.com" denied the request: says a pod'
        cluster.wait_until(lambda: said in refusal(), timeout=60)
    finally:
        cluster.delete(f"validatingwebhookconfiguration/{namespace}")
