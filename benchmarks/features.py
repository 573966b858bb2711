"""Loads for ``churn --settle`` in the manner of the conformance suite: many features once, and a burst of objects."""

import asyncio
import base64
import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from minik8s.kubeclient import Client, Config
from minik8s.testing import Cluster

#: ``@`` is replaced by the namespace, ``URL`` and ``BUNDLE`` by the webhook server's address and CA.
EXTENSIONS = """
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: features}
webhooks:
  - name: hook.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {url: URL, caBundle: BUNDLE}
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: "@"}}
    matchConditions: [{name: named, expression: "object.metadata.name != ''"}]
    rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: features}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [CREATE], resources: [statefulsets]}]
  validations: [{expression: object.spec.replicas < 5}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: features}
spec: {policyName: features, validationActions: [Deny]}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.features.example.com}
spec:
  group: features.example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              x-kubernetes-validations: [{rule: self.size < 10}]
              properties: {size: {type: integer}, mode: {type: string, default: a, pattern: "^[a-z]+$"}}
"""
OBJECTS = """
apiVersion: features.example.com/v1
kind: Widget
metadata: {name: one}
spec: {size: 3}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: hooked}
---
apiVersion: v1
kind: LimitRange
metadata: {name: limits}
spec: {limits: [{type: Container, defaultRequest: {cpu: 10m}}]}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: quota}
spec: {hard: {pods: "50"}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 1
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: c, image: mk8s.local/host, command: [sleep, infinity]}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: c, image: mk8s.local/host, command: [sleep, infinity]}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: hourly}
spec:
  schedule: "0 * * * *"
  jobTemplate:
    spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: mk8s.local/host, command: ["true"]}]}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: db}
spec: {minAvailable: 1, selector: {matchLabels: {app: db}}}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: db}
spec: {maxReplicas: 2, scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: db}}
"""
COMMANDS = (
    "rollout status statefulset/db",
    "rollout status daemonset/agent",
    "get --raw /openapi/v2",
    "get --raw /metrics",
    "explain pod.spec",
    "explain widget.spec",
    "api-resources",
    "get all --all-namespaces --output=wide",
    "describe nodes",
    "create token default",
    "create secret generic protobuf --from-literal=a=b",
    "auth can-i --list",
    "exec db-0 -- true",
    "logs db-0",
    'patch statefulset db --patch={"metadata":{"labels":{"a":"b"}}}',
)
#: The burst: namespaces, and the pods in each, which no scheduler is responsible for.
NAMESPACES = 100
PODS = 20


class _Webhook(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["content-length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def _webhook(cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Serve an admission webhook that allows everything. Yield its URL and CA bundle."""
    certificate, key, authority = cluster.certificate()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with ThreadingHTTPServer(("127.0.0.1", 0), _Webhook) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}/", base64.b64encode(authority.read_bytes()).decode()
        finally:
            server.shutdown()


def use_features(cluster: Cluster) -> None:
    """Use webhooks, CEL policies and rules, OpenAPI, protobuf, streams and more controllers, then delete it all."""
    with cluster.fresh_namespace("features") as namespace, _webhook(cluster) as (url, bundle):
        extensions = EXTENSIONS.replace("@", namespace).replace("URL", url).replace("BUNDLE", bundle)
        cluster.apply(extensions)
        cluster.kubectl("apply", "--server-side", "--filename=-", input=OBJECTS)
        for command in COMMANDS:
            cluster.kubectl(*command.split())
        cluster.kubectl("delete", "--filename=-", input=extensions)


async def burst(cluster: Cluster) -> None:
    """Create many namespaces with pods and a large ConfigMap each, list the pods, and delete the namespaces."""
    client = Client(Config.from_kubeconfig(str(cluster.kubeconfig)))
    names = [f"burst-{number}" for number in range(NAMESPACES)]
    spec = {"schedulerName": "none", "containers": [{"name": "c", "image": "mk8s.local/host"}]}
    try:
        for name in names:
            await client.resource("v1", "namespaces").create({"metadata": {"name": name}})
        for name in names:
            await asyncio.to_thread(cluster.wait_until, lambda name=name: cluster.list("serviceaccounts", "", name))
            large = {"metadata": {"name": "large"}, "data": {"text": "x" * 100_000}}
            await client.resource("v1", "configmaps").create(large, name)
            pods = [{"metadata": {"generateName": "pod-"}, "spec": spec} for _ in range(PODS)]
            await asyncio.gather(*(client.resource("v1", "pods").create(pod, name) for pod in pods))
        await asyncio.to_thread(cluster.kubectl, "get", "pods", "--all-namespaces")
        for name in names:
            await client.resource("v1", "namespaces").delete(name)
    finally:
        await client.close()
