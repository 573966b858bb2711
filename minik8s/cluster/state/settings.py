"""The optional parts of ``cluster.json``, as they are stored."""

from typing import Any, NotRequired, TypedDict


class WireGuardSettings(TypedDict):
    """The WireGuard settings of a joined host.

    - ``key`` and ``port`` are the public key and UDP port of the host that created the cluster.
    - ``network`` is this node's pod CIDR.
    - ``address`` is this node's own address in that CIDR.
    """

    key: str
    port: int
    network: str
    address: str


class JoinedSettings(TypedDict):
    """The settings of a host that ran ``mk8s join``: how to reach the cluster, and its networks."""

    server: str  # the API server's URL
    first: str  # the first host's address
    address: str  # this host's address
    pods: str  # the cluster's pod CIDR
    dns: str  # the cluster DNS address
    wireguard: NotRequired[WireGuardSettings]
    members: NotRequired[str]  # control planes only: the earlier store members, as in --initial-cluster
    store: NotRequired[str]  # the client URL of the member that added this one
    votes: NotRequired[bool]  # this member was promoted from learner


#: The optional parts of ``cluster.json``. Functional syntax, because one stored key has a hyphen.
Settings = TypedDict(
    "Settings",
    {
        "names": list[str],  # node names in order; later nodes are node-4, node-5 ...
        "removed": list[str],  # removed nodes, whose numbers stay reserved
        "nodes": dict[str, dict[str, Any]],  # node -> its labels and taints
        "fault-injection": bool,  # the API servers serve /debug/faults
        "flags": dict[str, list[str]],  # component, process, "upstream" or "upstream-COMPONENT" -> extra flags
        "file-versions": dict[str, str],  # a flag with its path -> the version of that file at the last up
        "replaced-flags": list[str],  # the flags whose value in "flags" replaces the plan's, and does not add to it
        "published": list[list[Any]],  # [protocol, host address, host port, node, node port]
        "proxy": str,  # iptables or nftables
        "hosts": list[str],  # the API server's names and addresses for other hosts
        "validity": float,  # certificate lifetime in seconds
        "snapshots": dict[str, float],  # the fields "interval" and "keep" that the cluster file sets
        "subnet": str,  # the /16 that the user chose in place of the slot's
        "pod-subnet": str,  # the pods' IPv4 range, if it is not the upper half of the cluster's subnet
        "service-subnet": str,  # the Services' IPv4 range; a cluster of an earlier release has none, and the default
        "service-subnet6": str,  # their IPv6 range, likewise
        "own-cni": bool,  # the user installs the pod network, and the nodes are not Ready until then
        "dual": bool,  # IPv6 as well as IPv4
        "ingress-stand-in": bool,  # the ingress controller serves the classes nginx and traefik; true if absent
        "ingress-trusted-proxies": list[str],  # CIDRs whose X-Forwarded- headers the ingress controller believes
        "publish-services": bool,  # Ingresses and Services answer at the machines' own addresses
        "disabled-addons": list[str],  # the fields of the cluster file's addons that are false
        "machines": bool,  # other hosts may join
        "wireguard": bool,  # hosts that join use WireGuard
        "store": str,  # the address at which other control planes reach this host
        "store-elsewhere": dict[str, Any],  # the API server's flags for an external etcd
        "synced": dict[str, list[str]],  # setting -> digests of the cluster's value and ours (machines.sharedsettings)
        "hollow": dict[str, str],  # the hollow kubelet's flags, by name; "nodes" is the total of all its processes
        "upstream": dict[str, str],  # component or process name -> the upstream binary that runs in its place
        "layout": str,  # kubeadm: nodes have their own files, and the store and the control plane run in pods
        "addon-pods": bool,  # DNS and the volume provisioner run in pods; present only if true
        "kind": dict[str, str],  # mk8s kind created the cluster: its name there, its directory then, host-paths
        "compose": dict[str, str],  # Compose runs the cluster, with these variables
        "joined": JoinedSettings,  # present on a host that joined
    },
    total=False,
)
