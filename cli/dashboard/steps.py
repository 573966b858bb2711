"""Explains the steps of a trace to a learner: one sentence for each, the scheduler's scores, and the source code."""

import os
import re
from pathlib import Path
from typing import Any

import minik8s
from minik8s.apimachinery.meta import Object
from minik8s.cli.util.errors import CliError

#: By the span's name.
_STEPS = {
    "mk8s apply": "The client sends each object of the manifests to the API server, and does nothing else.",
    "Authenticate, authorize": "The API server finds out who sent the request, and whether that user may make it.",
    "Mutating admission": "Admission plugins may change the object before it is stored.",
    "Validating admission": "Admission plugins may reject the object, but can no longer change it.",
    "Call mutating webhook": "The API server sends the object to a webhook, which may change or reject it.",
    "Call validating webhook": "The API server sends the object to a webhook, which may reject it.",
    "etcdserverpb.KV/Txn": "The API server writes to etcd, on condition that nobody has changed the key meanwhile.",
    "Raft commit": "etcd appends the write to its Raft log, where it counts once a majority of members has it.",
    "WAL write and fsync": "The member writes the log entry to disk, so that it survives a crash.",
    "Wait for quorum": "The member waits until a majority of members has the entry on disk.",
    "Apply": "The member applies the committed entry to its keys, which notifies the watchers.",
    "Watch event": "The component learns of a change through its watch, and queues work for it.",
    "Reconcile": "A controller compares what the object asks for with what exists, and acts on the difference.",
    "Schedule": "The scheduler looks for a node for a pod that has none.",
    "Filter": "The scheduler rules out the nodes on which the pod cannot run.",
    "Score": "If several nodes fit, plugins rate them, and the highest total wins; a tie is broken at random.",
    "syncPod": "The kubelet compares the pod's spec with what runs on its node, and acts on the difference.",
    "Mount volumes": "The kubelet prepares the pod's volumes, such as the one with its service account token.",
    "RunPodSandbox": "The runtime creates the sandbox: the namespaces that the pod's containers share.",
    "Set up network": "The sandbox gets an IP address and a link to the node's network.",
    "Ensure image": "The kubelet looks for the image on the node, and pulls it if the pull policy says so.",
    "CreateContainer": "The runtime prepares the container in the sandbox, without starting it.",
    "StartContainer": "The runtime starts the container's process.",
    "Stop containers": "The kubelet signals the containers to stop, and kills those that outlast the grace period.",
    "Ready": "The pod's containers run and pass their readiness probes, so Services may send it traffic.",
    "Exited": "A container's process has ended; the pod's restart policy decides whether it starts again.",
    "Waiting": "A container cannot start now, and the kubelet will try again.",
    "Failed": "The kubelet has given up on the pod, and will not start it again.",
    "syncProxyRules": "The node's proxy works out which ready pods each Service's address leads to.",
    "iptables-restore": "The proxy loads its iptables rules into the kernel, which then forwards the packets.",
    "ipvsadm": "The proxy writes the kernel's virtual servers, which then forward the packets.",
    "nft": "The proxy loads its nftables rules into the kernel, which then forwards the packets.",
    "Forward": "The proxy updates the listener through which it forwards a Service's connections itself.",
}
#: A reconcile, by its controller's name.
_CONTROLLERS = {
    "deployment-controller": "The Deployment controller keeps one ReplicaSet for each pod template, and scales them.",
    "replicaset-controller": "The ReplicaSet controller counts its pods, and creates or deletes some if need be.",
    "statefulset-controller": "The StatefulSet controller keeps numbered pods, each with its own volume claims.",
    "daemonset-controller": "The DaemonSet controller keeps one pod on each eligible node.",
    "job-controller": "The Job controller runs pods until enough of them have succeeded, or too many have failed.",
    "cronjob-controller": "The CronJob controller creates a Job whenever the schedule is due.",
    "endpointslice-controller": "The EndpointSlice controller lists the pods that a Service selects, for the proxies.",
    "endpoints-controller": "The Endpoints controller lists the pods that a Service selects, for older clients.",
    "garbage-collector-controller": "The garbage collector deletes an object once its owners are gone.",
    "namespace-controller": "The namespace controller empties a namespace that is being deleted.",
    "persistentvolume-binder-controller": "The PersistentVolume controller binds claims to matching volumes.",
    "resourcequota-controller": "The quota controller counts what the namespace uses.",
    "pod status": "The kubelet tells the API server what it has observed of the pod.",
}
#: An admission plugin that has changed the object, by the span's name.
_MUTATIONS = {
    "ServiceAccounts": "The pod gets its service account, and usually a volume with a token for it.",
    "Priority": "The pod gets the priority of its PriorityClass, or the default one.",
    "DefaultTolerationSeconds": "The pod gets tolerations that keep it on a failed node for five minutes.",
    "LimitRanger": "The containers get the default requests and limits of the namespace's LimitRange.",
    "DefaultStorageClass": "The claim gets the default StorageClass.",
}
#: A request, by the end of its path.
_SUBRESOURCES = {
    "status": "A component reports what it has observed in the object's status, which leaves the spec alone.",
    "binding": "The pod is bound: its spec gets the name of a node, whose kubelet then sees it.",
    "token": "A component asks for a service account's token, for a pod or for itself.",
    "scale": "A client reads or sets the number of replicas, and nothing else of the object.",
    "eviction": "A client asks to delete the pod, if its disruption budget allows that.",
}
#: Any other request, by its method.
_METHODS = {
    "GET": "A client reads from the API server.",
    "HEAD": "A client reads from the API server.",
    "POST": "A client asks the API server to create an object.",
    "PUT": "A client asks the API server to replace an object.",
    "PATCH": "A client asks the API server to change some fields of an object.",
    "DELETE": "A client asks the API server to delete an object.",
}
#: A span whose name is not in its source file -> the names of the function that does its work, as a pattern.
_FUNCTIONS = {
    "Authenticate, authorize": "filters",
    "Mutating admission": "_run",
    "Validating admission": "_run",
    "etcdserverpb.KV/Txn": "_txn",
    "Raft commit": "_round",
    "WAL write and fsync": "_write_and_sync",
    "Wait for quorum": "maybe_commit",
    "Apply": "apply_request",
    "Watch event": "_watch",
    "Reconcile": r"_?(?:reconcile|sync)\w*",
    "Mount volumes": "set_up",
    "RunPodSandbox": "run_pod_sandbox",
    "Ensure image": "ensure",
    "CreateContainer": "create_container",
    "StartContainer": "start_container",
    "Stop containers": "stop_all",
}
_SOURCE = re.compile(r"(\w+)/((?:\w+/)*\w+\.py)", re.ASCII)
_SCORE = re.compile(r"(\w+) (-?\d+(?:\.\d+)?)(?:, |$)", re.ASCII)


