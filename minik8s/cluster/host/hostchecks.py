"""Preflight checks of the host, as one table that ``mk8s up`` and ``mk8s doctor`` both read.

A check performs the operation that the cluster needs, in a throw-away place. It reports what it saw, the features that
are lost, and a fix only if what it saw implies one. Upstream: kubeadm's preflight checks.

``up`` waits only for the checks that can refuse a start. It runs the others while the supervisor loads.
"""

import contextlib
import errno
import os
import pwd
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.host import (
    cgroupchecks,
    criruntime,
    devices,
    dockerhost,
    imagestorage,
    limits,
    remedies,
    scope,
    subids,
    trials,
)
from minik8s.cluster.host.findings import RESTART, UNKNOWN, Finding, Host, has_flag
from minik8s.cluster.host.firewall import openings
from minik8s.cluster.host.networking import network, rootless
from minik8s.cluster.host.remedies import Command
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import disk
from minik8s.cluster.state import home as homes
from minik8s.cluster.state.variants import Bridged, Rootless
from minik8s.net import httpproxy, resolvconf
from minik8s.util import optional
from minik8s.util.formats.sizes import megabytes
from minik8s.util.host import diskspace, system
from minik8s.util.linux import inotify, mounts, nfttrial, xtables
from minik8s.util.linux.privileges import has_root, other_users, outer_user

_USER_NAMESPACES = "user namespaces"
LINGERING = "lingering"
_SBIN = "/usr/sbin:/sbin"
_MIN_INODES = 1000
#: Processes and threads: those without which no cluster starts, and those of one with a few pods.
_MIN_TASKS = 15
_USUAL_TASKS = 200
#: Set to ``no`` to keep ``doctor`` from contacting the machine's nameservers and proxy.
_NETWORK_VARIABLE = "MK8S_DOCTOR_NETWORK"
#: By CRI runtime, the program that loads images into it, and that program's package.
_IMAGE_LOADERS = {"containerd": ("ctr", "containerd"), "cri-o": ("skopeo", "skopeo")}


class NoUserNamespaces(ClusterError):
    """The cluster's nodes cannot start, because this user may not create user namespaces."""


def _user_namespaces(host: Host) -> Finding | None:
    if isinstance(host.spec.network, Rootless) or not (error := unshare_error()):
        return None
    lost = "no image from a registry runs, no volume can be mounted, and pods are processes on this machine's network"
    brief = "without user namespaces, containers are plain processes, and have no registry images or volumes"
    # A container's files and network are already apart from the user's.
    is_refused = not (host.accept_less or system.is_in_container())
    cause, fix = remedies.user_namespaces()
    commands = _switch_commands()
    fixes = [fix]
    if remedies.apparmor_restricts():
        fixes.append("or, for this Python only: mk8s doctor --fix (mk8s doctor --apparmor-profile prints its profile)")
        fixes.append('or run as root: sudo env "PATH=$PATH" COMMAND')
        commands += remedies.apparmor_installation()
    else:
        cause = f"user namespaces are not allowed ({cause or error})"
    if os.access("/var/run/docker.sock", os.W_OK):
        fixes.append("or use Docker: --provider compose")
    if is_refused:
        fixes.append("or go without: mk8s up --nodes 0 (API only), mk8s up --runtime native (plain processes)")
    return Finding(cause, lost, "\n       ".join(fixes), is_refused, commands, brief=brief)


def _switch_commands() -> tuple[Command, ...]:
    return tuple(command for commands in remedies.user_namespace_switches().values() for command in commands)


def unshare_error() -> str:
    """Try to create the namespaces that the native runtime needs for a pod. Return the error, or an empty string."""
    flags = ["--user", "--map-root-user", "--mount", "--ipc", "--uts", "--pid", "--fork", "--mount-proc"]
    try:
        network.run(["unshare", *flags, "true"])
    except ClusterError as error:
        return str(error).rpartition("unshare: ")[2]
    return ""


def _unusable_network() -> Finding | None:
    try:
        trials.create_network()
    except OSError as error:
        read_only = [path for path in ("/proc", "/proc/sys", "/proc/sys/net") if has_flag(path, os.ST_RDONLY)]
        remount = [Command(("mount", "-o", "remount,bind,rw", path)) for path in read_only[:1]]
        fix = remedies.shown(remount) if remount and error.errno == errno.EROFS else UNKNOWN
        return Finding(f"a node's network cannot be set up ({error})", "no node starts", fix, fatal=True)
    return None


