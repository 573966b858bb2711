"""Simulated machines whose power can be cut, on a LAN that has no way out.

Unlike the hosts of :mod:`tests.cluster.machines.lan`, each has its own PID namespace, boot ID and host name, so killing
its first process kills everything on it, and only its disk outlasts that. It sees no cgroups, which would stay behind.
"""

import os
import shutil
import signal
import struct
import subprocess
import uuid
from pathlib import Path

from tests.e2e.running import LAUNCHER, Running

DAY = 86_400
NETWORK = "192.168.1"
ROUTER = f"{NETWORK}.254"
#: The first process. It reaps orphans while it waits for ``cat``, which ends when the test's process does.
_INIT = """
hostname "$1"
mount -t tmpfs run /run
umount --recursive --lazy /sys
mount -t sysfs sys /sys
mount --bind "$2/boot_id" /proc/sys/kernel/random/boot_id
if [ -d "$2/../etc" ]; then
    ln -s "$2/clock-offset" /run/clock-offset
    mount -t overlay -o "ro,lowerdir=$2/../etc:/etc" etc /etc
fi
[ -L /etc/resolv.conf ] || [ ! -e /etc/resolv.conf ] || mount --bind "$2/resolv.conf" /etc/resolv.conf
mount --make-rshared /
ip link set lo up
echo booted
cat
exit
"""
_NAMESPACES = ("--net", "--mount", "--uts", "--pid")


class Machine(Running):
    """One machine, and its part of the cluster ``default``. Its commands, kubectl included, run on it."""

    def __init__(self, folder: Path, hostname: str, address: str, switch: Machine | None = None) -> None:
        super().__init__(folder / ".mk8s", "default")
        self.folder = folder
        self.hostname = hostname
        self.address = address
        self.launcher = LAUNCHER
        self.pid = 0
        self._switch = switch
        folder.mkdir(parents=True)
        (folder / "resolv.conf").write_text(f"nameserver {ROUTER}\n")
        (folder / "clock-offset").write_bytes(bytes(8))

    def __repr__(self) -> str:
        return self.hostname

    @property
    def environment(self) -> dict[str, str]:
        return {
            "PATH": f"{self.launcher.parent}:{os.environ['PATH']}",
            **{name: os.environ[name] for name in ("GOGC", "GOMAXPROCS") if name in os.environ},
            "LANG": "C.UTF-8",
            "HOME": str(self.folder),
            "MK8S_HOME": str(self.parent),
            "MK8S_SYSTEMD_SCOPE": "no",
            "KUBECONFIG": str(self.home.kubeconfig),
            "DOCKER_HOST": f"unix://{self.folder}/no-docker.sock",
        }

    @property
    def network_namespace(self) -> str:
        return f"/proc/{self.pid}/ns/net"

    def run(self, *command, check=True, timeout=300, stdin=None) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            [*self.prefix, *command],
            env=self.environment,
            input=stdin or "",
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        if check and done.returncode:
            output = done.stdout + done.stderr
            raise AssertionError(f"{' '.join(command)} on {self} exited with {done.returncode}\n{output}")
        return done

    def mk8s(self, *arguments, **options):
        return self.run(str(self.launcher), *arguments, **options)

    def kubectl_run(self, *arguments, **options):
        return self.run(self.kubectl_binary, *arguments, **options)

    def start(self, *command: str) -> None:
        """Start a daemon, which runs until the power is cut."""
        self.run("sh", "-c", 'setsid "$@" </dev/null >>daemon.log 2>&1 &', "sh", *command)

    def power_on(self) -> None:
        (self.folder / "boot_id").write_text(f"{uuid.uuid4()}\n")
        unshare = ["unshare", *_NAMESPACES, "--fork", "--kill-child", "--mount-proc", "--propagation=private"]
        command = [*unshare, "sh", "-ec", _INIT, "init", self.hostname, str(self.folder)]
        pipe = subprocess.PIPE
        self._power = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True)
        output = self._power.stdout.readline()
        assert output == "booted\n", f"{self} does not boot: {output}"
        self.pid = int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(self._power.pid)]))
        self.prefix = ("nsenter", f"--target={self.pid}", *_NAMESPACES, "env", f"--chdir={self.folder}")
        if self._switch:
            self._connect(self._switch)

    def _connect(self, switch: Machine) -> None:
        mac = f"02:00:00:00:01:{int(self.address.rpartition('.')[2]):02x}"
        peer = ["peer", "name", "eth0", "address", mac, "netns", str(self.pid)]
        add = ["ip", "link", "add", "name", self.hostname, "type", "veth", *peer]
        subprocess.run(["nsenter", f"--net={switch.network_namespace}", *add], check=True)
        self.plug()
        script = f"ip addr add {self.address}/24 dev eth0; ip link set eth0 up; ip route add default via {ROUTER}"
        self.run("sh", "-ec", script)

    def power_off(self) -> None:
        """Cut the power. The link goes first, so that no peer hears of a connection's end."""
        if not self.pid:
            return
        if self._switch:
            self._switch.run("ip", "link", "del", "dev", self.hostname)
        os.kill(self.pid, signal.SIGKILL)
        self._power.communicate()
        self.pid = 0

    def set_clock(self, seconds_ahead: float) -> None:
        """Step the wall clock, on a rack with ``own_clocks``. Go programs and the dates of files keep the real time."""
        with (self.folder / "clock-offset").open("r+b") as file:
            file.write(struct.pack("q", int(seconds_ahead)))

    def unplug(self) -> None:
        self._switch.run("ip", "link", "set", "dev", self.hostname, "nomaster")

    def plug(self) -> None:
        self._switch.run("ip", "link", "set", "dev", self.hostname, "master", "lan", "up")


def _write_preload_layer(layer: Path) -> None:
    """Write what the machines lay over their /etc. LD_PRELOAD would not reach the monitors of containers."""
    layer.mkdir()
    source = Path(__file__).with_name("wallclock.c")
    subprocess.run(["gcc", "-shared", "-fPIC", "-O", "-o", layer / "wallclock.so", source, "-ldl"], check=True)
    (layer / "ld.so.preload").write_text("/etc/wallclock.so\n")
    shutil.copy("/etc/hosts", layer)  # in a container these two are mounts, which an overlay leaves out
    (layer / "resolv.conf").touch()


class Rack:
    """A context manager for a switch and the machines that are added to it. It cuts their power on exit."""

    def __init__(self, folder: Path, *, own_clocks: bool = False) -> None:
        self.folder = folder
        if own_clocks:
            _write_preload_layer(folder / "etc")
        self.switch = Machine(folder / "switch", "switch", ROUTER)
        self.machines: dict[str, Machine] = {}

    def add(self, hostname: str) -> Machine:
        """Boot a new machine. The first has the address 192.168.1.1, the second 192.168.1.2, and so on."""
        machine = Machine(self.folder / hostname, hostname, f"{NETWORK}.{len(self.machines) + 1}", self.switch)
        self.machines[hostname] = machine
        machine.power_on()
        return machine

    def __enter__(self) -> Rack:
        self.switch.power_on()
        bridge = "ip link add lan address 02:00:00:00:01:fe type bridge"
        self.switch.run("sh", "-ec", f"{bridge}; ip addr add {ROUTER}/24 dev lan; ip link set lan up")
        return self

    def __exit__(self, *exc: object) -> None:
        for machine in (*self.machines.values(), self.switch):
            machine.power_off()
