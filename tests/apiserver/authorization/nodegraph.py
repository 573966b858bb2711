"""A node authorizer over sample objects."""

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.defaults import node_rules
from minik8s.apiserver.authorization.node import NodeAuthorizer, PodGraph

KUBELET = User("system:node:n1", ("system:nodes",))
OBJECTS: dict[tuple[str, str], Object] = {
    ("pods", "a/web"): {
        "metadata": {"name": "web", "namespace": "a"},
        "spec": {
            "nodeName": "n1",
            "serviceAccountName": "robot",
            "imagePullSecrets": [{"name": "pull"}],
            "containers": [
                {
                    "name": "c",
                    "envFrom": [{"configMapRef": {"name": "settings"}}],
                    "env": [{"name": "K", "valueFrom": {"secretKeyRef": {"name": "password", "key": "k"}}}],
                }
            ],
            "volumes": [
                {"name": "s", "secret": {"secretName": "files"}},
                {"name": "p", "projected": {"sources": [{"configMap": {"name": "kube-root-ca.crt"}}]}},
                {"name": "d", "persistentVolumeClaim": {"claimName": "data"}},
                {"name": "e", "ephemeral": {"volumeClaimTemplate": {}}},
            ],
            "resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}],
        },
        "status": {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "web-gpu-x"}]},
    },
    ("resourceslices", "ours"): {"spec": {"nodeName": "n1"}},
    ("resourceslices", "theirs"): {"spec": {"nodeName": "n2"}},
    ("resourceslices", "network"): {"spec": {"allNodes": True}},
    ("pods", "a/other"): {
        "metadata": {"name": "other", "namespace": "a"},
        "spec": {
            "nodeName": "n2",
            "containers": [],
            "volumes": [{"name": "s", "secret": {"secretName": "theirs"}}],
        },
    },
    ("persistentvolumeclaims", "a/data"): {
        "metadata": {"namespace": "a", "name": "data", "uid": "1"},
        "spec": {"volumeName": "disk"},
    },
    ("persistentvolumes", "disk"): {
        "spec": {
            "claimRef": {"namespace": "a", "name": "data", "uid": "1"},
            "csi": {
                "nodeStageSecretRef": {"namespace": "drivers", "name": "mount"},
                "controllerExpandSecretRef": {"namespace": "drivers", "name": "expand"},
            },
        }
    },
}


def authorizer() -> NodeAuthorizer:
    graph = PodGraph()
    graph.put("a/web", "n1")
    graph.put("a/other", "n2")
    return NodeAuthorizer(graph, lambda plural, key: OBJECTS.get((plural, key)), node_rules())