def _node_network(host: Host) -> Finding | None:
    if isinstance(host.spec.network, Bridged):
        return _unusable_network() if host.is_thorough and has_root() else None
    lost = host.spec.limitations + ("; two pods cannot listen on one port" if host.native else "")
    if not host.why_not:
        return Finding("this cluster was created without node networks", lost, _recreation(host.spec.name))
    condition, _, _ = host.why_not.partition("; fix: ")
    finding = Finding(
        condition, lost, then=f"if the cluster exists: {_recreation(host.spec.name if host.home else 'NAME')}"
    )
    if has_root():  # neither nf_tables nor iptables works
        iptables = _unusable_iptables()
        return finding._replace(fix=iptables.fix, commands=iptables.commands)
    if host.spec.runtime == "docker" and os.geteuid():
        return finding._replace(fix=f"{remedies.up_as_root()} --runtime docker")
    if os.geteuid() == 0:
        return finding._replace(fix="start this container with --privileged")
    return finding._replace(fix=remedies.user_namespaces()[1], commands=_switch_commands())


def _recreation(name: str) -> str:
    return f"mk8s down --name {name} --purge && mk8s up --name {name}  # this deletes its data"


def _packet_filter(host: Host) -> Finding | None:
    lost = host.spec.iptables_limitations
    if not lost:
        return None
    brief = "no packet filter works, so NetworkPolicies are refused"
    if network.has_filter_program():
        condition = "this cluster started without a packet filter"
        upgrade = f"mk8s upgrade --name {host.spec.name}"
        fix = network.restart_command(host.spec) if network.has_iptables() else upgrade
        return Finding(condition, lost, fix, brief=f"{condition}, so NetworkPolicies are refused")
    finding = _unusable_iptables()
    return finding._replace(condition=f"{nfttrial.error()}, and {finding.condition}", lost=lost, brief=brief)


def _unusable_iptables() -> Finding:
    if remedies.kernel_was_replaced():
        return Finding(xtables.error(), fix="reboot, because an update has removed the running kernel's modules")
    if not xtables.installed():
        if program := shutil.which("iptables-restore", path=_SBIN):
            return Finding("iptables is not on PATH", fix=_adding_to_path(program), then=RESTART)
        commands = remedies.installation("iptables")
        return Finding("iptables is missing", fix=remedies.install("iptables"), commands=commands, then=RESTART)
    if commands := remedies.xtables_modules():
        return Finding(xtables.error(), commands=commands, then=RESTART)
    return Finding(xtables.error(), fix=UNKNOWN)


def _adding_to_path(program: str) -> str:
    return f'export PATH="$PATH:{Path(program).parent}"'


def _subordinate_ids(host: Host) -> Finding | None:
    if other_users():  # in the cluster's namespace, which has them
        return None
    lost = "a container has one user only, so images that chown or switch users (nginx, postgres, redis) fail"
    finding = Finding("", lost, brief="images that switch user, such as nginx, postgres and redis, will fail")
    missing = {}
    separator = " && "
    commands: tuple[Command, ...] = ()
    if helper := next((name for name in ("newuidmap", "newgidmap") if not shutil.which(name)), None):
        missing[f"{helper} is missing"] = remedies.install("uidmap")
        commands += remedies.installation("uidmap")
    try:
        ranges = subids.find(outer_user())
    except subids.Unavailable as unavailable:
        missing[str(unavailable)] = unavailable.fix
        commands += unavailable.commands
        separator = separator if unavailable.commands else "\n       and "
    if missing:
        fix = separator.join(missing.values())
        return finding._replace(condition=", and ".join(missing), fix=fix, commands=commands, then=RESTART)
    if rootless.is_inside():  # no ids can be mapped from here
        fix = f"mk8s doctor tries to map them; once it can: {network.restart_command(host.spec)}"
        return finding._replace(condition="this cluster started without subordinate ids", fix=fix)
    if error := trials.map_ids(*ranges):
        return finding._replace(condition=f"your subordinate ids cannot be mapped ({error})", fix=_mapping_fix())
    return None


def _mapping_fix() -> str:
    if os.getgid() != pwd.getpwuid(os.getuid()).pw_gid:
        return "leave the shell of newgrp or sg, or log in again: newuidmap works only with your login group"
    return UNKNOWN


def _needs_lingering(host: Host) -> bool:
    is_temporary = host.home is not None and host.home.temporary
    return system.LINUX and not is_temporary and outer_user() != 0 and scope.is_used()


