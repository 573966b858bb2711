"""Rootless mode: runs a cluster's network inside a user namespace, where an ordinary user may configure it.

    the machine's network ──── published ────┐           127.0.0.1: NodePorts; the pods' egress
    127.0.0.1:6443 ── apiserver-0            │
    the "host" ── mk8s0 (10.64.0.1) ─────────┴── nodes, pods ... as with root

Each cluster has its own user and mount namespaces, and in them a network namespace that stands in for the host, so
that everything else works as with root. No file pins these namespaces; they end with the cluster's last process. The
user gains privileges only over the networks and mounts inside them.
"""

import contextlib
import ctypes
import errno
import os
import pickle
import shutil
import signal
import socket
import subprocess
import sys
import traceback
import warnings
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_network
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host import remedies, subids, survivors
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning.fullplan import EGRESS_PORT, HOST_PATH
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.cluster.state.variants import Kubeadm
from minik8s.util.linux import netns, socketowners, syscalls
from minik8s.util.linux import nftables as nft
from minik8s.util.linux.rtnetlink import BOOT, Route, Rtnetlink

_LOOPBACK_CHAIN = "MK8S-LOOPBACK"
#: Exempts the cluster's own address ranges from the relay.
_PODS_CHAIN = "MK8S-PODS"
_MULTICAST_AND_BROADCAST = "224.0.0.0/3"
#: The routing table that gives redirected packets a route.
_TABLE = 100
_TCP_RULE_PRIORITY = 40000
_DNS_RULE_PRIORITY = 40001
_DNS_PORT = 53

_is_inside = False

_PR_SET_PDEATHSIG = 1
_PR_CAP_AMBIENT = 47
_PR_CAP_AMBIENT_RAISE = 2
_CAPABILITY_VERSION = 0x20080522
_MAX_CAPABILITIES = 64
#: The fields of ``struct __user_cap_data_struct``, of which capget(2) fills two.
_PERMITTED = 1
_INHERITABLE = 2
_CAPABILITY_FIELDS = 3
#: The errors of a machine that allows namespaces, but has run out of something.
_SHORTAGES = (errno.EAGAIN, errno.EMFILE, errno.ENFILE, errno.ENOMEM)
_libc = ctypes.CDLL(None, use_errno=True)


class RootlessUnavailable(ClusterError):
    """This host does not allow the user to create the namespaces for rootless mode. The message says why."""


def inside[T](home: Home, work: Callable[[], T], *, member: int = 0) -> T:
    """Run ``work`` in the cluster's user and mount namespaces, creating them if needed, and return its result or raise
    its exception.

    It runs in a fork, because entering a user namespace is irreversible. ``work`` starts in the machine's network;
    see :func:`enter_host`. ``member`` is a process in them, if the pid files are lost. Raises RootlessUnavailable.
    """
    global _is_inside
    if _is_inside:
        return work()

    def enter_and_work() -> T:
        global _is_inside
        _is_inside = True
        socketowners.keep()
        try:
            if member:
                _join(member)
            else:
                _enter(home)
        except OSError as error:
            raise _unavailable("make namespaces", error) from None
        return work()

    return _run_in_fork(enter_and_work)


def inside_host_network[T](home: Home, work: Callable[[], T]) -> T:
    """Run ``work`` like :func:`inside`, but in the network namespace that holds the cluster's bridge."""
    return inside(home, lambda: _work_in_host(work))


def in_host[T](work: Callable[[], T]) -> T:
    """Run ``work`` in a fork in the bridge's network namespace. The caller must already be in the cluster's user
    namespace.
    """
    return _run_in_fork(lambda: _work_in_host(work))


def _work_in_host[T](work: Callable[[], T]) -> T:
    enter_host()
    return work()


def is_reached_outside(endpoint: str) -> bool:
    """Return whether an endpoint needs a port on the machine, and not only in the cluster's own network."""
    return endpoint.startswith(("apiserver", "ingress", REGISTRY)) or endpoint.endswith("/client")


def choose_port(spec: Spec, endpoint: str, preferred: int) -> None:
    """Assign a port to an endpoint inside the cluster's network, where only its other endpoints can conflict. An
    earlier choice is kept.
    """
    others = {port for other, port in spec.ports.items() if other != endpoint}
    if spec.ports.get(endpoint, preferred) in others or endpoint not in spec.ports:
        spec.ports[endpoint] = next(port for port in range(preferred, 1 << 16) if port not in others)


def enter_host() -> None:
    netns.enter(HOST_PATH)


