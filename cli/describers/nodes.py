"""The describer for Nodes."""

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.formatting import truth
from minik8s.cli.describers.writer import PrefixWriter, age, long_time
from minik8s.cli.util.session import Session


async def describe_node(session: Session, node: Object, prose: PrefixWriter) -> None:
    meta = node["metadata"]
    spec = node.get("spec") or {}
    status = node.get("status") or {}
    listed = await session.client.resource("v1", "pods").list(
        field_selector=f"spec.nodeName={meta['name']},status.phase!=Succeeded,status.phase!=Failed"
    )
    lease_found = await _lease_of(session, meta["name"])
    prose.line(0, "Name:", meta["name"])
    prefix = "node-role.kubernetes.io/"
    roles = sorted(k.removeprefix(prefix) for k in meta.get("labels") or {} if k.startswith(prefix))
    prose.line(0, "Roles:", ",".join(roles) or "<none>")
    prose.mapping(0, "Labels:", meta.get("labels"))
    prose.annotations(meta.get("annotations"))
    prose.line(0, "CreationTimestamp:", long_time(meta.get("creationTimestamp")))
    taints = [f"{t['key']}{'=' + t['value'] if t.get('value') else ''}:{t['effect']}" for t in spec.get("taints") or []]
    prose.line(0, "Taints:", taints[0] if taints else "<none>")
    for taint in taints[1:]:
        prose.line(0, "", taint)
    prose.line(0, "Unschedulable:", truth(spec.get("unschedulable")))
    if lease_found:
        prose.line(0, "Lease:")
        prose.line(1, "HolderIdentity:", lease_found["spec"].get("holderIdentity") or "<unset>")
        prose.line(1, "AcquireTime:", long_time(lease_found["spec"].get("acquireTime")) or "<unset>")
        prose.line(1, "RenewTime:", long_time(lease_found["spec"].get("renewTime")) or "<unset>")
    else:
        prose.line(0, "Lease:", f'Failed to get lease: leases.coordination.k8s.io "{meta["name"]}" not found')
    prose.line(0, "Conditions:")
    prose.line(1, "Type", "Status", "LastHeartbeatTime", "LastTransitionTime", "Reason", "Message")
    prose.line(1, "----", "------", "-----------------", "------------------", "------", "-------")
    for c in status.get("conditions") or []:
        times = long_time(c.get("lastHeartbeatTime")), long_time(c.get("lastTransitionTime"))
        cells = [f"{c['type']} ", f"{c['status']} ", *(f"{t} " for t in times), f"{c.get('reason') or ''} "]
        prose.line(1, *cells, c.get("message"))
    prose.line(0, "Addresses:")
    for address in status.get("addresses") or []:
        prose.line(1, f"{address['type']}:", address["address"])
    for name in ("capacity", "allocatable"):
        if status.get(name):
            prose.line(0, f"{name.capitalize()}:")
            for key, value in sorted(status[name].items()):
                prose.line(1, f"{key}:", value)
    info = status.get("nodeInfo") or {}
    prose.line(0, "System Info:")
    titles = {
        "machineID": "Machine ID", "systemUUID": "System UUID", "bootID": "Boot ID", "kernelVersion": "Kernel Version",
        "osImage": "OS Image", "operatingSystem": "Operating System", "architecture": "Architecture",
        "containerRuntimeVersion": "Container Runtime Version", "kubeletVersion": "Kubelet Version",
        "kubeProxyVersion": "Kube-Proxy Version",
    }  # fmt: skip
    for key, title in titles.items():
        prose.line(1, f"{title}:", info.get(key))
    if spec.get("podCIDR"):
        prose.line(0, "PodCIDR:", spec["podCIDR"])
        prose.line(0, "PodCIDRs:", ",".join(spec.get("podCIDRs") or []))
    _node_pods(prose, listed["items"], status.get("allocatable") or {})


async def _lease_of(session: Session, node: str) -> Object | None:
    from minik8s.kubeclient.rest import ApiError

    try:
        return await session.client.resource("coordination.k8s.io/v1", "leases").get(node, "kube-node-lease")
    except ApiError as error:
        if not error.not_found:
            raise
        return None


def _node_pods(prose: PrefixWriter, pods: list[Object], allocatable: dict[str, str]) -> None:
    from minik8s.apimachinery.quantity import Quantity, parse

    def total(pod: Object, kind: str, resource: str) -> Quantity:
        wanted = [(c.get("resources") or {}).get(kind, {}).get(resource, "0") for c in pod["spec"]["containers"]]
        return sum((parse(str(w)) for w in wanted), start=parse("0"))

    def share(amount: Quantity, resource: str) -> str:
        whole = parse(str(allocatable.get(resource, "0"))).milli_value
        return f"{amount} ({amount.milli_value * 100 // whole if whole else 0}%)"

    prose.line(0, "Non-terminated Pods:", f"({len(pods)} in total)")
    prose.line(1, "Namespace", "Name", "", "CPU Requests", "CPU Limits", "Memory Requests", "Memory Limits", "Age")
    prose.line(1, "---------", "----", "", "------------", "----------", "---------------", "-------------", "---")
    keys = [(kind, resource) for resource in ("cpu", "memory") for kind in ("requests", "limits")]
    shown = ["cpu", "memory", "ephemeral-storage", *sorted(k for k in allocatable if k.startswith("hugepages-"))]
    sums = {(kind, resource): parse("0") for resource in shown for kind in ("requests", "limits")}
    for pod in pods:
        cells = []
        for key in sums:
            amount = total(pod, *key)
            sums[key] += amount
            if key in keys:
                cells.append(share(amount, key[1]))
        meta = pod["metadata"]
        prose.line(1, meta["namespace"], meta["name"], "", *cells, age(meta.get("creationTimestamp")))
    prose.line(0, "Allocated resources:")
    prose.line(1, "(Total limits may be over 100 percent, i.e., overcommitted.)")
    prose.line(1, "Resource", "Requests", "Limits")
    prose.line(1, "--------", "--------", "------")
    for resource in shown:
        prose.line(1, resource, share(sums["requests", resource], resource), share(sums["limits", resource], resource))