def _lingering(host: Host) -> Finding | None:
    missing = {}
    if not any(Path(prefix, "lib/systemd/user/dbus.socket").exists() for prefix in ("/", "/usr")):
        missing["your systemd has no D-Bus"] = remedies.installation("dbus-user-session")
    if not scope.lingers():
        missing["your systemd does not linger"] = remedies.lingering()
    if not (commands := tuple(command for commands in missing.values() for command in commands)):
        return None
    lost = "the cluster may stop when you log out"
    return Finding(", and ".join(missing), lost, commands=commands, brief=lost)


def _server_profiles(host: Host) -> list[str]:
    """Return the servers, common in images, for which this machine's AppArmor has a profile."""
    if not os.path.isdir(remedies.POLICY_NAMESPACE.parent):
        return []
    servers = ["mysqld", "mariadbd", "mosquitto"]
    if host.is_thorough:  # every Ubuntu has this profile and few pods need the program, so `up` does not warn of it
        servers.append("rsyslogd")
    return [server for server in servers if any(remedies.PROFILES.glob(f"*{server}"))]


def _policy_namespace(host: Host) -> Finding | None:
    if os.path.isdir(remedies.POLICY_NAMESPACE):
        return None
    servers = " and ".join(_server_profiles(host))
    lost = f"{servers} in a pod may be denied its files"
    condition = f"this machine has an AppArmor profile for {servers}"
    return Finding(condition, lost, commands=remedies.policy_namespace(), brief=lost)


def _inotify(host: Host) -> Finding | None:
    try:
        trials.take_inotify()
    except OSError as error:
        limit = inotify.LIMITS.get(error.errno or 0)
        condition = f"you have reached {limit}" if limit else f"inotify does not work ({error.strerror})"
        lost = "the kubelet polls files instead, and other programs that watch files may fail"
        commands = remedies.doubling(limit) if limit else ()
        brief = f"the kubelet polls files, because {condition}"
        return Finding(condition, lost, "" if commands else UNKNOWN, commands=commands, brief=brief)
    return None


def _processes(host: Host) -> Finding | None:
    if not (host.is_thorough or limits.has_low_ulimit()):
        return None
    finding = process_shortage()
    return finding._replace(fatal=False) if finding and host.accept_less else finding


def process_shortage() -> Finding | None:
    """Try whether a cluster's processes and threads could start. If not, name the limit."""
    if (room := trials.start_threads(_USUAL_TASKS)) == _USUAL_TASKS:
        return None
    condition = f"only {room} more processes or threads can start"
    finding = Finding(condition, "components and pods may fail to start", UNKNOWN, fatal=room < _MIN_TASKS)
    if limit := limits.on_processes(room):
        cause, fix = limit
        return finding._replace(condition=f"{condition}, because {cause}", fix=fix, then=RESTART)
    return finding


def _open_files(host: Host) -> Finding | None:
    if not (limit := limits.on_open_files()):
        return None
    condition, fix = limit
    return Finding(condition, "components may run out of file descriptors", fix, then=RESTART)


def _device_mounts(host: Host) -> Finding | None:
    paths = devices.stray_mounts(mounts.read())
    if not paths:
        return None
    condition = f"a mount covers {' and '.join(dict.fromkeys(paths))}"
    lost = "programs get something else than the device; a pod of minik8s 0.6.0 or earlier may have left it"
    # Lazily, because programs hold it open.
    return Finding(condition, lost, commands=(Command(("umount", "-l", *paths)),), brief=condition)


def _files_of_root(parent: Path) -> Finding | None:
    """Find what a command under sudo has left in this user's clusters, and the user cannot write."""
    for pattern in ("*/*", "*/logs/*", "*/pki/*"):
        for path in parent.glob(pattern):
            if not os.path.exists(path) or os.access(path, os.W_OK):
                continue
            cluster = parent / path.relative_to(parent).parts[0]
            if path.lstat().st_uid == 0 and cluster.stat().st_uid == os.geteuid() != 0:
                # Files of containers' other users keep their owners.
                fix = remedies.shown([Command(("chown", "-R", "--from=0", str(os.geteuid()), str(cluster)))])
                return Finding(f"{path} belongs to root", f"cluster {cluster.name} may not start", fix)
    return None


