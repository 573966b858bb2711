"""Preflight checks of the host, as one table that ``mk8s up`` and ``mk8s doctor`` both read.

Each check reports a condition, the features that it disables, and the command that fixes it. Upstream: kubeadm's
preflight checks. They run at every ``up``, so on a host that passes they only read a few files and start no process.
"""

import os
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost, remedies
from minik8s.cluster.host.networking import firewall, network
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import optional
from minik8s.componentbase.linux import cgroups
from minik8s.componentbase.linux.privileges import has_root, other_users, outer_user
from minik8s.componentbase.net import resolvconf

_USER_NAMESPACES = "user namespaces"
_RESTART = "then mk8s down and up"
_LIMITS = {"cpu": "CPU requests and limits", "memory": "memory limits (no OOM kills)", "pids": "process limits"}


class NoUserNamespaces(ClusterError):
    """The cluster's nodes cannot start, because this user may not create user namespaces."""


class Finding(NamedTuple):
    """A failed host check.

    - ``condition`` says what is wrong.
    - ``lost`` says which features do not work as a result.
    - ``fix`` is the command or action that fixes it.
    - ``fatal`` makes ``up`` refuse to start.
    """

    condition: str
    lost: str = ""
    fix: str = ""
    fatal: bool = False

    def lines(self) -> list[str]:
        first = f"{self.condition}: {self.lost}" if self.lost else self.condition
        return [first, *(f"  fix: {self.fix}".splitlines() if self.fix else [])]


class Host(NamedTuple):
    """The input of the host checks.

    - ``spec`` is the cluster to start.
    - ``why_not`` is the reason why its nodes cannot have network namespaces, or empty if they can.
    - ``accept_less`` makes missing isolation a warning instead of an error. It is set if the user chose the runtime
      or the cluster already exists.
    """

    spec: Spec
    why_not: str = ""
    accept_less: bool = False

    @property
    def has_nodes(self) -> bool:
        return bool(self.spec.node_names)

    @property
    def native(self) -> bool:
        return self.has_nodes and self.spec.runtime == "native"


def _user_namespaces(host: Host) -> Finding | None:
    if host.spec.rootless or not (error := unshare_error()):
        return None
    lost = "no image from a registry runs, no volume can be mounted, and containers are plain processes"
    cause, fix = remedies.user_namespaces()
    if not remedies.apparmor_restricts():
        return Finding(f"user namespaces are not allowed ({cause or error})", lost, fix)
    fixes = [
        fix,
        "or, for this Python only: mk8s doctor --apparmor-profile | sudo tee /etc/apparmor.d/minik8s"
        " && sudo apparmor_parser -r /etc/apparmor.d/minik8s",
        'or run as root: sudo env "PATH=$PATH" COMMAND',
    ]
    if os.access("/var/run/docker.sock", os.W_OK):
        fixes.append("or use Docker: --runtime docker")
    if not host.accept_less:
        fixes.append("or go without: --nodes 0 (API only), --runtime native (plain processes)")
    return Finding(cause, lost, "\n       ".join(fixes), fatal=not host.accept_less)


def unshare_error() -> str:
    """Try to create the namespaces that the native runtime needs for a pod. Return the error, or an empty string."""
    flags = ["--user", "--map-root-user", "--mount", "--ipc", "--uts", "--pid", "--fork", "--mount-proc"]
    try:
        network.run(["unshare", *flags, "true"])
    except ClusterError as error:
        return str(error).rpartition("unshare: ")[2]
    return ""


def _node_network(host: Host) -> Finding | None:
    if host.spec.bridged:
        return None
    lost = host.spec.limitations + ("; two pods cannot listen on one port" if host.native else "")
    if not host.why_not:
        return Finding("this cluster was created without node networks", lost, "mk8s down --purge && mk8s up")
    condition, _, _ = host.why_not.partition("; fix: ")
    return Finding(condition, lost, f"{_node_network_fix(host)}, after mk8s down --purge if the cluster exists")


