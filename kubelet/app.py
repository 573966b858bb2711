"""Connects a kubelet to its machine, runtime and API server, and runs it. Upstream: ``cmd/kubelet/app``."""

import logging
import os
from pathlib import Path

from minik8s.apimachinery.release import BUILD
from minik8s.componentbase import logs, process
from minik8s.images import machinelogins
from minik8s.images.references import Reference
from minik8s.kubeclient import Client, Config, ConfigError
from minik8s.kubelet import containerized, nodeview
from minik8s.kubelet.component import Kubelet
from minik8s.kubelet.containerized import rootdir
from minik8s.kubelet.cri import connect
from minik8s.kubelet.criapi import LogLimits
from minik8s.kubelet.images import loopback_registry
from minik8s.kubelet.images.hostfollower import HostFollower
from minik8s.kubelet.layout import PUBLIC_LOGS, PUBLIC_ROOT, Layout
from minik8s.kubelet.network import cnifiles
from minik8s.kubelet.network.interface import Plugins
from minik8s.kubelet.options import Options, read
from minik8s.util.linux import netns
from minik8s.util.linux.privileges import has_root
from minik8s.util.world import MACHINE, World, enter

log = logging.getLogger(__name__)


def configure(argv: list[str] | None) -> Options:
    """Read the flags, and prepare this process for them."""
    netns.enter_deferred()
    machinelogins.accept()
    options = read(argv)
    logs.setup(options.verbosity)
    os.umask(0o022)  # volume directories must be readable by non-root containers, whatever umask we inherit
    return options


def serve(options: Options) -> int:
    """Run a kubelet until a signal ends it, and return the exit code."""
    try:
        return process.run(run(options))
    except (ConfigError, ValueError) as error:
        logging.getLogger("kubelet").error("%s", error)
        return 1


def _cni_configurations(options: Options) -> str:
    return options.cni_conf_dir or (cnifiles.CONFIGURATIONS if options.disable_default_cni else "")


def _configure_node_view(options: Options, layout: Layout) -> None:
    """Have the kubelet read the node's mounts, and the CNI configuration that a pod has installed on the node."""
    mounts = {mount.inside: mount.outside for mount in options.node_mounts}
    if options.host_paths != "machine":  # drivers write their CDI specs through a hostPath
        mounts = {"/etc/cdi": f"{layout.host_paths}/etc/cdi", "/var/run/cdi": f"{layout.host_paths}/run/cdi"} | mounts
    configurations = _cni_configurations(options)
    is_mounted = any(Path(configurations).is_relative_to(inside) for inside in mounts)
    own = cnifiles.find(layout.cni_files, configurations)
    if own and not is_mounted and cnifiles.shares_machine(layout.root):
        mounts[configurations] = str(own)
        if not options.cni_conf_dir:  # with that flag, the machine's directory counts until this one exists
            layout.make()
            own.mkdir(parents=True, exist_ok=True)
    nodeview.configure(mounts, layout.root)


def _cni_plugins(options: Options, layout: Layout) -> Plugins | None:
    """Return where the node's CNI plugins and their files are, or None if it has the built-in pod network."""
    configurations = _cni_configurations(options)
    if not configurations:
        return None
    programs = [str(nodeview.find(directory)) for directory in options.cni_bin_dir]
    if not cnifiles.shares_machine(layout.root):
        return Plugins(configurations, tuple(programs))
    # What a DaemonSet installs comes first, and the machine provides the reference plugins.
    installed = [directory for directory in options.cni_bin_dir if cnifiles.is_known(directory)]
    mounts = {mount.inside: mount.outside for mount in options.node_mounts if cnifiles.is_known(mount.inside)}
    mounts |= {PUBLIC_ROOT: str(layout.root), PUBLIC_LOGS: str(layout.logs.parent)}
    return Plugins(configurations, (*installed, *map(cnifiles.reachable, programs)), str(layout.cni_files), mounts)


def _contacted_hosts(reference: Reference) -> list[str]:
    from minik8s.kubelet.cri.native.imagestore import hosts  # noqa: PLC0415 - only a pull needs it

    return hosts.contacted(reference)


async def run(options: Options, world: World = MACHINE) -> int:
    """Connect to the runtime and the API server, and run a kubelet until cancelled."""
    enter(world)
    config = Config.load(options.kubeconfig)
    layout = Layout(options.root_dir)
    _configure_node_view(options, layout)
    if containerized.is_enabled():
        try:
            rootdir.share(Path(options.root_dir))
        except OSError as error:
            log.error("cannot share the root directory with the container engine: %s", error)
            return 1
    runtime, images = connect(
        options.runtime_endpoint,
        node_name=options.node_name,
        root_dir=options.root_dir,
        pod_cidr=options.pod_cidr,
        image_dir=options.image_dir,
        pod_infra_container_image=options.pod_infra_container_image,
        log_limits=LogLimits(options.log_max_size, options.log_max_files),
        cni=_cni_plugins(options, layout),
    )
    if options.runtime_endpoint.startswith("native"):
        images = loopback_registry.around(images, options.machine_registries, _contacted_hosts)
    elif not containerized.is_enabled():  # a container does not see the machine's files
        images = HostFollower(images, options.runtime_endpoint)
    async with Client(config, user_agent=f"kubelet/{BUILD}", http2=True) as client:
        is_root = has_root() or containerized.is_enabled()
        await Kubelet(options, client, runtime, images, root=is_root, secrets_in_memory=True).run()
    return 0