def _home(host: Host) -> Finding | None:
    path = (host.home.path if host.home else homes.root()).absolute()
    directory = next(filter(os.path.isdir, (path, *path.parents)))
    elsewhere = "set MK8S_HOME to a directory"
    try:
        refusal = trials.execute_in(directory)
    except OSError as error:
        if disk.is_no_space(error):
            return Finding(diskspace.no_space(directory), fatal=True)
        condition = f"cannot write in {directory} ({error.strerror})"
        return Finding(condition, "no cluster can be stored", f"{elsewhere} in which you can write", fatal=True)
    if not refusal:
        return None if host.home else _little_room(directory) or _files_of_root(path)  # ``up`` finds out by writing
    lost = "pods cannot run programs from their volumes"
    containing = diskspace.containing(directory)
    if containing is None or not has_flag(directory, os.ST_NOEXEC):
        return Finding(f"a file in {directory} cannot be executed ({refusal})", lost, UNKNOWN)
    # doctor --fix leaves this out: somebody chose the option, and it returns at the next boot.
    remount = remedies.shown([Command(("mount", "-o", "remount,bind,exec", str(containing.mount_point)))])
    fix = f"{remount}\n       or, since that lasts until the next boot, {elsewhere} on another file system"
    return Finding(f"{containing.mount_point} is mounted noexec", lost, fix, then=RESTART)


def _image_storage(host: Host) -> Finding | None:
    path = (host.home.path if host.home else homes.root()).absolute()
    is_rootless = isinstance(host.spec.network, Rootless)
    if not (found := imagestorage.obstacle(path, is_rootless=is_rootless, is_thorough=host.is_thorough)):
        return None
    condition = f"a trial image in {found.directory} failed ({found.reason})"
    fix = f"set {found.variable} to a directory on ext4, XFS or Btrfs; in a container, on a volume"
    brief = f"images in {found.directory} may not run"
    is_refused = not (unsupported.is_allowed() or (host.home and host.home.is_marked()))
    if is_refused:
        fix += f"\n       or, to start all the same, set {unsupported.VARIABLE}=1"
    return Finding(condition, "images that are stored there may not run", fix, is_refused, brief=brief)


def _runs_images(host: Host) -> bool:
    return host.native and (has_root() or isinstance(host.spec.network, Rootless))


def _little_room(directory: Path) -> Finding | None:
    usage = os.statvfs(directory)
    lost = "a new cluster may not start"
    fix = "free some, or set MK8S_HOME to a directory on another disk"
    if usage.f_files and usage.f_favail < _MIN_INODES:  # btrfs counts none
        return Finding(f"the disk of {directory} has only {usage.f_favail} free inodes", lost, fix)
    if diskspace.shortage(directory, 0):
        return Finding(f"{directory} has little room ({diskspace.containing(directory)})", lost, fix)
    lost = "by default, the kubelet evicts pods and starts no new ones"
    fix = f"{fix}, or lower the kubelet's flag eviction-hard"
    if usage.f_bavail * usage.f_frsize < (least := diskspace.EVICTION_BYTES.of(usage.f_blocks * usage.f_frsize)):
        condition = f"{directory} has less than {megabytes(least, 0)} free ({diskspace.containing(directory)})"
        return Finding(condition, lost, fix)
    if usage.f_favail < (least := diskspace.EVICTION_INODES.of(usage.f_files)):
        return Finding(f"the disk of {directory} has {usage.f_favail} free inodes, fewer than {least}", lost, fix)
    return None


def _firewall(host: Host) -> Finding | None:
    """Check that the firewall allows loopback connections. ``up`` opens it for the cluster's bridge itself."""
    lost = "no component can reach another"
    try:
        if openings.connects("127.0.0.1"):
            return None
        finding = Finding("the firewall blocks connections to 127.0.0.1", lost, openings.loopback_remedy(), fatal=True)
    except OSError as error:
        finding = Finding(f"cannot listen on 127.0.0.1 ({error.strerror})", lost, UNKNOWN, fatal=True)
    if system.LINUX and not network.all_links()["lo"]["flags"]:
        return Finding("the loopback interface is down", lost, f"{remedies.sudo()}ip link set lo up", fatal=True)
    return finding


def _may_use_network(host: Host) -> bool:
    return host.is_thorough and os.environ.get(_NETWORK_VARIABLE) != "no"


def _has_proxy(host: Host) -> bool:
    is_set = any(value for name, value in os.environ.items() if name.upper() in ("HTTPS_PROXY", "ALL_PROXY"))
    return host.native and is_set and _may_use_network(host)


