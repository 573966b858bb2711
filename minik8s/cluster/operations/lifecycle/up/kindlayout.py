"""Gives a new cluster of ``mk8s kind`` as many of kind's system pods as its file and this machine allow.

kind's nodes are set up by kubeadm, so the first choice is the kubeadm layout. Otherwise the components are processes,
and only DNS and the volume provisioner run in pods. In each form, hostPath volumes have the node's own files
(:mod:`minik8s.cluster.planning.kindfiles`).
"""

import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from minik8s.cluster.host import overlays
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning import kubeadm as layout
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged, Kubeadm, Rootless
from minik8s.net import resolvconf

_LOOPBACK_URL = re.compile(r"(\w+://)?(.*@)?(localhost|127\.[\d.]+|\[::1\])(:|/|$)")
_MACHINES_DIRECTORIES = ("/etc/", "/usr/", "/lib/", "/bin/", "/sbin/")


def choose(spec: Spec, home: Home, progress: Progress, *, may_use_layout: bool) -> Spec:
    """Return ``spec`` with the settings for its system pods, and say why any are missing."""
    if reason := next(_against_pods(spec), ""):
        progress.note(f"DNS, storage and the components run as processes, and kube-system has no pods: {reason}")
        return spec
    spec.config.addon_pods = True
    if isinstance(spec.layout, Kubeadm) or not may_use_layout:
        return spec
    if reason := next(_against_layout(spec, home), ""):
        progress.note(f"the control plane and the proxies run as processes, and not as pods of kube-system: {reason}")
        return spec
    spec.config.layout = "kubeadm"
    return replace(spec, etcd=0)


def _against_pods(spec: Spec) -> Iterator[str]:
    if not isinstance(spec.network, Bridged) or not network.has_filter_program():
        yield "such pods need a packet filter, and nodes with networks of their own"
    if spec.runtime != "native" or selection.nodes_with(spec, "kubelet") or selection.nodes_with(spec, "proxy"):
        yield "such pods need minik8s's own kubelet, proxy and runtime"
    if spec.config.uses_hollow_nodes:
        yield "the cluster has hollow nodes"


def _against_layout(spec: Spec, home: Home) -> Iterator[str]:
    """Yield what the layout refuses, and what works only on nodes that have the machine's files and loopback."""
    yield from (f"the cluster has {feature}" for feature in layout.unsupported_features(spec))
    yield from (f"{flag} names a file of this machine" for _, flag in layout.file_flags(spec))
    flags = spec.config.flags
    if spec.etcd > 1:
        yield "the store has several members"
    if any(name.startswith("proxy-") for name in flags):
        yield "a node's proxy has flags of its own"
    if spec.has_own_cni:
        yield "the cluster has a network plugin of its own"
    has_registry = any(flag.startswith("--machine-registries=") for flag in flags.get("kubelet", ()))
    if has_registry or spec.config.registry or (Path.home() / ".config/docker/certs.d").exists():
        yield "the nodes pull from registries that this machine has set up"
    if _needs_loopback():
        yield "this machine's DNS server or HTTP proxy is on its loopback"
    mounts_over_machine = any(target.startswith(_MACHINES_DIRECTORIES) for target in _mount_points(flags))
    if isinstance(spec.network, Rootless) and mounts_over_machine:
        yield "without root, extraMounts cannot be placed in a node's /etc or /usr"
    if problem := overlays.obstacle(home.path.parent):
        yield problem


def _needs_loopback() -> bool:
    servers = resolvconf.nameservers(resolvconf.PATH)
    if servers == [resolvconf.STUB]:
        servers = resolvconf.nameservers(resolvconf.BEHIND_STUB)
    has_local_resolver = all(map(resolvconf.is_loopback, servers)) and any(map(resolvconf.is_listening, servers))
    proxies = [os.environ.get(name, "") for name in ("https_proxy", "HTTPS_PROXY", "http_proxy", "HTTP_PROXY")]
    return has_local_resolver or any(map(_LOOPBACK_URL.match, proxies))


def _mount_points(flags: Mapping[str, list[str]]) -> Iterator[str]:
    for flag in (flag for arguments in flags.values() for flag in arguments if flag.startswith("--node-mounts=")):
        yield from (mount.partition("=")[0] for mount in flag.removeprefix("--node-mounts=").split(","))