def _node_network_fix(host: Host) -> str:
    if has_root():
        return remedies.install("iptables")
    if os.geteuid() == 0:
        return "start this container with --privileged"
    if host.spec.runtime != "native":
        return f"sudo mk8s up --runtime {host.spec.runtime}"
    cause, fix = remedies.user_namespaces()
    return fix if cause else "sudo mk8s up"


def _root(host: Host) -> Finding | None:
    return Finding("not root", host.spec.rootless_limitations, "sudo mk8s up") if host.spec.rootless else None


def _iptables(host: Host) -> Finding | None:
    lost = host.spec.iptables_limitations
    if not lost:
        return None
    if network.has_iptables():
        return Finding("this cluster started without iptables", lost, "mk8s down && mk8s up")
    if program := shutil.which("iptables-restore", path="/usr/sbin:/sbin"):
        return Finding("iptables is not on PATH", lost, f'export PATH="$PATH:{Path(program).parent}", {_RESTART}')
    return Finding("iptables is missing", lost, f"{remedies.install('iptables')}, {_RESTART}")


def _subordinate_ids(host: Host) -> Finding | None:
    from minik8s.cluster.host.networking import rootless

    if other_users():  # in the cluster's namespace, which has them
        return None
    lost = "containers have one user only, so images that chown or switch users (nginx, postgres, redis) fail"
    missing = {}
    if shutil.which("newuidmap") is None:
        missing["newuidmap is missing"] = remedies.install("uidmap")
    if rootless.subordinate_ids(outer_user()) is None:
        missing["/etc/subuid and /etc/subgid give you no 65536 ids"] = remedies.add_subordinate_ids()
    if missing:
        return Finding(", and ".join(missing), lost, f"{' && '.join(missing.values())}, {_RESTART}")
    if rootless.is_inside():
        return Finding(
            "this cluster started without subordinate ids, or newuidmap failed", lost, "mk8s down && mk8s up"
        )
    return None


def _lost_limits(missing: list[str]) -> str:
    return f"{', '.join(_LIMITS[name] for name in missing)} are not enforced"


def _controllers(host: Host) -> Finding | None:
    if not (missing := cgroups.missing_controllers(root=True)):
        return None
    if why_not := cgroups.writable(cgroups.mounted()).why_not:
        return Finding(why_not, _lost_limits(missing), "sudo mount -t cgroup2 none /sys/fs/cgroup")
    return Finding(
        f"no cgroup controller for {', '.join(missing)}", _lost_limits(missing), remedies.controllers(missing)
    )


def _delegation(host: Host) -> Finding | None:
    if not (missing := cgroups.missing_controllers(root=False)):
        return None
    lost = _lost_limits(missing)
    hierarchies = cgroups.mounted()
    if hierarchies.version != 2:
        return Finding("without root, limits need cgroup v2", lost, "sudo mk8s up")
    if not Path("/run/systemd/system").is_dir():
        return Finding("without root, limits need systemd", lost, "sudo mk8s up")
    if absent := hierarchies.missing():
        return Finding(f"no cgroup controller for {', '.join(absent)}", lost, remedies.controllers(absent))
    if not Path(f"/run/user/{outer_user()}/systemd").is_dir():
        return Finding("you have no systemd user manager", lost, f'sudo loginctl enable-linger "$USER", {_RESTART}')
    return Finding(f"systemd does not delegate {', '.join(missing)} to you", lost, remedies.DELEGATE)


def _firewall(host: Host) -> Finding | None:
    """Check that the firewall allows loopback connections. ``up`` opens it for the cluster's bridge itself."""
    lost = "no component can reach another"
    try:
        if firewall.connects("127.0.0.1"):
            return None
    except OSError as error:
        return Finding(f"cannot listen on 127.0.0.1 ({error.strerror})", lost, "sudo ip link set lo up", fatal=True)
    return Finding("the firewall blocks connections to 127.0.0.1", lost, firewall.loopback_remedy(), fatal=True)


