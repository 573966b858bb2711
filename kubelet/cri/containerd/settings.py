"""The configuration and directory layout of a cluster's private containerd."""

import json
import os
import shlex
import sys
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from minik8s.kubelet.cri.containerd import plugin, rootlessrunc, runchook
from minik8s.kubelet.cri.remote.images import PAUSE
from minik8s.kubelet.network import cnifiles
from minik8s.util.host import statefile

_MAX_SOCKET = 107 - len(".ttrpc")  # containerd has a second one beside it

_DISABLED_PLUGINS = [
    "io.containerd.internal.v1.opt",
    "io.containerd.snapshotter.v1.btrfs",
    "io.containerd.snapshotter.v1.zfs",
]
_PLUGIN = {"type": "minik8s", "capabilities": {"portMappings": True, "io.kubernetes.cri.pod-annotations": True}}


@dataclass(frozen=True)
class ContainerdPaths:
    """The files and directories of a private containerd, all below ``home``."""

    home: Path

    @property
    def socket(self) -> Path:
        return self.home / "cri.sock"

    @property
    def config(self) -> Path:
        return self.home / "config.toml"

    @property
    def state(self) -> Path:
        """containerd's state directory, whose contents do not survive a reboot."""
        return self.home / "state"

    @property
    def plugins(self) -> Path:
        return self.home / "cni" / "bin"

    @property
    def runc(self) -> Path:
        """The path of the runc wrapper script (:mod:`.rootlessrunc`)."""
        return self.home / "runc"

    @property
    def networks(self) -> Path:
        return self.home / "cni" / "net.d"

    @property
    def cni_files(self) -> Path:
        """The node's files (:mod:`kubelet.network.cnifiles`), if a plugin of the user's provides its pod network."""
        return self.home / "cni-files"

    @property
    def agent(self) -> Path:
        """The socket of the agent beside upstream's kubelet (:mod:`kubelet.upstream.agent`)."""
        return self.home / "network.sock"

    @property
    def registries(self) -> Path:
        """The directory in which that agent configures the registry ``mk8s.local``."""
        return self.home / "certs.d"

    def blob(self, digest: str) -> Path:
        return self.home / "root" / "io.containerd.content.v1.content" / "blobs" / digest.replace(":", "/")


def text(
    places: ContainerdPaths,
    metrics: str,
    *,
    rootless: bool = False,
    agent: bool = False,
    hosts: str = "",
    own_cni: bool = False,
) -> str:
    """Return the text of containerd's ``config.toml``. ``metrics`` is the address on which containerd serves metrics.

    It uses config version 2, the only one that every containerd from 1.6 to 2.x reads. Each release ignores the
    sections for plugins that it lacks.
    """
    toml = partial(json.dumps, ensure_ascii=False)  # a JSON string is a TOML string, but for surrogate pairs
    # A rootless cluster relays loopback ports to the machine, except for those that it has reserved, such as this one.
    stream_host = "127.0.0.2" if rootless else "127.0.0.1"
    stream_port = (metrics.rpartition(":")[2] or "0") if rootless else "0"
    registries = [each for each in (hosts or "/etc/containerd/certs.d", "/etc/docker/certs.d") if not _is_closed(each)]
    if agent:
        registries.insert(0, str(places.registries))
    return f"""\
version = 2
root = {toml(str(places.home / "root"))}
state = {toml(str(places.state))}
disabled_plugins = {toml(_DISABLED_PLUGINS)}

[grpc]
address = {toml(str(places.socket))}

# A new containerd kills the pod of a shim that misses one of these. By default they are 5 s and 2 s.
[timeouts]
"io.containerd.timeout.shim.load" = "2m"
"io.containerd.timeout.task.state" = "2m"

[metrics]
address = {toml(metrics)}

[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = {toml(PAUSE)}
stream_server_address = {toml(stream_host)}
stream_server_port = {toml(stream_port)}
disable_apparmor = {toml(rootless)}
netns_mounts_under_state_dir = true
restrict_oom_score_adj = true
disable_hugetlb_controller = {toml(rootless)}
enable_unprivileged_ports = true
enable_unprivileged_icmp = true

# Left unset, 2.x reports the systemd driver on a systemd machine although runc uses cgroupfs.
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options = {{ SystemdCgroup = false, BinaryName = {toml(str(places.runc) if rootless or agent else "")} }}

[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = {toml(cnifiles.PROGRAMS if own_cni else str(places.plugins))}
conf_dir = {toml(cnifiles.CONFIGURATIONS if own_cni else str(places.networks))}

[plugins."io.containerd.grpc.v1.cri".registry]
config_path = {toml(":".join(registries))}

# From 2.1 on, pulls go through the transfer service, which takes the list in config_path for one folder.
[plugins."io.containerd.cri.v1.images"]
use_local_image_pull = true

# On by default from 2.0 on, where it would replace the NRI socket of the machine's own containerd.
[plugins."io.containerd.nri.v1.nri"]
disable = true
"""


def write(
    places: ContainerdPaths,
    metrics: str,
    *,
    rootless: bool = False,
    agent: bool = False,
    hosts: str = "",
    own_cni: bool = False,
) -> None:
    """Write containerd's configuration and plugins. ``agent``: it serves one node, whose kubelet is upstream's.

    With ``own_cni`` it calls the plugins that the user installs on that node, and not ours.
    The scripts name this installation's files, so every start and upgrade writes them anew.
    """
    if len(os.fsencode(places.socket)) > _MAX_SOCKET:
        raise ValueError(f"{places.socket}: the path of containerd's socket may have {_MAX_SOCKET} bytes")
    places.home.mkdir(mode=0o700, parents=True, exist_ok=True)
    config = text(places, metrics, rootless=rootless, agent=agent, hosts=hosts, own_cni=own_cni)
    places.config.write_text(config, encoding="utf-8")
    if rootless or agent:
        program = [runchook.__file__, str(places.agent)] if agent else [rootlessrunc.__file__]
        hook = shlex.join([sys.executable, "-I", "-S", *program])
        _write_script(
            places.runc,
            f'case " $* " in *" create --bundle "*) {hook} "$@" </dev/null || exit;; esac\nexec runc "$@"',
        )
    for folder in (places.plugins, places.networks):
        folder.mkdir(parents=True, exist_ok=True)
    plugin_config = _PLUGIN | {"agent": str(places.agent)} if agent else _PLUGIN
    network = {"cniVersion": "0.4.0", "name": "minik8s", "plugins": [plugin_config]}
    places.networks.joinpath("10-minik8s.conflist").write_text(json.dumps(network))
    plugin_command = shlex.join([sys.executable, "-I", "-S", plugin.__file__])
    _write_script(places.plugins / "minik8s", f"exec {plugin_command}")
    # containerd calls a separate loopback plugin. It is a no-op, because the pod network brings ``lo`` up.
    _write_script(places.plugins / "loopback", """echo '{"cniVersion": "0.3.1"}'""")


def _write_script(path: Path, line: str) -> None:
    """Replace a script atomically, since the shims of running containers keep calling it."""
    statefile.write(path, os.fsencode(f"#!/bin/sh\n{line}\n"), mode=0o755, durable=False)


def _is_closed(directory: str) -> bool:
    """Return whether this user may not look into a directory. containerd would then fail every pull."""
    try:
        os.stat(f"{directory}/.")
    except OSError as error:
        return isinstance(error, PermissionError)
    return False
