"""The features that a life's cluster and its host can have, and how the user asks for each."""

import json
from dataclasses import dataclass, field

from tests.lives.machines import FOLDER


@dataclass(frozen=True)
class Feature:
    """``flags`` go to the first ``up``, and ``file`` into the cluster file. The player sets up the other features."""

    summary: str
    flags: str = ""
    file: dict = field(default_factory=dict)
    needs: str = ""
    excludes: str = ""
    chance: float = 0.2
    #: The fields of the cluster's spec and of its ``config`` that it sets.
    settings: str = ""


def _apiserver(**flags):
    return {"flags": {"apiserver": {name.replace("_", "-"): value for name, value in flags.items()}}}


_NOT_IN_PODS = (
    "containerd docker members external apiservers listen encryption audit registry shared hollow dual host-path mounts"
)
EXTERNAL_ETCD = "http://198.18.7.1:12379"
FEATURES = {
    "root": Feature("root runs the cluster", chance=0),
    "rootless": Feature(
        "a plain user runs it", excludes="root subnet joined docker published", chance=0.45, settings="network"
    ),
    "no-subids": Feature("that user has no subordinate ids", needs="rootless", excludes="containerd", chance=0.1),
    "kubeadm": Feature(
        "the control plane runs in pods",
        file={"layout": "kubeadm"},
        excludes=f"{_NOT_IN_PODS} tmpfs kind",
        chance=0.12,
        settings="layout",
    ),
    "kind": Feature(
        "mk8s kind creates it",
        excludes=f"{_NOT_IN_PODS} tmpfs subnet ranges default-name merged labels",
        chance=0.08,
        settings="kind addon_pods",
    ),
    "containerd": Feature("pods run on containerd", "--runtime containerd", chance=0.12, settings="runtime"),
    "docker": Feature("pods run on Docker", "--runtime docker", excludes="containerd built joined", chance=0.1),
    "previous": Feature("the previous release created it, and still runs it", excludes="open-registry", chance=0.15),
    "nodes": Feature("it has two nodes", "--nodes 2", settings="nodes node_names removed_nodes", chance=0.25),
    "members": Feature("its store has three members", "--etcd 3", chance=0.15, settings="etcd"),
    "external": Feature(
        "its store is an external etcd",
        f"--etcd {EXTERNAL_ETCD}",
        excludes="members",
        chance=0.06,
        settings="external_etcd",
    ),
    "apiservers": Feature("it has two API servers", "--apiservers 2", chance=0.1, settings="apiservers"),
    "hollow": Feature("it has hollow nodes too", "--hollow-nodes 2", chance=0.1, settings="hollow"),
    "listen": Feature(
        "other machines reach its API",
        file={"listen": ["198.18.7.1"], "snapshots": {"interval": "6h", "keep": 2}},
        chance=0.1,
        settings="hosts snapshots",
    ),
    "joined": Feature(
        "a second machine has joined, and has a volume",
        needs="listen",
        excludes="registry dual shared containerd",
        settings="machines joined synced store_address",
    ),
    "control-plane": Feature("that machine is a control plane", needs="listen joined", chance=0.08),
    "wireguard": Feature("the machines use WireGuard", needs="listen joined", chance=0.05, settings="wireguard"),
    "published": Feature(
        "Services answer at the machine's address",
        "--publish-services",
        needs="listen",
        excludes="registry dual",
        chance=0.08,
        settings="publish_services",
    ),
    "webhook": Feature("a pod is a webhook that must admit every ConfigMap", chance=0.15),
    "encryption": Feature(
        "Secrets are encrypted at rest",
        file=_apiserver(encryption_provider_config="encryption.yaml"),
        settings="flags file_versions",
    ),
    "audit": Feature(
        "the API server writes an audit log",
        file=_apiserver(audit_policy_file="audit.yaml", audit_log_path=str(FOLDER / "elsewhere/audit.log")),
    ),
    "registry": Feature("it has a registry", "--registry", settings="registry registry_program"),
    "open-registry": Feature(
        "every account may use it", "--open-registry", needs="registry", chance=0.05, settings="open_registry"
    ),
    "shared": Feature("pods on two nodes share a claim", needs="nodes"),
    "host-path": Feature("a pod writes to a folder of the user's"),
    "mounts": Feature("a node has extraMounts", chance=0.1),
    "linked": Feature("the volumes are on another disk, behind a link", excludes="kubeadm kind", chance=0.12),
    "built": Feature("the pods run an image that the user built", excludes="containerd"),
    "ports": Feature("a port of the host leads to a node", settings="published ports"),
    "labels": Feature("the nodes have labels and a zone", settings="registrations", chance=0.1),
    "dual": Feature(
        "it has IPv6 too", file={"networking": {"ipFamily": "dual"}}, chance=0.12, settings="dual service_subnet6"
    ),
    "nftables": Feature(
        "the proxy uses nftables", file={"networking": {"kubeProxyMode": "nftables"}}, settings="proxy_mode"
    ),
    "subnet": Feature("the user chose its subnet", "--subnet 172.30.0.0/16", chance=0.12, settings="subnet"),
    "ranges": Feature(
        "the user chose its API port and its Service range",
        "--api-port 7443 --service-cidr 172.29.0.0/16",
        settings="service_subnet",
    ),
    "tuned": Feature(
        "add-ons and certificates have other settings",
        file={
            "addons": {"loadBalancer": False, "metrics": False, "dashboard": False},
            "ingress": {"standIn": False, "trustedProxies": ["198.18.7.0/24"]},
            "certificateValidityPeriod": "720h",
            "registries": ["localhost:5001"],
        },
        excludes="kind",
        chance=0.12,
        settings="disabled_addons ingress_stand_in trusted_proxies validity",
    ),
    "merged": Feature("it is in the user's kubeconfig", "--merge-kubeconfig"),
    "default-name": Feature("it is called default, and commands do not name it", settings="name"),
    "neighbour": Feature("the other cluster has a node, a pod and a volume", chance=0.15, settings="slot"),
    "odd-home": Feature("the home's path has a space, a quote and an umlaut"),
    "tmpfs": Feature("the home is on a tmpfs", chance=0.1),
}