def _resolver(host: Host) -> Finding | None:
    lost = "registries and other names outside the cluster do not resolve"
    servers = resolvconf.nameservers(resolvconf.PATH)
    local = [server for server in servers if resolvconf.is_loopback(server)]
    if local == servers and not any(map(resolvconf.is_listening, local)):
        fix = "name a working nameserver in /etc/resolv.conf"
        if resolvconf.STUB in servers:
            fix = "sudo systemctl restart systemd-resolved"
        return Finding(f"no DNS server listens on {', '.join(servers)}", lost, fix)
    if host.spec.bridged and not local and all(":" in server for server in servers):
        lost = "nodes cannot resolve the names of registries"
        return Finding("/etc/resolv.conf names IPv6 servers only", lost, "add an IPv4 nameserver to /etc/resolv.conf")
    return None


def _package(module: str) -> Finding | None:
    if not optional.missing(module):
        return None
    package = optional.PACKAGES[module]
    fix = f"{remedies.pip_install(package.distribution)} ({package.remedy})"
    return Finding(f"{package.distribution} is not installed", f"{package.needed_for} does not work", fix)


def _engine(host: Host) -> Finding | None:
    return _docker(host) if host.spec.runtime == "docker" else _containerd(host)


def _docker(host: Host) -> Finding | None:
    try:
        dockerhost.check(host.spec.endpoint)
    except ClusterError as error:  # it names the remedy
        return Finding(str(error), fatal=True)
    return None


def _containerd(host: Host) -> Finding | None:
    spec = host.spec
    if not has_root():
        if spec.endpoint or not spec.rootless:
            cause = (
                "a containerd of the machine needs root"
                if spec.endpoint
                else "containerd needs root or a user namespace"
            )
            return Finding(cause, "no pod starts", "run the same command with sudo", fatal=True)
        if finding := _subordinate_ids(host):
            return finding._replace(lost="no pod starts on containerd", fatal=True)
    programs = ("ctr",) if spec.endpoint else ("containerd", "ctr", "runc")
    if missing := [name for name in programs if shutil.which(name) is None]:
        lost = "images cannot be loaded" if spec.endpoint else "no pod starts"
        return Finding(f"{', '.join(missing)} not found", lost, remedies.install("containerd"), fatal=not spec.endpoint)
    return None


class Check(NamedTuple):
    name: str
    applies: Callable[[Host], bool]
    run: Callable[[Host], Finding | None]


CHECKS = (
    Check(_USER_NAMESPACES, lambda host: host.native and not has_root(), _user_namespaces),
    Check("node network", lambda host: host.has_nodes, _node_network),
    Check("root", lambda host: host.has_nodes and (host.spec.rootless or has_root()), _root),
    Check("iptables", lambda host: host.has_nodes and host.spec.bridged, _iptables),
    Check("subordinate ids", lambda host: host.native and host.spec.rootless, _subordinate_ids),
    Check("cgroup controllers", lambda host: host.has_nodes and has_root(), _controllers),
    Check(
        "systemd delegation",
        lambda host: host.has_nodes and host.spec.runtime != "docker" and not has_root(),
        _delegation,
    ),
    Check("firewall", lambda host: True, _firewall),
    Check("resolver", lambda host: host.has_nodes, _resolver),
    Check("CEL", lambda host: True, lambda host: _package("cel_expr_python")),
    Check("regular expressions", lambda host: True, lambda host: _package("re2")),
    Check("container engine", lambda host: host.has_nodes and host.spec.runtime != "native", _engine),
)


def run(host: Host) -> Iterator[tuple[str, Finding | None]]:
    """Yield the name and result of each check that applies."""
    return ((check.name, check.run(host)) for check in CHECKS if check.applies(host))


def findings(host: Host) -> list[Finding]:
    return [finding for _, finding in run(host) if finding]


def preflight(spec: Spec, why_not: str, progress: Progress, *, accept_less: bool) -> None:
    """Run the host checks and print each limitation found. Raises ClusterError if any is fatal.

    :class:`Host` explains ``why_not`` and ``accept_less``.
    """
    failures = {name: finding for name, finding in run(Host(spec, why_not, accept_less)) if finding}
    if fatal := {name: "\n".join(finding.lines()) for name, finding in failures.items() if finding.fatal}:
        error = NoUserNamespaces if list(fatal) == [_USER_NAMESPACES] else ClusterError
        raise error("\n".join(fatal.values()))
    for finding in failures.values():
        for line in finding.lines():
            progress.note(line)