def explain(span: Object) -> str:
    """Return one sentence on what happens in a span; empty for a span that no component of ours records."""
    name = span["name"]
    method, _, route = name.partition(" ")
    if span["kind"] == "server" and method in _METHODS:
        subresource = route.partition("{:name}/")[2] if method != "GET" else ""
        return _SUBRESOURCES.get(subresource, _METHODS[method])
    if name == "Reconcile":
        return _CONTROLLERS.get(span["summary"].rpartition(" ")[0], _STEPS[name])
    if name in _STEPS:
        return _STEPS[name]
    if span["summary"] == "mutated":
        return _MUTATIONS.get(name, "This admission plugin has changed the object.")
    if span["summary"] == "rejected":
        return "This admission plugin has rejected the request, so nothing is stored."
    return ""


def scores(span: Object) -> list[dict[str, Any]]:
    """Return the nodes that a Score span lists, best first, each with its weighted score by plugin."""
    listed = span["attributes"].get("scores")
    if span["name"] != "Score" or not isinstance(listed, list):
        return []
    nodes = []
    for entry in listed:
        node, _, parts = entry.partition(": ")
        plugins = {plugin: float(score) for plugin, score in _SCORE.findall(parts)}
        nodes.append({"node": node, "plugins": plugins, "chosen": node == span["attributes"].get("node")})
    return nodes


def source_file(path: str) -> Path | None:
    """Return the installed module for a span's source, such as ``scheduler/loop.py``; None if it is not one of ours.

    Components upload their spans, so the path is untrusted.
    """
    match = _SOURCE.fullmatch(path)
    if match is None:
        return None
    package, rest = match.groups()
    if package == "minik8s":
        file = Path(minik8s.__path__[0], rest)
    elif package in minik8s.TOP_LEVEL:
        file = Path(minik8s.__path__[-1], path)
    else:
        return None
    return file if os.path.isfile(file) else None  # Path.is_file raises for a name that is too long


async def read_source(path: str) -> str:
    """Return the text of a span's source file. Raises CliError if it is not a module of minik8s."""
    file = source_file(path)
    if file is None:
        raise CliError(f"{path!r} is not a source file of this minik8s")
    return file.read_text(encoding="utf-8")


async def locate(path: str, name: str) -> dict[str, Any]:
    """Return the ``text`` of a span's source file, and the ``line`` at which to start reading it.

    That is the step's function, the line that opens the span, a plugin's class, or else the first public coroutine.
    """
    text = await read_source(path)
    patterns = [rf'"{re.escape(name)}"', rf"^class {re.escape(name)}\b", r"^async def [a-z]"]
    if name in _FUNCTIONS:
        patterns.insert(0, rf"def {_FUNCTIONS[name]}\(")
    match = next(filter(None, (re.search(pattern, text, re.MULTILINE) for pattern in patterns)), None)
    return {"text": text, "line": text.count("\n", 0, match.start() if match else 0) + 1}
