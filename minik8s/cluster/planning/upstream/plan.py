"""Turns the plan of a cluster of our components into one with upstream's, as a pure function.

Our flags have upstream's names, so most are passed on. The user's flags stay last, where they win.
"""

from dataclasses import replace

from minik8s.api import proxymodes
from minik8s.cluster.planning import overrides
from minik8s.cluster.planning.parts import API, REST, Plan, Process
from minik8s.cluster.planning.plan import flags_of, kubeconfig_flags
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged

#: The flags that the plan gives our components, and that upstream's lack.
_ONLY_OURS = {
    "apiserver": (
        "advertise-port",
        "cluster-dns",
        "default-storage-class",
        "default-ingress-class",
        "enable-dashboard",
        "enable-resource-metrics",
        "etcd-cluster-id-file",
        "network-policies-enforced",
        "refuse-network-policies",
        "userspace-proxies",
    ),
    "kubelet": (
        "cluster-cidr",
        "disable-default-cni",
        "network-kubeconfig",
        "network-policies-enforced",
        "shares-volumes",
    ),
    "proxy": (
        "cluster-dns",
        "cluster-domain",
        "host-address",
        "ingress-address",
        "network-policies-enforced",
        "pod-bridge-interface",
    ),
}
#: Ports in a node's network namespace.
_CONTAINERD_PORT = 1338
_AGENT_PORT = 10246
_DNS_HEALTH_PORT = 10266
_DNS_METRICS_PORT = 10269
_DENY_EXTERNAL_IPS = "DenyServiceExternalIPs"
_PROVISIONER = "local-volume-provisioner"
_NODE_IPAM = "node-ipam-controller"
_NODE_IPAM_FLAGS = ("allocate-node-cidrs", "cluster-cidr", "node-cidr-mask-size", "service-cluster-ip-range")


def apply(plan: Plan, spec: Spec, home: Home) -> None:
    """Replace the chosen processes of ``plan`` in place, and add those that complete them."""
    programs = selection.programs(spec)
    processes = []
    for process in plan.processes:
        if process.name in programs:
            processes += _replacements(process, programs[process.name], spec, home)
        elif process.name == "controllers":
            processes.append(replace(process, flags=(*process.flags, *_local_volume_flags(spec, home))))
        else:
            processes.append(process)
    plan.processes = processes
    # client-go reloads a renewed certificate from its file, but reads a kubeconfig only once.
    plan.identities = [replace(identity, embedded=identity.file not in programs) for identity in plan.identities]


def _replacements(ours: Process, program: str, spec: Spec, home: Home) -> list[Process]:
    """Return the processes that take the place of one of ours: upstream's binary, and those that complete it."""
    component, _, node = ours.name.partition("-")
    upstream = replace(ours, module="", program=program, flags=_without(ours.flags, *_ONLY_OURS.get(component, ())))
    configured = spec.config.flags
    defaults = (*configured.get("upstream", ()), *configured.get(f"upstream-{component}", ()))
    defaults += _api_server_flags(spec) if component == "apiserver" else ()
    upstream = replace(upstream, flags=overrides.with_defaults(upstream.flags, defaults, spec))
    if component == "apiserver":
        upstream = _without_uid_header(upstream)
        return [_with_defaults(upstream, _external_ip_flags(upstream))]
    if component == "scheduler":
        return [_with_healthz(_with_defaults(upstream, _client_ca_flags(home)))]
    if component == "controllers":
        flags = _client_ca_flags(home) + flags_of(flex_volume_plugin_dir=home.path / "flexvolume")
        # At its default of 20 requests a second, it takes seconds to start its controllers and assign podCIDRs.
        flags += flags_of(kube_api_qps=1000, kube_api_burst=1000)
        provisioner = _provisioner(spec, home)
        if spec.config.hollow:
            # Upstream's node IPAM exits on a podCIDR outside the cluster's range, which every hollow node has.
            flags += flags_of(controllers=f"*,-{_NODE_IPAM}")
            provisioner = _with_node_ipam(provisioner, ours)
        return [_with_healthz(_with_defaults(upstream, flags)), provisioner]
    if component == "proxy":
        # The size of the connection table belongs to the machine: a network namespace cannot set it.
        return [_with_healthz(_with_defaults(upstream, flags_of(conntrack_max_per_core=0))), _dns(ours, node, spec)]
    return [_containerd(node, spec, home), _agent(node, spec, home), _kubelet(upstream, node, home)]


def _name(flag: str) -> str:
    return flag.removeprefix("--").partition("=")[0]


def _without(flags: tuple[str, ...], *names: str) -> tuple[str, ...]:
    return tuple(flag for flag in flags if _name(flag) not in names)


def _with_defaults(process: Process, defaults: tuple[str, ...]) -> Process:
    return replace(process, flags=(*defaults, *process.flags))


def _without_uid_header(process: Process) -> Process:
    """Drop the plan's flag, which releases before 1.33 refuse and kubeadm does not set. The user's own stays."""
    flags = list(process.flags)
    flags.remove("--requestheader-uid-headers=X-Remote-Uid")
    return replace(process, flags=tuple(flags))


def _with_healthz(process: Process) -> Process:
    return replace(process, readyz=process.readyz.removesuffix("/readyz") + "/healthz")