def _run_in_fork[T](work: Callable[[], T]) -> T:
    """Run ``work`` in a child process, and return its result or raise its exception. The child dies with us."""
    reading, writing = os.pipe()
    parent = os.getpid()
    _flush_output()
    with warnings.catch_warnings():
        # Python 3.12 warns about forking with threads, which a test runner has. The child does not depend on them.
        warnings.simplefilter("ignore", DeprecationWarning)
        pid = os.fork()
    if not pid:
        _send_result(work, writing, parent)
    os.close(writing)
    with open(reading, "rb") as pipe_end:
        while True:
            try:
                pickled = pipe_end.read()
                break
            except KeyboardInterrupt:  # forward it to the child
                ignores_sigint = signal.getsignal(signal.SIGINT) == signal.SIG_IGN  # as a script's background job does
                os.kill(pid, signal.SIGTERM if ignores_sigint else signal.SIGINT)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    if not pickled:
        end = f"was killed by signal {-code}" if code < 0 else "ended without a result"
        raise ClusterError(f"the helper process in the cluster's namespaces {end}: run the command again")
    result, error = pickle.loads(pickled)  # trusted: written by our own fork
    if error is not None:
        raise error
    return result


def _flush_output() -> None:
    """Flush what a fork would print twice, or lose. A reader that has left, as ``head`` does, stops no work."""
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(OSError):
            stream.flush()


def _send_result[T](work: Callable[[], T], writing: int, parent: int) -> None:
    """In the child: run ``work``, write its pickled result and exception to the pipe ``writing``, and exit."""
    os.setpgid(0, 0)  # or Ctrl-C would arrive twice: from the terminal and from the parent
    # So a SIGKILL of the command's process group misses us. Entering our own user namespace keeps this setting.
    _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)
    result = None
    error = None
    try:
        result = work()
    except BaseException as raised:
        error = raised
        if not isinstance(raised, ClusterError | KeyboardInterrupt):
            error.add_note("".join(traceback.format_exception(raised)))  # pickling drops the traceback
    try:
        _flush_output()
        with open(writing, "wb") as pipe_end:
            pickle.dump((result, error), pipe_end)
    finally:
        os._exit(0)


# -- entering the namespaces --


def search_path() -> str:
    """Return ``PATH`` with the sbin folders, which hold iptables and which a plain user's often lacks."""
    path = os.environ.get("PATH", os.defpath)
    return path if {"/usr/sbin", "/sbin"} & set(path.split(":")) else f"{path}:/usr/sbin:/sbin"


def probe() -> str:
    """Create a cluster's namespaces in a child that exits at once. Returns why that failed, or empty."""

    def attempt() -> str:
        os.environ["PATH"] = search_path()
        try:
            _create_namespaces()
        except RootlessUnavailable as error:
            return str(error)
        except OSError as error:
            return str(_unavailable("make namespaces", error))
        return ""

    return _run_in_fork(attempt)


def is_inside() -> bool:
    return _is_inside


def _enter(home: Home) -> None:
    """Join the namespaces of one of the cluster's running processes or pods, or else create new ones."""
    os.environ["PATH"] = search_path()
    # Kubelets come last, because they may be in a node's own mount namespace.
    records = (pidfile.running(home, name) for name in ("supervisor", "guard", "published", *home.processes_recorded()))
    if pid := next((record.pid for record in records if record), 0) or survivors.member(home):
        with _keeping_current_directory():
            _join(pid)
    else:
        survivors.kill(home)
        _create_namespaces()
    survivors.mark(home)


@contextlib.contextmanager
def _keeping_current_directory() -> Iterator[None]:
    """Return to this directory after a change of the mount namespace, unless no relative path works in it anyway."""
    folder = "/"
    with contextlib.suppress(FileNotFoundError):  # it was deleted
        folder = os.getcwd() if os.access(".", os.X_OK) else folder
    yield
    try:
        os.chdir(folder)
    except OSError as error:
        raise ClusterError(f"the cluster cannot work in {folder} ({error.strerror}): cd to another directory") from None


def _join(pid: int) -> None:
    try:
        user_namespace = os.open(f"/proc/{pid}/ns/user", os.O_RDONLY)
        mount_namespace = os.open(f"/proc/{pid}/ns/mnt", os.O_RDONLY)
    except FileNotFoundError, ProcessLookupError:
        raise RootlessUnavailable(f"the cluster's process {pid} has just ended: run the command again") from None
    for descriptor, flag in ((user_namespace, syscalls.CLONE_NEWUSER), (mount_namespace, syscalls.CLONE_NEWNS)):
        with _trying("enter the cluster's namespaces"):
            syscalls.setns(descriptor, flag)
        os.close(descriptor)
    raise_ambient_capabilities()


