"""Derives a hollow node's labels, addresses and machine description from its number.

Addresses come from 240.0.0.0/4, which is reserved and routed nowhere, so they collide with no real node or pod
however many hollow nodes there are. Node ``256 * A + B`` is 241.0.A.B, and its pods have 240.A.B.0/24.
"""

from minik8s.api import hollow
from minik8s.apimachinery import v1
from minik8s.kubelet.hollow.options import Options
from minik8s.kubelet.node.machine import MachineInfo
from minik8s.kubelet.options import Options as KubeletOptions

TAINT: v1.Taint = {"key": hollow.LABEL, "value": "true", "effect": "NoSchedule"}
#: Reported by a process that serves nothing. 0 would mean 10250, where a real kubelet may listen.
_NO_PORT = 1
_DISK = 1 << 40
#: Nothing changes on a hollow node by itself, so its status is computed only when a report is due, after five
#: minutes. Nodes differ by up to a minute, which spreads their reports.
_STATUS_SECONDS = 301
_STATUS_SPREAD = 60


def kubelet_options(options: Options, number: int) -> KubeletOptions:
    """Return the kubelet options of one hollow node."""
    high, low = divmod(number, 256)
    ips = [f"{hollow.NODE_ADDRESSES}{high}.{low}"]
    cidrs = [f"240.{high}.{low}.0/24"]
    if options.dual_stack:
        ips.append(f"fd00:241::{number:x}")
        cidrs.append(f"fd00:240:{number:x}::/64")
    return KubeletOptions(
        node_name=hollow.node_name(number),
        node_ips=ips,
        port=options.port or _NO_PORT,
        pod_cidr=",".join(cidrs),
        node_labels={
            hollow.LABEL: "true",
            "topology.kubernetes.io/zone": f"zone-{(number - 1) % options.zones + 1}",
            "node.kubernetes.io/exclude-from-external-load-balancers": "",
        },
        taints=[TAINT] if options.taint else [],
        max_pods=options.max_pods,
        status_update_frequency=_STATUS_SECONDS + number % _STATUS_SPREAD,
    )


def machine(options: Options, number: int) -> MachineInfo:
    """Return the capacity and identity that this hollow node reports."""
    machine_id = f"{number:032x}"
    return MachineInfo(
        machine_id, machine_id, machine_id, "none", "Hollow node", "amd64", options.cpu, options.memory, _DISK
    )