#: The files that the settings name.
FILES = {
    "audit.yaml": {
        "apiVersion": "audit.k8s.io/v1",
        "kind": "Policy",
        "rules": [{"level": "Metadata", "verbs": ["patch"]}],
    },
    "encryption.yaml": {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "EncryptionConfiguration",
        "resources": [
            {
                "resources": ["secrets"],
                "providers": [{"aescbc": {"keys": [{"name": "one", "secret": "A" * 43 + "="}]}}, {"identity": {}}],
            }
        ],
    },
}


def with_feature(features, name):
    """Return the features with one more and what that needs, or None if they do not go together."""
    more = {*features, name, *FEATURES[name].needs.split()}
    return None if any(more & set(FEATURES[each].excludes.split()) for each in more) else more


def merged(settings, more):
    """Return a cluster file with more fields."""
    result = json.loads(json.dumps(settings))
    for key, value in more.items():
        result[key] = merged(result.get(key, {}), value) if isinstance(value, dict) else value
    return result


def node_names(features):
    names = ["shop-control-plane", "shop-worker"] if "kind" in features else ["node-1", "node-2"]
    return names if "nodes" in features else names[:1]


def cluster_file(features, home):
    """Return the cluster file, which is empty if flags say it all."""
    settings = {}
    for name in sorted(features):
        settings = merged(settings, FEATURES[name].file)
    first = {}
    if "ports" in features:
        first["extraPortMappings"] = [{"hostPort": 8080, "containerPort": 30080}]
    if "labels" in features:
        first |= {"labels": {"tier": "front"}, "zone": "eu-1a"}
    if "mounts" in features:
        first["extraMounts"] = [{"hostPath": str(home / "private"), "containerPath": "/mnt/private"}]
    if "kind" in features:
        nodes = [{"role": "control-plane"} | first, {"role": "worker"}][: len(node_names(features))]
        return settings | {"kind": "Cluster", "apiVersion": "kind.x-k8s.io/v1alpha4", "nodes": nodes}
    if first:
        settings["nodes"] = [{"name": name} for name in node_names(features)]
        settings["nodes"][0] |= first
    return settings


def flags(features):
    """Return the flags of the first ``up``."""
    return [word for name in sorted(features) for word in FEATURES[name].flags.split()]