def _create_namespaces() -> None:
    """Create and enter the cluster's user and mount namespaces.

    They get a private ``/run``, so that an ordinary user can create named network namespaces in it. Symlinks keep
    the entries of the machine's ``/run`` reachable.
    """
    user = os.geteuid()
    group = os.getegid()
    mapper = _start_id_mapper(user, group)
    with _trying("make a user namespace"):
        syscalls.unshare(syscalls.CLONE_NEWUSER | syscalls.CLONE_NEWNS)
    if mapper:
        mapper.communicate(b"\n")
    if mapper is None or mapper.returncode:  # map only our own ids, which needs no helper
        for name, text in (("setgroups", "deny"), ("uid_map", f"{user} {user} 1"), ("gid_map", f"{group} {group} 1")):
            Path("/proc/self", name).write_text(text)
    raise_ambient_capabilities()
    with _trying("mount"):
        syscalls.make_rslave("/")
    _mount_private_run()
    _run_in_fork(_create_host_network)


def _mount_private_run() -> None:
    """Mount a tmpfs on ``/run``, with the machine's ``/run`` in ``/run/.host`` and links to its entries."""
    with _trying("copy a mount"):
        host = syscalls.open_tree("/run")
    with _trying("mount a tmpfs"):
        syscalls.mount("tmpfs", "/run", "tmpfs", options=f"mode=755,uid={os.geteuid()},gid={os.getegid()}")
    os.mkdir("/run/.host")
    with _trying("move a mount"):
        syscalls.move_mount(host, "/run/.host")
    os.close(host)
    for name in {*os.listdir("/run/.host")} - {"netns", "xtables.lock", "mk8s-subnets", "mk8s-nodes"}:
        os.symlink(f".host/{name}", f"/run/{name}")
    os.mkdir("/run/netns")


def _start_id_mapper(user: int, group: int) -> subprocess.Popen[bytes] | None:
    """Start the helper process that sets up the id mappings of the user namespace that we are about to create.

    When it reads a line on its stdin, it maps the user to id 0 and the subordinate ids to 1 and up. Return None if
    the user has no subordinate ids or ``newuidmap`` is missing.
    """
    ids = subordinate_ids(user)
    if ids is None or shutil.which("newuidmap") is None:
        return None
    (users, user_count), (groups, group_count) = ids
    script = "read go && newuidmap $0 0 $1 1 1 $2 $3 && newgidmap $0 0 $4 1 1 $5 $6"
    words = map(str, (os.getpid(), user, users, user_count, group, groups, group_count))
    pipe = subprocess.PIPE
    null = subprocess.DEVNULL
    return subprocess.Popen(["sh", "-c", script, *words], stdin=pipe, stdout=null, stderr=null)


def subordinate_ids(user: int) -> tuple[subids.Range, subids.Range] | None:
    """Return the ranges of uids and gids that a new user namespace gets, or None. A host check says why it has none."""
    with contextlib.suppress(subids.Unavailable):
        return subids.find(user)
    return None


def raise_ambient_capabilities() -> None:
    """Make our capabilities ambient, so that child processes keep them even if their uid is not 0."""
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION, 0)
    sets = (ctypes.c_uint32 * _CAPABILITY_FIELDS * 2)()
    _check("read our capabilities", _libc.capget(header, sets))
    for half in sets:
        half[_INHERITABLE] = half[_PERMITTED]
    _check("keep our capabilities", _libc.capset(header, sets))
    for number in range(_MAX_CAPABILITIES):
        if _libc.prctl(_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, number, 0, 0) != 0:
            break


def _check(action: str, result: int) -> None:
    """Raise RootlessUnavailable if the C library call for ``action`` has returned an error."""
    if result != 0:
        number = ctypes.get_errno()
        raise _unavailable(action, OSError(number, os.strerror(number)))


@contextlib.contextmanager
def _trying(action: str) -> Iterator[None]:
    """Raise RootlessUnavailable if the block's system call fails."""
    try:
        yield
    except OSError as error:
        raise _unavailable(action, error) from None


def _unavailable(action: str, error: OSError) -> RootlessUnavailable:
    if error.errno in _SHORTAGES:
        return RootlessUnavailable(
            f"a limit was reached in the attempt to {action} ({error.strerror}); see: mk8s doctor"
        )
    reached_namespace_limit = error.errno == errno.ENOSPC
    place = f"{error.filename}: " if error.filename else ""
    reason = "see /proc/sys/user" if reached_namespace_limit else f"{place}{error.strerror}"
    cause, fix = remedies.user_namespaces()
    return RootlessUnavailable(
        f"this machine does not let users {action} ({reason})" + (f"; fix: {fix}" if cause else "")
    )


