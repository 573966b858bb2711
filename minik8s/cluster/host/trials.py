"""Operations that a cluster needs from its host, each performed once in a throw-away place."""

import contextlib
import os
import socket
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

from minik8s.util.host import programs
from minik8s.util.linux import cgroups, inotify, syscalls
from minik8s.util.linux.rtnetlink import Rtnetlink

_IN_DELETE_SELF = 0x400
#: A container's cgroup is this deep: mk8s/NODE/kubepods/CLASS/POD/CONTAINER.
_CGROUP_DEPTH = 6
#: By cgroup version, a limit of each controller.
_CGROUP_LIMITS = {
    1: {"cpu.cfs_quota_us": "-1", "memory.limit_in_bytes": "1G", "pids.max": "100"},
    2: {"cpu.max": "max", "memory.max": "1G", "pids.max": "100"},
}
_THREAD_STACK = 256 << 10
#: After its ID: a recursive query for the root's NS records, which names no host. CoreDNS checks its upstreams so.
_ROOT_QUERY = bytes.fromhex("0100 0001 0000 0000 0000 00 0002 0001")
_DNS_HEADER = 12
_DNS_ERRORS = {2: "SERVFAIL", 5: "REFUSED"}
_DNS_TIMEOUTS = (1.0, 2.0)
_PROXY_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}
_CONNECT_TIMEOUT = 5.0


def map_ids(users: tuple[int, int], groups: tuple[int, int]) -> str:
    """Map these subordinate ranges into a new user namespace. Return the helper's error, or an empty string.

    It is empty too if no user namespace can be created, which another check reports.
    """
    pipe = subprocess.PIPE
    holding = ["unshare", "--user", "sh", "-c", "echo; read end"]
    with subprocess.Popen(holding, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL) as holder:
        assert holder.stdout is not None
        if not holder.stdout.readline():
            return ""
        for helper, own, others in (("newuidmap", os.geteuid(), users), ("newgidmap", os.getegid(), groups)):
            result = programs.run([helper, *map(str, (holder.pid, 0, own, 1, 1, *others))])
            if result.code:
                return result.last_error
    return ""


def take_inotify() -> None:
    """Take an inotify instance and a watch, and give them back. Raises OSError."""
    os.close(inotify.watch(Path("/"), _IN_DELETE_SELF))


def execute_in(directory: Path) -> str:
    """Write a script into a directory and run it. Return why it did not run. Raises OSError if it cannot be written."""
    descriptor, script = tempfile.mkstemp(prefix=".mk8s-check-", dir=directory)
    try:
        with open(descriptor, "w") as file:
            os.fchmod(descriptor, 0o700)
            file.write("#!/bin/sh\n")
        try:
            result = programs.run([script])
        except OSError as error:
            return str(error.strerror)
        return result.last_error if result.code else ""
    finally:
        os.unlink(script)


def create_cgroups(hierarchies: cgroups.Hierarchies, *, joins: bool) -> str:
    """Create cgroups like a container's, set limits, and remove them. Return the error, or an empty string.

    With ``joins``, a process enters them.
    """
    name = f"minik8s-check-{os.urandom(4).hex()}"
    try:
        with contextlib.ExitStack() as created:
            for mount in dict.fromkeys(hierarchies.mounts.values()):
                top = Path(mount, name)
                for depth in range(_CGROUP_DEPTH):
                    cgroup = top.joinpath(*["sub"] * depth)
                    cgroup.mkdir()
                    created.callback(cgroup.rmdir)
                _set_limits(hierarchies, top)
                joining = ["sh", "-c", 'echo 0 | tee "$0"', f"{cgroup}/cgroup.procs"]  # tee names the error
                if joins and (result := programs.run(joining)).code:
                    return result.last_error.removeprefix("tee: ")
    except OSError as error:
        return f"{error.filename or mount}: {error.strerror}"
    return ""


def _set_limits(hierarchies: cgroups.Hierarchies, cgroup: Path) -> None:
    if hierarchies.version == 2:  # to enable more controllers would change the machine's own cgroup
        controllers = (cgroup / "cgroup.controllers").read_text().split()
    else:
        controllers = [name for name, mount in hierarchies.mounts.items() if Path(mount) == cgroup.parent]
    for file, value in _CGROUP_LIMITS[hierarchies.version].items():
        if file.partition(".")[0] in controllers:
            with open(cgroup / file, "r+") as limit:
                limit.write(value)


def start_threads(count: int) -> int:
    """Run up to ``count`` threads at once, and return how many started. Each limit on processes counts threads too."""
    release = threading.Event()
    started = []
    stack_size = threading.stack_size(_THREAD_STACK)
    try:
        with contextlib.suppress(RuntimeError):
            for _ in range(count):
                thread = threading.Thread(target=release.wait)
                thread.start()
                started.append(thread)
    finally:
        release.set()
        threading.stack_size(stack_size)
    for thread in started:
        thread.join()
    return len(started)


def query(nameserver: str) -> str:
    """Send a nameserver a query. Say how it failed, or return an empty string."""
    request = os.urandom(2) + _ROOT_QUERY
    try:
        family, *_, address = socket.getaddrinfo(nameserver, 53, flags=socket.AI_NUMERICHOST)[0]
    except OSError, UnicodeError:
        return "is not an IP address"
    try:
        with socket.socket(family, socket.SOCK_DGRAM) as connection:
            connection.connect(address)
            for timeout in _DNS_TIMEOUTS:
                connection.settimeout(timeout)
                connection.send(request)
                with contextlib.suppress(TimeoutError):
                    header = connection.recv(_DNS_HEADER)
                    if len(header) == _DNS_HEADER and header[:2] == request[:2]:
                        refusal = _DNS_ERRORS.get(header[3] & 0xF)
                        return f"answers {refusal}" if refusal else ""
    except OSError as error:
        return f"cannot be asked ({error.strerror})"
    return "does not answer"


def connect_to_proxy(url: str) -> None:
    """Open a connection to a proxy, and send nothing. Raises OSError."""
    parts = urlsplit(url)
    socket.create_connection((parts.hostname, parts.port or _PROXY_PORTS[parts.scheme]), _CONNECT_TIMEOUT).close()


def create_network() -> None:
    """In a new network namespace, create a bridge and a veth pair, and turn forwarding on. Raises OSError."""

    def create() -> None:
        syscalls.unshare(syscalls.CLONE_NEWNET, action="create a network namespace")
        with Rtnetlink() as netlink, open("/proc/thread-self/ns/net", "rb") as namespace:
            netlink.add_veth("host", "node", namespace.fileno(), mtu=1500, master=netlink.add_bridge("trial").index)
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")

    with ThreadPoolExecutor(1) as thread:  # the namespace ends with the thread
        thread.submit(create).result()
