"""The describer for Nodes."""

from minik8s.api.podresources import pod_limits, pod_requests
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.quantity import parse
from minik8s.cli.describers.formatting import truth
from minik8s.cli.describers.writer import PrefixWriter, age, long_time
from minik8s.cli.resource.related import list_related
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

_ROLE_PREFIX = "node-role.kubernetes.io/"
_SYSTEM_INFO_TITLES = {
    "machineID": "Machine ID",
    "systemUUID": "System UUID",
    "bootID": "Boot ID",
    "kernelVersion": "Kernel Version",
    "osImage": "OS Image",
    "operatingSystem": "Operating System",
    "architecture": "Architecture",
    "containerRuntimeVersion": "Container Runtime Version",
    "kubeletVersion": "Kubelet Version",
    "kubeProxyVersion": "Kube-Proxy Version",
}


async def describe_node(session: Session, node: Object, writer: PrefixWriter) -> None:
    meta = node["metadata"]
    spec = node.get("spec") or {}
    status = node.get("status") or {}
    selector = f"spec.nodeName={meta['name']},status.phase!=Succeeded,status.phase!=Failed"
    pods = await list_related(session, "v1", "pods", field_selector=selector)
    lease = await _lease_of(session, meta["name"])
    roles = sorted(key.removeprefix(_ROLE_PREFIX) for key in meta.get("labels") or {} if key.startswith(_ROLE_PREFIX))

    writer.line(0, "Name:", meta["name"])
    writer.line(0, "Roles:", ",".join(roles) or "<none>")
    writer.labels_and_annotations(meta)
    writer.line(0, "CreationTimestamp:", long_time(meta.get("creationTimestamp")))
    writer.multiline(0, "Taints:", [_format_taint(taint) for taint in spec.get("taints") or []])
    writer.line(0, "Unschedulable:", truth(spec.get("unschedulable")))
    _lease(writer, meta["name"], lease)
    _conditions(writer, status.get("conditions") or [])
    _machine(writer, status)
    if spec.get("podCIDR"):
        writer.line(0, "PodCIDR:", spec["podCIDR"])
        writer.line(0, "PodCIDRs:", ",".join(spec.get("podCIDRs") or []))
    _pods(writer, pods, status.get("allocatable") or {})
    _allocated_resources(writer, pods, status.get("allocatable") or {})


def _format_taint(taint: Object) -> str:
    value = f"={taint['value']}" if taint.get("value") else ""
    return f"{taint['key']}{value}:{taint['effect']}"


def _lease(writer: PrefixWriter, node: str, lease: Object | None) -> None:
    if not lease:
        writer.line(0, "Lease:", f'Failed to get lease: leases.coordination.k8s.io "{node}" not found')
        return
    writer.line(0, "Lease:")
    writer.line(1, "HolderIdentity:", lease["spec"].get("holderIdentity") or "<unset>")
    writer.line(1, "AcquireTime:", long_time(lease["spec"].get("acquireTime")) or "<unset>")
    writer.line(1, "RenewTime:", long_time(lease["spec"].get("renewTime")) or "<unset>")


def _conditions(writer: PrefixWriter, conditions: list[Object]) -> None:
    writer.line(0, "Conditions:")
    writer.line(1, "Type", "Status", "LastHeartbeatTime", "LastTransitionTime", "Reason", "Message")
    writer.line(1, "----", "------", "-----------------", "------------------", "------", "-------")
    for condition in conditions:
        heartbeat = long_time(condition.get("lastHeartbeatTime"))
        transition = long_time(condition.get("lastTransitionTime"))
        cells = [condition["type"], condition["status"], heartbeat, transition, condition.get("reason") or ""]
        # kubectl ends each of these cells with a space.
        writer.line(1, *(f"{cell} " for cell in cells), condition.get("message"))


def _machine(writer: PrefixWriter, status: Object) -> None:
    """Write the node's addresses, its resources and its system information."""
    writer.line(0, "Addresses:")
    for address in status.get("addresses") or []:
        writer.line(1, f"{address['type']}:", address["address"])
    for name in ("capacity", "allocatable"):
        if status.get(name):
            writer.line(0, f"{name.capitalize()}:")
            for resource, amount in sorted(status[name].items()):
                writer.line(1, f"{resource}:", amount)
    info = status.get("nodeInfo") or {}
    writer.line(0, "System Info:")
    for key, title in _SYSTEM_INFO_TITLES.items():
        writer.line(1, f"{title}:", info.get(key))


async def _lease_of(session: Session, node: str) -> Object | None:
    try:
        return await session.client.resource("coordination.k8s.io/v1", "leases").get(node, "kube-node-lease")
    except ApiError as error:
        if not error.not_found:
            raise
        return None


def _pods(writer: PrefixWriter, pods: list[Object], allocatable: dict[str, str]) -> None:
    writer.line(0, "Non-terminated Pods:", f"({len(pods)} in total)")
    writer.line(1, "Namespace", "Name", "", "CPU Requests", "CPU Limits", "Memory Requests", "Memory Limits", "Age")
    writer.line(1, "---------", "----", "", "------------", "----------", "---------------", "-------------", "---")
    for pod in pods:
        meta = pod["metadata"]
        cpu = _requests_and_limits([pod], "cpu", allocatable)
        memory = _requests_and_limits([pod], "memory", allocatable)
        writer.line(1, meta["namespace"], meta["name"], "", *cpu, *memory, age(meta.get("creationTimestamp")))


def _allocated_resources(writer: PrefixWriter, pods: list[Object], allocatable: dict[str, str]) -> None:
    writer.line(0, "Allocated resources:")
    writer.line(1, "(Total limits may be over 100 percent, i.e., overcommitted.)")
    writer.line(1, "Resource", "Requests", "Limits")
    writer.line(1, "--------", "--------", "------")
    huge_pages = sorted(resource for resource in allocatable if resource.startswith("hugepages-"))
    for resource in ("cpu", "memory", "ephemeral-storage", *huge_pages):
        writer.line(1, resource, *_requests_and_limits(pods, resource, allocatable))


def _requests_and_limits(pods: list[Object], resource: str, allocatable: dict[str, str]) -> list[str]:
    """Return the pods' total request and limit of a resource, each with its share of the node: ``100m (5%)``."""
    available = parse(str(allocatable.get(resource, "0"))).milli_value
    cells = []
    zero = parse("0")
    for amounts_of in (pod_requests, pod_limits):
        total = sum((amounts_of(pod).get(resource, zero) for pod in pods), start=zero)
        percent = total.milli_value * 100 // available if available else 0
        cells.append(f"{total} ({percent}%)")
    return cells
