"""Builds those of the kubelet's managers and settings whose shape depends on its flags."""

import math
import os
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from minik8s.apimachinery import v1
from minik8s.kubelet import containerized, nodeview
from minik8s.kubelet.cm.cpus.manager import CPUManager
from minik8s.kubelet.cm.dra.manager import DRAManager
from minik8s.kubelet.container.dns import ClusterDns
from minik8s.kubelet.cri import is_docker
from minik8s.kubelet.cri.native.places import default_store
from minik8s.kubelet.criapi import ImageService, RuntimeService
from minik8s.kubelet.events import RecordEvent, RecordNodeEvent
from minik8s.kubelet.eviction.manager import EvictionManager
from minik8s.kubelet.images import pullrecords
from minik8s.kubelet.images.gc import ImageGCManager
from minik8s.kubelet.kuberuntime.containerconfig import NodeSettings
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.network.localregistry import hosts_entry
from minik8s.kubelet.node import machine, status
from minik8s.kubelet.node.machine import MachineInfo
from minik8s.kubelet.node.podcidr import PodCidrFollower
from minik8s.kubelet.node.state import NodeState
from minik8s.kubelet.options import Options
from minik8s.kubelet.pleg.cache import PLEG
from minik8s.kubelet.pods.policywait import PolicyWait
from minik8s.kubelet.shutdown.phases import periods
from minik8s.kubelet.status.manager import StatusManager
from minik8s.kubelet.volumes import propagation
from minik8s.util.host import system
from minik8s.util.linux import netns
from minik8s.util.linux.privileges import has_root

if TYPE_CHECKING:
    from minik8s.kubelet.shutdown.manager import ShutdownManager


def cpu_manager(
    options: Options, runtime: RuntimeService, cache: PLEG, layout: Layout, active_uids: Callable[[], set[str] | None]
) -> CPUManager | None:
    if options.cpu_manager_policy != "static":
        return None
    whole_cpus = math.ceil(options.reserved.get("cpu", 0) / 1000)
    reserved = options.reserved_cpus or frozenset(sorted(os.sched_getaffinity(0))[:whole_cpus])
    return CPUManager(runtime, cache, layout.root, reserved, active_uids)


def eviction_manager(
    options: Options,
    runtime: RuntimeService,
    images: ImageService,
    cache: PLEG,
    layout: Layout,
    is_static: Callable[[v1.Pod], bool],
    status_manager: StatusManager,
    state: NodeState,
    record_event: RecordNodeEvent,
) -> EvictionManager:
    image_gc = ImageGCManager(
        runtime,
        images,
        partial(machine.observe, layout.root),
        options.image_gc_high_threshold,
        options.image_gc_low_threshold,
        options.minimum_image_ttl_duration,
        record_event,
    )
    # A Docker engine's images belong to the machine's user: never collect them.
    collector = None if is_docker(options.runtime_endpoint) else image_gc
    return EvictionManager(
        options, runtime, cache, layout, status_manager, collector, is_static, state.request_update, record_event
    )


def shutdown_manager(
    options: Options, cache: PLEG, status_manager: StatusManager, state: NodeState, record_event: RecordNodeEvent
) -> ShutdownManager | None:
    grace_periods = options.shutdown_grace_period_by_pod_priority or periods(
        options.shutdown_grace_period, options.shutdown_grace_period_critical_pods
    )
    if not grace_periods:
        return None
    from minik8s.kubelet.shutdown.manager import ShutdownManager  # noqa: PLC0415 - loads D-Bus

    return ShutdownManager(grace_periods, cache, status_manager, state.request_update, record_event)


def node_settings(
    options: Options,
    layout: Layout,
    info: MachineInfo,
    cpus: CPUManager | None,
    devices: DRAManager,
    pod_cidr: PodCidrFollower,
) -> NodeSettings:
    endpoint = options.runtime_endpoint
    resolv_conf = options.resolv_conf and str(nodeview.find(options.resolv_conf))
    has_pod_network = _has_pod_network(endpoint)
    return NodeSettings(
        name=options.node_name,
        ips=options.node_ips,
        layout=layout,
        dns=ClusterDns(tuple(options.cluster_dns), options.cluster_domain, resolv_conf),
        extra_hosts=hosts_entry(options.local_registry, options.node_ips),
        memory_capacity=info.memory,
        allocatable=status.allocatable(info, options.max_pods),
        pids_limit=max(options.pod_max_pids, 0),
        seccomp_default=options.seccomp_default,
        cpus=cpus.cpuset_for if cpus is not None else None,
        cdi_devices=devices.cdi_devices,
        require_propagation=partial(propagation.require, is_native=endpoint.startswith("native")),
        grants_network_rights=os.geteuid() == 0 or is_docker(endpoint) or (system.LINUX and netns.has_own_root()),
        knows_addresses=lambda: has_pod_network and not pod_cidr.is_pending,
    )


def _has_pod_network(endpoint: str) -> bool:
    if endpoint.startswith("native"):
        return netns.can_configure()
    return not is_docker(endpoint) or has_root() or containerized.is_enabled()


def pull_records(options: Options, layout: Layout) -> pullrecords.PullRecords | None:
    engine = "" if options.runtime_endpoint.startswith("native") else options.runtime_endpoint
    directory = pullrecords.directory(options.image_dir or default_store(options.root_dir), engine)
    return pullrecords.PullRecords(directory) if directory and layout.on_disk else None


def policy_wait(options: Options, record_event: RecordEvent) -> PolicyWait:
    is_ours = options.network_policies_enforced and not (options.disable_default_cni or options.cni_conf_dir)
    return PolicyWait(options.node_name, options.network_credential if is_ours else "", record_event)