def _create_host_network() -> None:
    """Create and enter the network namespace that stands in for the host.

    Outgoing TCP and UDP are redirected to a relay (``proxy/published``). Other traffic has no route, until
    the relay adds one for pings.
    """
    try:
        netns.enter_new(Path(HOST_PATH))
        with Rtnetlink() as netlink:
            loopback = network.index_of(netlink, "lo")
            netlink.set_up(loopback)
            netlink.add_output_rule(_TABLE, _TCP_RULE_PRIORITY, socket.IPPROTO_TCP)
            netlink.add_output_rule(_TABLE, _DNS_RULE_PRIORITY, socket.IPPROTO_UDP, _DNS_PORT)
            netlink.put_route(Route(ip_network("0.0.0.0/0"), None, loopback, BOOT, table=_TABLE))
        if network.has_iptables():
            _redirect_by_iptables()
        else:
            _redirect_by_nftables()
    except OSError as error:
        raise RootlessUnavailable(f"no network can be made: {error.strerror}") from None
    except ClusterError as error:
        raise RootlessUnavailable(f"no network can be made: {str(error).splitlines()[-1]}") from None


def _redirect_by_iptables() -> None:
    external = "-m addrtype ! --dst-type LOCAL"
    to_relay = f"-j REDIRECT --to-ports {EGRESS_PORT}"
    rules = f"""*nat
:{_LOOPBACK_CHAIN} - [0:0]
:{_PODS_CHAIN} - [0:0]
-A PREROUTING -j {_PODS_CHAIN}
-A PREROUTING -d {_MULTICAST_AND_BROADCAST} -j RETURN
-A PREROUTING {external} -p tcp {to_relay}
-A PREROUTING {external} -p udp {to_relay}
-A OUTPUT -p udp --dport {_DNS_PORT} {to_relay}
-A OUTPUT -j {_PODS_CHAIN}
-A OUTPUT {external} -p tcp {to_relay}
-A OUTPUT -d 127.0.0.0/8 -p tcp -j {_LOOPBACK_CHAIN}
COMMIT
"""
    network.run(["iptables-restore"], rules)


def _redirect_by_nftables(
    own_ports: Sequence[int] = (), own_ranges: Sequence[str] = (), service_ranges: Sequence[str] = ()
) -> None:
    """Write the redirect rules with nftables. The arguments are the exemptions of :func:`share_loopback`."""
    to_relay = nft.redirect(EGRESS_PORT)
    tcp = nft.protocol("tcp")
    output = [nft.protocol("udp", _DNS_PORT) + to_relay]
    output += [nft.daddr(cidr) + nft.ACCEPT for cidr in own_ranges]
    output += [nft.daddr("127.0.0.0/8") + nft.protocol("tcp", port) + nft.ACCEPT for port in own_ports]
    output.append(tcp + to_relay)
    prerouting = [nft.daddr(cidr) + nft.ACCEPT for cidr in (*own_ranges, *service_ranges, _MULTICAST_AND_BROADCAST)]
    prerouting += [tcp + to_relay, nft.protocol("udp") + to_relay]
    with nft.Nftables() as netlink:
        netlink.replace_table(
            {
                nft.Chain("mk8s-egress", "prerouting", nft.PREROUTING, nft.DSTNAT, "nat"): prerouting,
                nft.Chain("mk8s-egress", "output", nft.OUTPUT, nft.DSTNAT, "nat"): output,
            }
        )


def share_loopback(spec: Spec) -> None:
    """Exempt the cluster's own address ranges from the relay, and let the control plane reach the machine's 127.0.0.1
    (a webhook under development), except on its own ports.
    """
    own = {port for endpoint, port in spec.ports.items() if endpoint != REGISTRY}  # containerd pulls from here
    ports = sorted({*own, EGRESS_PORT})
    if isinstance(spec.layout, Kubeadm):  # the API server is on a node, with its port published on the machine
        ports.remove(spec.port("apiserver-0"))
    if not spec.iptables:
        with network.configuring():
            _redirect_by_nftables(ports, spec.networks, [spec.service_cidr])
        return
    rules = [
        "*nat",
        f":{_LOOPBACK_CHAIN} - [0:0]",
        f":{_PODS_CHAIN} - [0:0]",
        *(f"-A {_PODS_CHAIN} -d {cidr} -j ACCEPT" for cidr in spec.networks),
        f"-A {_PODS_CHAIN} -i {spec.bridge} -d {spec.service_cidr} -j ACCEPT",
        *(f"-A {_LOOPBACK_CHAIN} -p tcp --dport {port} -j RETURN" for port in ports),
        f"-A {_LOOPBACK_CHAIN} -p tcp -j REDIRECT --to-ports {EGRESS_PORT}",
        "COMMIT\n",
    ]
    network.run(["iptables-restore", "--noflush"], "\n".join(rules))
