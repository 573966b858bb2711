"""A cluster in memory, and builders for the objects in it. A pod's ``log``, ``sockets`` and ``counters`` are keys of it."""

import asyncio
import base64
from types import SimpleNamespace
from unittest import mock

from minik8s.apimachinery import meta, selectors
from minik8s.diagnosis import Ref, Url, diagnose, survey, trace_request
from minik8s.diagnosis.facts import machine, requests, store
from minik8s.diagnosis.reader import Reader
from minik8s.diagnosis.sockets import Socket, Sockets
from minik8s.kubeclient.discovery import ApiResource
from tests.diagnosis.objects import NOW

_CLUSTER_SCOPED = ("Node", "Namespace", "PersistentVolume", "ServiceCIDR", "APIService", "Cluster")
_SERVED = [("v1", "Pod", "pods", True), ("v1", "Node", "nodes", False), ("apps/v1", "Deployment", "deployments", True)]


class Objects(list):
    """Stands in for a client. A GET through it is answered with ``code``."""

    code = 200

    async def request(self, *arguments, **options):
        return SimpleNamespace(status_code=self.code)

    async def __aenter__(self):
        return self

    async def __aexit__(self, *error):
        pass


class Memory(Reader):
    """A reader whose client is :class:`Objects`."""

    async def served(self):
        rows = {row[:2]: row for row in _SERVED}
        for each in self.client:
            row = (each["apiVersion"], each["kind"], each["kind"].lower() + "s", bool(meta.namespace(each)))
            rows.setdefault(row[:2], row)
        return [ApiResource(*row, frozenset({"list"})) for row in rows.values()]

    async def _list(self, api_version, kind, namespace, labels="", fields="", *, metadata_only=False):
        chosen = [each for each in self.client if each["kind"] == kind and namespace in ("", meta.namespace(each))]
        return [each for each in chosen if selectors.parse_labels(labels).matches(meta.labels(each))]

    async def _get(self, ref):
        obj = next((each for each in self.client if Ref.from_object(each) == ref), None)
        self._missing |= set() if obj else {ref}
        return obj

    async def _sockets(self, pod):
        sockets = pod.get("sockets", [80])
        if isinstance(sockets, str):
            return sockets
        return Sockets(
            tuple(Socket("TCP", "0.0.0.0", each) if isinstance(each, int) else Socket(*each) for each in sockets)
        )

    async def _log(self, pod, container, count, previous, **params):
        log = pod.get("log", "")
        entries = [(1, log)] if isinstance(log, str) else log  # or texts with their ages
        return [f"{ago(age)} {line}" for age, text in entries for line in text.splitlines()]

    async def counters(self, node):
        return {(meta.namespace(each), meta.name(each), "main"): each.get("counters", {}) for each in self.client}

    async def is_allowed(self, user, groups, attributes):
        return False


def flat(objects):
    return [each for part in objects for each in flat(part)] if isinstance(objects, list | tuple) else [objects]


def ask(
    *parts,
    code=200,
    headers=(),
    resolves=("192.0.2.1",),
    connection_error="",
    listening=None,
    is_routed=True,
    **options,
):
    """Ask about the first part: an object, a URL, or a namespace by its name. The others are the cluster's objects.

    ``listening`` has the address and port of each of the machine's listeners.
    """
    sockets = None if listening is None else Sockets(tuple(Socket("TCP", *each) for each in listening))
    question, *_ = parts = flat(parts)
    client = Objects(each for each in parts if isinstance(each, dict))
    client.code = code
    if isinstance(question, dict):
        answer = diagnose(client, question, **options)
    elif "://" in question:
        answer = trace_request(client, Url.parse(question), "shop", **options)
    elif question in ("to pod", "to service"):
        answer = trace_request(client, client[0], "shop", **options)
    else:
        answer = survey(client, question, **options)
    with (
        mock.patch.object(store, "Reader", Memory),
        mock.patch.object(store, "current_world", return_value=SimpleNamespace(time=lambda: NOW)),
        mock.patch.object(requests, "_resolve", mock.AsyncMock(return_value=list(resolves))),
        mock.patch.object(requests, "_connect", mock.AsyncMock(return_value=connection_error)),
        mock.patch.object(machine, "_sockets", mock.AsyncMock(return_value=sockets)),
        mock.patch.object(machine, "_lacks_route", mock.AsyncMock(return_value=not is_routed)),
        mock.patch.object(requests, "_get", mock.AsyncMock(return_value=(code, dict(headers)))),
    ):
        return asyncio.run(answer)


def ago(seconds):
    return meta.format_time(NOW - seconds)