def _proxy(host: Host) -> Finding | None:
    lost = "images cannot be pulled through it"
    try:
        proxy = httpproxy.proxy_for("https", "any.invalid")
    except httpproxy.InvalidProxy as error:
        return Finding(str(error), lost)
    if proxy is None:  # NO_PROXY covers all hosts
        return None
    try:
        trials.connect_to_proxy(proxy.url)
    except (OSError, UnicodeError) as error:
        return Finding(f"cannot connect to {proxy} ({error})", lost, f"start it, or correct {proxy.variable}")
    return None


def _resolver(host: Host) -> Finding | None:
    lost = "registries and other names outside the cluster do not resolve"
    servers = resolvconf.nameservers(resolvconf.PATH)
    local = [server for server in servers if resolvconf.is_loopback(server)]
    if local == servers and not any(map(resolvconf.is_listening, local)):
        fix = "name a working nameserver in /etc/resolv.conf"
        if resolvconf.STUB in servers and scope.BOOTED.is_dir():
            fix = f"{remedies.sudo()}systemctl restart systemd-resolved"
        return Finding(f"no DNS server listens on {', '.join(servers)}", lost, fix, brief=lost)
    if isinstance(host.spec.network, Bridged) and not local and all(":" in server for server in servers):
        lost = "nodes cannot resolve the names of registries"
        fix = "add an IPv4 nameserver to /etc/resolv.conf"
        return Finding("/etc/resolv.conf names IPv6 servers only", lost, fix, brief=lost)
    return _failing_nameservers(servers) if _may_use_network(host) else None


def _failing_nameservers(servers: list[str]) -> Finding | None:
    """Query the nameservers in order, as a lookup does, until one answers."""
    failures = []
    lost = "registries and other names outside the cluster may not resolve"
    for server in servers:
        if not (failure := trials.query(server)):
            lost = f"lookups may be slow, although {server} answers"
            break
        failures.append(f"{server} {failure}")
    condition = f"of the nameservers in /etc/resolv.conf, {', and '.join(failures)}"
    return Finding(condition, lost, UNKNOWN) if failures else None


def _package(module: str) -> Finding | None:
    if not optional.missing(module):
        return None
    package = optional.PACKAGES[module]
    fix = f"{optional.install_command(package.distribution)}  # {package.remedy}"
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
        if spec.endpoint or not isinstance(spec.network, Rootless):
            cause = (
                "a container runtime of the machine needs root"
                if spec.endpoint
                else "containerd needs root or a user namespace"
            )
            return Finding(cause, "no pod starts", "run the same command with sudo", fatal=True)
        if finding := _subordinate_ids(host):
            return finding._replace(lost="no pod starts on containerd", fatal=True)
    if spec.endpoint:
        return _runtime_of_the_machine(spec.endpoint)
    if missing := [name for name in ("containerd", "ctr", "runc") if shutil.which(name) is None]:
        condition = f"{', '.join(missing)} not found"
        commands = remedies.installation("containerd")
        return Finding(condition, "no pod starts", remedies.install("containerd"), True, commands)
    return None


def _runtime_of_the_machine(endpoint: str) -> Finding | None:
    try:
        runtime = criruntime.describe(endpoint)
    except ClusterError as error:
        return Finding(str(error), fix="start the runtime, or correct --container-runtime-endpoint", fatal=True)
    if runtime.network_error:
        fix = "install the CNI plugins, and put a network into /etc/cni/net.d"
        if runtime.name == "cri-o":
            fix = f"{fix}; if a file there ends in .conflist.disabled, drop that .disabled"
        return Finding(f"{runtime.name} has no network ({runtime.network_error})", "no pod starts", fix)
    loader, package = _IMAGE_LOADERS.get(runtime.name, ("", ""))
    if loader and shutil.which(loader) is None:
        lost = "images cannot be loaded, nor can pods use mk8s.local/host"
        return Finding(f"{loader} not found", lost, remedies.install(package), commands=remedies.installation(package))
    if runtime.missing_sandbox_image and not network.has_default_route():
        setting = "pause_image" if runtime.name == "cri-o" else "sandbox_image"
        return Finding(
            f"{runtime.name} has to pull {runtime.missing_sandbox_image}, and this machine has no default route",
            "no pod starts unless a mirror has it",
            f'set {setting} = "mk8s.local/pause:1" in its configuration, and restart it',
        )
    return None


class Check(NamedTuple):
    name: str
    applies: Callable[[Host], bool]
    run: Callable[[Host], Finding | None]
    #: Whether ``up`` runs it before it changes anything.
    is_required: bool = False


