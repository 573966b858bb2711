"""Gives a local program what a pod has: a way to the API, a service account's files, and the cluster's DNS.

The files are in memory, in a mount namespace of the program's own, so the machine never has them:

    /run                a tmpfs with links to the machine's entries, the kubeconfig and the service account's files
    /etc/resolv.conf    the cluster's DNS
    ~/.kube             only that kubeconfig, which also covers the files that $KUBECONFIG named
"""

import contextlib
import os
import re
import sys
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.cluster import ClusterError
from minik8s.cluster.host import mountns
from minik8s.cluster.state.spec import CLUSTER_DOMAIN
from minik8s.kubeclient.config.environment import ORIGINAL_KUBECONFIG, isolated
from minik8s.util.linux import syscalls

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
API_NAMES = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local")
LOOPBACK = "127.0.0.1"
_RESOLV_CONF = Path("/etc/resolv.conf")
_NSSWITCH_CONF = Path("/etc/nsswitch.conf")
_READ_ONLY = syscalls.MS_REMOUNT | syscalls.MS_BIND | syscalls.MS_RDONLY
#: In the program's /run: the machine's /run, and our files.
_MACHINE = ".machine"
_OWN = "mk8s-shell"
_COVERED = "# Only this shell has this file, and cannot change it. To uncover the node's: umount /etc/resolv.conf"


@dataclass(frozen=True)
class InCluster:
    """What a program knows of its cluster. It is made of JSON's types, so that another process can install it."""

    #: The API server's URL.
    server: str
    #: The address at which the API server reaches the program.
    address: str = LOOPBACK
    #: The cluster's DNS server, if the program's network has one, and the cluster's address ranges.
    nameserver: str = ""
    networks: list[str] = field(default_factory=list)
    namespace: str = "default"
    #: The text of the program's kubeconfig, and the files of its service account by name, if it has one.
    kubeconfig: str = ""
    account: dict[str, str] = field(default_factory=dict)
    #: The Secret in ``namespace`` to which the account's token is bound.
    secret: str = ""
    #: For a program that can have no files of its own: a kubeconfig on the machine, and a directory for its ``$HOME``.
    machine_kubeconfig: str = ""
    spare_home: str = ""

    def environment(self, kubeconfig: str | Path, inherited: Mapping[str, str]) -> dict[str, str]:
        """Return the program's environment: ``inherited``, but naming only this cluster, which no HTTP proxy serves."""
        server = urlsplit(self.server)
        direct = [inherited.get("NO_PROXY") or inherited.get("no_proxy"), LOOPBACK, "localhost", server.hostname]
        direct += [*API_NAMES, ".svc", f".{CLUSTER_DOMAIN}", *self.networks]
        no_proxy = "*" if direct[0] == "*" else ",".join(dict.fromkeys(filter(None, direct)))
        variables = {"KUBECONFIG": str(kubeconfig), "MK8S_NODE_IP": self.address}
        variables |= {"NO_PROXY": no_proxy, "no_proxy": no_proxy}
        if self.account:
            variables |= {"KUBERNETES_SERVICE_HOST": str(server.hostname), "KUBERNETES_SERVICE_PORT": str(server.port)}
        return isolated(variables, inherited)


def install(config: InCluster, inherited: Mapping[str, str], homes: list[str]) -> dict[str, str]:
    """Give this process the program's files, and return the program's environment. Raises ClusterError.

    ``homes`` are the directories whose ``.kube`` is to be hidden. The process must have one thread.
    """
    folders = [folder for home in homes if os.path.isdir(folder := os.path.realpath(f"{home}/.kube"))]
    if not mountns.can_isolate():
        problem = "this machine does not let you create a mount namespace (mk8s doctor suggests a fix)"
        if config.account:
            raise ClusterError(f"the program cannot get a service account's files: {problem}")
        environment = config.environment(config.machine_kubeconfig, inherited)
        named = [*(f"{folder}/config" for folder in folders), *inherited.get("KUBECONFIG", "").split(os.pathsep)]
        if not (exposed := [path for path in named if os.path.isfile(path) and path != config.machine_kubeconfig]):
            return environment
        if not config.spare_home:
            raise ClusterError(
                f"the program could reach the clusters in {exposed[0]}, which cannot be hidden: {problem}. The node "
                f"has this machine's network, so you can run it yourself, with KUBECONFIG={config.machine_kubeconfig}"
            )
        for entry in {*Path.home().glob("*")} - {Path.home() / ".kube"}:
            Path(config.spare_home, entry.name).symlink_to(entry)
        return environment | {"HOME": config.spare_home}
    try:
        mountns.isolate()
        own = _make_run_private(config.account)
        kubeconfig = own / "kubeconfig"
        _write(kubeconfig, config.kubeconfig)
        # A shell's startup file may name them again.
        for name in ("KUBECONFIG", ORIGINAL_KUBECONFIG):
            for path in filter(os.path.isfile, inherited.get(name, "").split(os.pathsep)):
                _cover(Path(path).resolve(), kubeconfig)
        for folder in dict.fromkeys(folders):
            _hide(Path(folder), kubeconfig)
        if config.nameserver:
            _use_dns(config, own)
    except OSError as error:
        raise ClusterError(f"cannot give the program the cluster's configuration: {error}") from None
    return config.environment(kubeconfig, inherited) | {"KUBECACHEDIR": str(own / "cache")}