def obj(kind, name="web", spec=(), *, namespace="shop", labels=(), metadata=(), owner=None, **fields):
    is_global = (
        kind in _CLUSTER_SCOPED or kind.endswith("Class") or kind.startswith(("ClusterRole", "Mutating", "Valid"))
    )
    metadata = {
        "name": name,
        "uid": f"{kind}-{name}",
        "labels": dict(labels),
        "creationTimestamp": ago(900),
        **dict(metadata),
    }
    metadata["namespace"] = "" if is_global else namespace
    if owner:
        reference = {key: owner[key] for key in ("apiVersion", "kind")}
        metadata["ownerReferences"] = [
            {**reference, "name": meta.name(owner), "uid": meta.uid(owner), "controller": True}
        ]
    return {"apiVersion": store.version_of(kind), "kind": kind, "metadata": metadata, "spec": dict(spec), **fields}


def conditions(**states):
    """Each value is a status, or a status with a reason and a message."""
    rows = {kind: flat(state) for kind, state in states.items()}
    keys = ("status", "reason", "message")
    return {
        "conditions": [{"type": kind, **dict(zip(keys, map(str, row), strict=False))} for kind, row in rows.items()]
    }


def pod(
    log="",
    name="web",
    *,
    spec=(),
    state=(),
    status=(),
    labels=None,
    owner=None,
    namespace="shop",
    extra=(),
    **container,
):
    """A ready pod with the container ``main``, of whose status ``state`` replaces fields."""
    main = {
        "name": "main",
        "ready": True,
        "started": True,
        "state": {"running": {"startedAt": ago(800)}},
        **dict(state),
    }
    status = {
        "phase": "Running",
        "podIP": "10.0.0.1",
        "containerStatuses": [main],
        **conditions(Ready=main["ready"]),
        **dict(status),
    }
    spec = {"nodeName": "node-1", "containers": [{"name": "main", "image": "web", **container}], **dict(spec)}
    made = obj("Pod", name, spec, labels=labels or {"app": name}, owner=owner, namespace=namespace, status=status)
    return {**made, "log": log, **dict(extra)}


def ended(code=1, reason="Error", lasted=1, since=5):
    return {
        "terminated": {"exitCode": code, "reason": reason, "startedAt": ago(since + lasted), "finishedAt": ago(since)}
    }


def crashed(log="", name="web", *, end=None, **options):
    state = {
        "ready": False,
        "restartCount": 3,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": end or ended(),
    }
    return pod(log, name, state=state, **options)


def blocked(reason, message="it cannot", **options):
    return pod(state={"ready": False, "state": {"waiting": {"reason": reason, "message": message}}}, **options)


def pending(message=None, *, node="", **options):
    scheduled = {"PodScheduled": (False, "Unschedulable", message)} if message else {}
    status = {"phase": "Pending", "containerStatuses": [], **conditions(**scheduled)}
    return pod(status=status, spec={"nodeName": node, **options.pop("spec", {})}, **options)


def event(about, reason, message, age=1, **fields):
    involved = {"kind": about["kind"], "name": meta.name(about), "uid": meta.uid(about)}
    fields |= {"type": "Warning", "reason": reason, "message": message, "lastTimestamp": ago(age)}
    return obj("Event", reason, namespace=meta.namespace(about) or "default", involvedObject=involved, **fields)


def warned(about, *arguments, **options):
    return [about, event(about, *arguments, **options)]


def unready(failure="connection refused", log="", name="web", probe=None, **options):
    probe = probe or {"httpGet": {"port": 80, "path": "/ready"}}
    return warned(
        pod(log, name, state={"ready": False}, readinessProbe=probe, **options),
        "Unhealthy",
        f"Readiness probe failed: {failure}",
    )


def service(name="web", target=80, *, pods=None, port=80, selector=None, protocol="TCP", labels=(), **spec):
    """A Service with its slice, which lists the pods of these names, by default its namesake."""
    ports = [{"port": port, "targetPort": target, "protocol": protocol}]
    spec = {"selector": {"app": name} if selector is None else selector, "ports": ports, **spec}
    names = [name] if pods is None else pods
    endpoints = [{"addresses": ["10.0.0.1"], "targetRef": {"name": each}, "nodeName": "node-1"} for each in names]
    ports = [{"port": target if isinstance(target, int) else 80, "protocol": protocol}]
    owner = {"kubernetes.io/service-name": name}
    return [
        obj("Service", name, spec, labels=labels),
        obj("EndpointSlice", name, labels=owner, ports=ports, endpoints=endpoints),
    ]