def _api_server_flags(spec: Spec) -> tuple[str, ...]:
    flags = flags_of(
        allow_privileged="true",
        enable_admission_plugins="NodeRestriction",
        kubelet_preferred_address_types="InternalIP",  # node names do not resolve
        enable_aggregator_routing="true",  # the host has routes to pods, but none to ClusterIPs
        storage_media_type="application/json",  # as ours writes, so that ours can take over again
    )
    # Endpoints cannot have a loopback address.
    return flags if isinstance(spec.network, Bridged) else flags + flags_of(endpoint_reconciler_type="none")


def _external_ip_flags(process: Process) -> tuple[str, ...]:
    """Keep tenants from setting external IPs. Upstream's plugin has no exception for administrators."""
    is_disabled = any(
        _name(flag) == "disable-admission-plugins" and _DENY_EXTERNAL_IPS in flag for flag in process.flags
    )
    return () if is_disabled else flags_of(enable_admission_plugins=_DENY_EXTERNAL_IPS)


def _client_ca_flags(home: Home) -> tuple[str, ...]:
    """Return the flags that give a component the CA of its callers, which it would otherwise ask the API server for."""
    return flags_of(
        authentication_skip_lookup="true",  # or it exits if it starts while the API server is down
        client_ca_file=home.pki / "ca.crt",
    )


def _local_volume_flags(spec: Spec, home: Home) -> tuple[str, ...]:
    nodes = selection.nodes_with(spec, "kubelet")
    return flags_of(local_volume_nodes=",".join(nodes), local_volume_root=home.path / "nodes") if nodes else ()


def _provisioner(spec: Spec, home: Home) -> Process:
    """Return our controller manager with only the provisioner of the default StorageClass."""
    port = spec.port("provisioner")
    flags = kubeconfig_flags(home.kubeconfigs / "controllers") + flags_of(
        controllers=_PROVISIONER,
        use_service_account_credentials="true",
        leader_elect="false",
        bind_address="127.0.0.1",
        secure_port=port,
        tls_cert_file=home.pki / "controller-manager-server.crt",
        tls_private_key_file=home.pki / "controller-manager-server.key",
    )
    flags += _local_volume_flags(spec, home)
    return Process("provisioner", "minik8s.controllers", flags, REST, f"https://127.0.0.1:{port}/readyz")


def _with_node_ipam(provisioner: Process, ours: Process) -> Process:
    """Make the provisioner also assign podCIDRs, with the flags that our controller manager would have had for it."""
    flags = flags_of(controllers=f"{_PROVISIONER},{_NODE_IPAM}")
    flags += tuple(flag for flag in ours.flags if _name(flag).startswith(_NODE_IPAM_FLAGS))
    return replace(provisioner, flags=(*_without(provisioner.flags, "controllers"), *flags))


def _dns(proxy: Process, node: str, spec: Spec) -> Process:
    """Return our proxy without Services: it still serves cluster DNS and enforces NetworkPolicies."""
    kept_flags = ("kubeconfig", "hostname-override", "cluster-cidr", *_ONLY_OURS["proxy"])
    health = f"{spec.node_address(node)}:{_DNS_HEALTH_PORT}"
    flags = tuple(flag for flag in proxy.flags if _name(flag) in kept_flags) + flags_of(
        proxy_mode=proxymodes.NONE.name,
        healthz_bind_address=health,
        metrics_bind_address=f"127.0.0.1:{_DNS_METRICS_PORT}",
    )
    return replace(proxy, name=f"dns-{node}", flags=flags, readyz=f"http://{health}/readyz")


def _containerd(node: str, spec: Spec, home: Home) -> Process:
    """Return the node's containerd. It runs in the node's network, which is therefore that of hostNetwork pods."""
    address = f"{spec.node_address(node)}:{_CONTAINERD_PORT}"
    flags = (*flags_of(home=selection.runtime_home(home, node), metrics_address=address), "--upstream-kubelet")
    if spec.has_own_cni:
        flags += ("--disable-default-cni",)
    module = "minik8s.kubelet.cri.containerd"
    return Process(f"containerd-{node}", module, flags, API, f"http://{address}/v1/metrics", spec.namespace(node))


def _agent(node: str, spec: Spec, home: Home) -> Process:
    """Return the process that sets up the pod network for upstream's kubelet."""
    address = spec.node_address(node)
    flags = flags_of(
        kubeconfig=home.kubeconfigs / f"proxy-{node}",
        hostname_override=node,
        containerd_home=selection.runtime_home(home, node),
        cluster_cidr=spec.cluster_cidrs,
        healthz_bind_address=address,
        healthz_port=_AGENT_PORT,
    )
    if spec.has_own_cni:
        flags += flags_of(disable_default_cni="true")
    ready = f"http://{address}:{_AGENT_PORT}/readyz"
    return Process(f"cni-{node}", "minik8s.kubelet.upstream.agent", flags, REST, ready, spec.namespace(node))


def _kubelet(upstream: Process, node: str, home: Home) -> Process:
    root = selection.runtime_home(home, node) / "kubelet"
    defaults = flags_of(
        root_dir=root,
        cert_dir=root / "pki",
        volume_plugin_dir=root / "flexvolume",
        container_runtime_endpoint=selection.runtime_endpoint(home, node),
        anonymous_auth="false",
        authentication_token_webhook="true",
        authorization_mode="Webhook",
        read_only_port=0,
        fail_swap_on="false",
        # As ours: the disk is the user's, and an image that was loaded cannot be pulled again.
        image_gc_high_threshold=100,
    )
    configured_flags = _without(upstream.flags, "root-dir", "container-runtime-endpoint")
    flags = (*_without(defaults, *map(_name, configured_flags)), *configured_flags)
    return _with_healthz(replace(upstream, module="minik8s.kubelet.upstream", flags=flags))