def install_on_node(config: InCluster, inherited: Mapping[str, str]) -> dict[str, str]:
    """Among a node's own files, give this process the cluster's DNS, and a kubeconfig if the node has none. Return the
    program's environment. Only the mounts in /etc stay ours: the others still reach the node. Raises OSError.
    """
    own = _RESOLV_CONF.with_name(f".{_OWN}")
    own.mkdir(exist_ok=True)
    syscalls.unshare(syscalls.CLONE_NEWNS)
    syscalls.make_rslave(str(own.parent))
    _mount_tmpfs(own)
    if config.nameserver:
        _use_dns(config, own, resolver_only=True)
    _write(own / "kubeconfig", config.kubeconfig)
    nodes_own = Path("/root/.kube/config")
    return config.environment(nodes_own if nodes_own.exists() else own / "kubeconfig", inherited)


def _make_run_private(account: Mapping[str, str]) -> Path:
    """Replace /run with links to its entries, and add the account's files. Return a directory in it for other files."""
    run = Path("/var/run").resolve()
    machine = syscalls.open_tree(str(run))
    _mount_tmpfs(run)
    (run / _MACHINE).mkdir()
    syscalls.move_mount(machine, str(run / _MACHINE))
    os.close(machine)
    # nscd would resolve names in the machine's network. kubernetes.io has the token of the pod in which a CI job runs.
    for folder, omitted in (("", {_MACHINE, _OWN, "secrets", "nscd"}), ("secrets", {"kubernetes.io"})):
        (run / folder).mkdir(exist_ok=True)
        with contextlib.suppress(FileNotFoundError, PermissionError):
            for name in {*os.listdir(run / _MACHINE / folder)} - omitted:
                (run / folder / name).symlink_to(run / _MACHINE / folder / name)
    for name, text in account.items():
        _write(SERVICE_ACCOUNT / name, text)
    return run / _OWN


def _hide(folder: Path, kubeconfig: Path) -> None:
    """Leave only our kubeconfig and kubectl's preferences in a ``.kube``. It is read-only, as writes would be lost."""
    preferences = (folder / "kuberc").read_bytes() if os.access(folder / "kuberc", os.R_OK) else b""
    _mount_tmpfs(folder)
    (folder / "config").symlink_to(kubeconfig)
    if preferences:
        (folder / "kuberc").write_bytes(preferences)
    syscalls.mount("", str(folder), flags=_READ_ONLY)


def _use_dns(config: InCluster, own: Path, *, resolver_only: bool = False) -> None:
    if not os.path.lexists(_RESOLV_CONF):
        print(f"Warning: Services' names do not resolve until the machine has an {_RESOLV_CONF}", file=sys.stderr)
        return
    known = _RESOLV_CONF.read_text(errors="replace") if _RESOLV_CONF.exists() else ""
    domains = (f"{config.namespace}.svc.{CLUSTER_DOMAIN}", f"svc.{CLUSTER_DOMAIN}", CLUSTER_DOMAIN)
    searches = " ".join([*domains, *re.findall(r"(?m)^search\s+(.+)", known)[-1:]])
    texts = {_RESOLV_CONF: f"{_COVERED}\nnameserver {config.nameserver}\nsearch {searches}\noptions ndots:5\n"}
    if _NSSWITCH_CONF.exists() and not resolver_only:  # systemd-resolved and mDNS would answer first
        texts[_NSSWITCH_CONF] = re.sub(r"(?m)^hosts:.*", "hosts: files dns", _NSSWITCH_CONF.read_text(errors="replace"))
    for path, text in texts.items():
        _write(own / path.name, text, 0o644)
        _cover(path, own / path.name)
        syscalls.mount("", str(path), flags=_READ_ONLY)  # an edit would be lost


def _cover(path: Path, source: Path) -> None:
    """Show ``source`` at ``path``. A symlink is itself covered, since the mount ends if its target is replaced."""
    tree = syscalls.open_tree(str(source))
    syscalls.move_mount(tree, str(path), follow_symlinks=False)
    os.close(tree)


def _mount_tmpfs(path: Path) -> None:
    syscalls.mount("tmpfs", str(path), "tmpfs", options=f"mode=755,uid={os.geteuid()},gid={os.getegid()}")


def _write(path: Path, text: str, mode: int = 0o600) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)