def app(name="web", target=80, log="", **options):
    return [service(name, target), pod(log, name, **options)]


def env(**values):
    """A value is text, or ``(kind, name, key)`` with ``secret`` or ``configMap`` as the kind, and perhaps ``optional``."""

    def source(kind, name, key, optional=False):
        return {"valueFrom": {f"{kind}KeyRef": {"name": name, "key": key, "optional": optional}}}

    return [
        {"name": name, **({"value": value} if isinstance(value, str) else source(*value))}
        for name, value in values.items()
    ]


def secret(name, **data):
    return obj("Secret", name, data={key: base64.b64encode(value.encode()).decode() for key, value in data.items()})


def mounting(path="/app", mount=(), **volume):
    volume = volume or {"configMap": {"name": "files"}}
    return {
        "spec": {"volumes": [{"name": "v", **volume}]},
        "volumeMounts": [{"name": "v", "mountPath": path, **dict(mount)}],
    }


def workload(kind="Deployment", name="web", status=(), *, template=(), revision="1", owner=None, **spec):
    """A settled workload with one replica, of whose status ``status`` replaces fields."""
    counts = (
        "replicas",
        "availableReplicas",
        "updatedReplicas",
        "desiredNumberScheduled",
        "numberAvailable",
        "updatedNumberScheduled",
    )
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "main", "image": "web"}], **dict(template)},
    }
    spec = {"replicas": 1, "selector": {"matchLabels": {}}, "template": template, **spec}
    metadata = {"generation": 1, "annotations": {"deployment.kubernetes.io/revision": revision}}
    status = {"observedGeneration": 1, "startTime": ago(800), **dict.fromkeys(counts, spec["replicas"]), **dict(status)}
    return obj(kind, name, spec, metadata=metadata, owner=owner, status=status)


def rollout(new_pod, old_ready=1, **changed):
    """A Deployment between two revisions. ``new_pod`` makes the pod of the new one from its owner."""
    deployment = workload(status={"updatedReplicas": 0}, revision="2")
    old = workload("ReplicaSet", "old", {"readyReplicas": old_ready}, owner=deployment)
    new = workload("ReplicaSet", "new", {"availableReplicas": 0}, owner=deployment, revision="2", template=changed)
    return [deployment, old, new, new_pod(owner=new)]


def policy(name="rules", selected="web", **rules):
    spec = {"podSelector": {"matchLabels": {"app": selected}}, "policyTypes": [each.title() for each in rules], **rules}
    return obj("NetworkPolicy", name, spec)


def ingress(
    path="/", *, name="web", host="shop.test", backend="web", port=80, annotations=(), address="192.0.2.1", **spec
):
    entry = {"path": path, "pathType": "Prefix", "backend": {"service": {"name": backend, "port": {"number": port}}}}
    spec = {"ingressClassName": "ours", "rules": [{"host": host, "http": {"paths": [entry]}}], **spec}
    annotations = {f"nginx.ingress.kubernetes.io/{key}": value for key, value in dict(annotations).items()}
    status = {"loadBalancer": {"ingress": [{"ip": address}] if address else []}}
    made = obj("Ingress", name, spec, metadata={"annotations": annotations}, status=status)
    return [made, obj("IngressClass", "ours", {"controller": "minik8s.io/ingress"})]


def gateway(accepted=True):
    spec = {"gatewayClassName": "ours", "listeners": [{"port": 80, "protocol": "HTTP"}]}
    kind = obj("GatewayClass", "ours", {"controllerName": "minik8s.io/gateway"}, status=conditions(Accepted=accepted))
    return [obj("Gateway", "edge", spec, status={"addresses": [{"value": "192.0.2.1"}]}), kind]


def http_route(parents=("edge",), accepted=True, backends=({"name": "web", "port": 80},)):
    spec = {
        "parentRefs": [{"name": each} for each in parents],
        "hostnames": ["shop.test"],
        "rules": [{"backendRefs": backends}],
    }
    return obj("HTTPRoute", "web", spec, status={"parents": [conditions(Accepted=accepted)]})


def claim(phase="Pending", name="data", size="1Gi", **spec):
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": size}},
        "storageClassName": "fast",
        **spec,
    }
    return obj("PersistentVolumeClaim", name, spec, status={"phase": phase, "capacity": {"storage": "1Gi"}})


def volume(name="shop-data", phase="Available", **spec):
    return obj(
        "PersistentVolume",
        name,
        {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, **spec},
        status={"phase": phase},
    )


def node(name="node-1", spec=(), **states):
    return obj("Node", name, spec, status=conditions(**{"Ready": True, **states}))
