"""The default priority levels and flow schemas. Upstream: ``pkg/apis/flowcontrol/bootstrap/default.go`` of v1.33."""

from minik8s.apimachinery.meta import Object

GROUP = "flowcontrol.apiserver.k8s.io"
AUTO_UPDATE = "apf.kubernetes.io/autoupdate-spec"
#: The server requires these, and reverts any change to them.
MANDATORY = frozenset(("exempt", "catch-all"))

#: Name: shares, lendable percent, queues, hand size, queue length.
_LEVELS = {
    "system": (30, 33, 64, 6, 50),
    "node-high": (40, 25, 64, 6, 50),
    "leader-election": (10, 0, 16, 4, 50),
    "workload-high": (40, 50, 128, 6, 50),
    "workload-low": (100, 90, 128, 6, 50),
    "global-default": (20, 50, 128, 6, 50),
}

_EVERYBODY = ("Group:system:unauthenticated", "Group:system:authenticated")
_SYSTEM_ACCOUNTS = "ServiceAccount:kube-system:*"
_ALL_RESOURCES = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": True}
_ALL_PATHS = {"verbs": ["*"], "nonResourceURLs": ["*"]}
_LEASES = {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "namespaces": ["*"]}
_ELECTION = {"verbs": ["get", "create", "update"], **_LEASES}
_NODES = {
    "verbs": ["*"],
    "apiGroups": [""],
    "resources": ["nodes", "nodes/status"],
    "namespaces": ["*"],
    "clusterScope": True,
}
_PROBES = {"verbs": ["get"], "nonResourceURLs": ["/healthz", "/readyz", "/livez"]}

#: Name, level, precedence, distinguisher method, subjects, resource rules, non-resource rules.
_SCHEMAS = (
    ("exempt", "exempt", 1, "", ("Group:system:masters",), (_ALL_RESOURCES,), (_ALL_PATHS,)),
    ("probes", "exempt", 2, "", _EVERYBODY, (), (_PROBES,)),
    (
        "system-leader-election",
        "leader-election",
        100,
        "ByUser",
        ("User:system:kube-controller-manager", "User:system:kube-scheduler", _SYSTEM_ACCOUNTS),
        (_ELECTION,),
        (),
    ),
    (
        "system-node-high",
        "node-high",
        400,
        "ByUser",
        ("Group:system:nodes",),
        (_NODES, {"verbs": ["*"], **_LEASES}),
        (),
    ),
    ("system-nodes", "system", 500, "ByUser", ("Group:system:nodes",), (_ALL_RESOURCES,), (_ALL_PATHS,)),
    (
        "kube-controller-manager",
        "workload-high",
        800,
        "ByNamespace",
        ("User:system:kube-controller-manager",),
        (_ALL_RESOURCES,),
        (_ALL_PATHS,),
    ),
    (
        "kube-scheduler",
        "workload-high",
        800,
        "ByNamespace",
        ("User:system:kube-scheduler",),
        (_ALL_RESOURCES,),
        (_ALL_PATHS,),
    ),
    (
        "kube-system-service-accounts",
        "workload-high",
        900,
        "ByNamespace",
        (_SYSTEM_ACCOUNTS,),
        (_ALL_RESOURCES,),
        (_ALL_PATHS,),
    ),
    (
        "service-accounts",
        "workload-low",
        9000,
        "ByUser",
        ("Group:system:serviceaccounts",),
        (_ALL_RESOURCES,),
        (_ALL_PATHS,),
    ),
    ("global-default", "global-default", 9900, "ByUser", _EVERYBODY, (_ALL_RESOURCES,), (_ALL_PATHS,)),
    ("catch-all", "catch-all", 10000, "ByUser", _EVERYBODY, (_ALL_RESOURCES,), (_ALL_PATHS,)),
)


def levels() -> list[Object]:
    exempt = {"type": "Exempt", "exempt": {"nominalConcurrencyShares": 0, "lendablePercent": 0}}
    rejecting = {"nominalConcurrencyShares": 5, "lendablePercent": 0, "limitResponse": {"type": "Reject"}}
    objects = [_object("PriorityLevelConfiguration", "exempt", exempt)]
    objects.append(_object("PriorityLevelConfiguration", "catch-all", {"type": "Limited", "limited": rejecting}))
    for name, (shares, lendable, queues, hand, length) in _LEVELS.items():
        queuing = {"queues": queues, "handSize": hand, "queueLengthLimit": length}
        limited = {
            "nominalConcurrencyShares": shares,
            "lendablePercent": lendable,
            "limitResponse": {"type": "Queue", "queuing": queuing},
        }
        objects.append(_object("PriorityLevelConfiguration", name, {"type": "Limited", "limited": limited}))
    return objects


def schemas() -> list[Object]:
    objects = []
    for name, level, precedence, method, subjects, resources, paths in _SCHEMAS:
        rule: Object = {"subjects": [_subject(text) for text in subjects]}
        if resources:
            rule["resourceRules"] = [dict(r) for r in resources]
        if paths:
            rule["nonResourceRules"] = [dict(p) for p in paths]
        spec: Object = {
            "priorityLevelConfiguration": {"name": level},
            "matchingPrecedence": precedence,
            "rules": [rule],
        }
        if method:
            spec["distinguisherMethod"] = {"type": method}
        objects.append(_object("FlowSchema", name, spec))
    return objects


def _object(kind: str, name: str, spec: Object) -> Object:
    metadata = {"name": name, "annotations": {AUTO_UPDATE: "true"}}
    return {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": metadata, "spec": spec}


def _subject(text: str) -> Object:
    """Build a FlowSchema subject from ``Kind:name`` or ``ServiceAccount:namespace:name``."""
    kind, _, name = text.partition(":")
    if kind != "ServiceAccount":
        return {"kind": kind, kind.lower(): {"name": name}}
    namespace, _, account = name.partition(":")
    return {"kind": kind, "serviceAccount": {"namespace": namespace, "name": account}}