CHECKS = (
    Check("processes", lambda host: system.LINUX, _processes, is_required=True),
    Check("open files", lambda host: system.LINUX, _open_files),
    Check("devices", lambda host: system.LINUX, _device_mounts),
    Check(_USER_NAMESPACES, lambda host: host.native and not has_root(), _user_namespaces, is_required=True),
    Check("node network", lambda host: host.has_nodes, _node_network),
    Check("iptables", lambda host: host.has_nodes and isinstance(host.spec.network, Bridged), _packet_filter),
    Check("subordinate ids", lambda host: host.native and isinstance(host.spec.network, Rootless), _subordinate_ids),
    Check("cgroup controllers", lambda host: host.has_nodes and has_root(), cgroupchecks.controllers),
    Check(
        "systemd delegation",
        lambda host: host.has_nodes and host.spec.runtime != "docker" and not has_root(),
        cgroupchecks.delegation,
    ),
    Check(LINGERING, _needs_lingering, _lingering),
    Check(
        "server profiles",
        lambda host: host.native and not has_root() and bool(_server_profiles(host)),
        _policy_namespace,
    ),
    Check("inotify", lambda host: host.has_nodes, _inotify),
    Check("home", lambda host: host.has_nodes, _home),
    Check("image storage", _runs_images, _image_storage, is_required=True),
    Check("firewall", lambda host: True, _firewall, is_required=True),
    Check("resolver", lambda host: host.has_nodes, _resolver),
    Check("proxy", _has_proxy, _proxy),
    Check("CEL", lambda host: True, lambda host: _package("cel_expr_python")),
    Check("regular expressions", lambda host: True, lambda host: _package("re2")),
    Check("container engine", lambda host: host.has_nodes and host.spec.runtime != "native", _engine, is_required=True),
)


def run(host: Host) -> Iterator[tuple[str, Finding | None]]:
    """Yield the name and result of each check that applies."""
    return ((check.name, check.run(host)) for check in CHECKS if check.applies(host))


def findings(host: Host) -> list[Finding]:
    return [finding for _, finding in run(host) if finding]


def _failures(host: Host, *, required: bool) -> dict[str, Finding]:
    checks = (check for check in CHECKS if check.is_required == required and check.applies(host))
    return {check.name: finding for check in checks if (finding := check.run(host))}


def require(host: Host) -> dict[str, Finding]:
    """Run the checks that can refuse a start. Raise ClusterError if one does, and else return their findings."""
    failures = _failures(host, required=True)
    if fatal := {name: "\n".join(finding.lines()) for name, finding in failures.items() if finding.fatal}:
        error = NoUserNamespaces if list(fatal) == [_USER_NAMESPACES] else ClusterError
        raise error("\n".join(fatal.values()))
    return failures


def warn(host: Host, earlier: dict[str, Finding], progress: Progress) -> dict[str, Finding]:
    """Run the checks that :func:`require` leaves out, and return their findings with the ``earlier`` ones.

    Print those of which this cluster's last ``up`` did not know. So a cluster warns when it is created, and again only
    if a finding changes. Most machines lack something for a plain user, who therefore gets one line for all.
    """
    failures = earlier | _failures(host, required=False)
    is_root = has_root()  # root and a plain user get different remedies
    warnings = {
        f"{name}, {'root' if is_root else 'rootless'}: {finding.brief}: {finding.lost}": finding
        for name, finding in failures.items()
        if not finding.is_told_by_pods
    }
    known = _exchange_record(host.home, list(warnings)) if host.home else []
    new = [finding for key, finding in warnings.items() if key not in known]
    lines = [line for finding in new for line in finding.lines()]
    if new and not is_root:
        advice = "fix: mk8s doctor --fix" if all(finding.commands for finding in new) else "see: mk8s doctor"
        lines = [f"warning: {'; '.join(finding.summary for finding in new)} ({advice})"]
    for line in lines:
        progress.note(line)
    return failures


def _exchange_record(home: homes.Home, warnings: list[str]) -> list[str]:
    """Record a cluster's warnings, and return the previous ones. If the record fails, they are only repeated."""
    record = home.run / "warnings"
    known: list[str] = []
    with contextlib.suppress(OSError):
        known = record.read_text(errors="replace").splitlines()
    if known != warnings:
        with contextlib.suppress(OSError):
            homes.write(record, "\n".join(warnings).encode())
    return known
