"""Health and memory probes for the cluster's processes."""

import ssl
from pathlib import Path

from minik8s.cluster.planning.parts import Process
from minik8s.cluster.state.home import Home
from minik8s.net import healthcheck
from minik8s.util.host import system

_TIMEOUT = 3.0


class HealthClient:
    """Probes ``/readyz`` with the administrator's certificate, trusting only the cluster's CA."""

    def __init__(self, home: Home) -> None:
        # Processes are probed by address, which their certificates need not name.
        self._context = ssl.create_default_context(cafile=str(home.pki / "ca.crt"))
        self._context.check_hostname = False
        if (home.pki / "admin.crt").exists():  # a joined host has no admin certificate, and needs none for health
            self._context.load_cert_chain(home.pki / "admin.crt", home.pki / "admin.key")

    async def ask(self, process: Process, timeout: float = _TIMEOUT) -> str:
        """Probe a process's readiness endpoint. Return ``ok`` or a short description of the failure."""
        return (await healthcheck.check(process.readyz, self._context, timeout)).summary


def peak_memory(pid: int) -> int:
    """Return a process's peak resident set size in bytes; 0 if unknown."""
    return _read_size(f"/proc/{pid}/status", "VmHWM:")


def memory(pid: int) -> int:
    """Return a process's proportional set size (PSS) in bytes, or on macOS its resident size; 0 if unknown."""
    if not system.LINUX:
        _, resident = system.memory(pid)
        return resident
    return _read_size(f"/proc/{pid}/smaps_rollup", "Pss:")


def _read_size(file: str, field: str) -> int:
    """Return a field of a ``/proc`` file, which is in KiB there, in bytes; 0 if unknown."""
    try:
        for line in Path(file).read_text().splitlines():
            if line.startswith(field):
                return int(line.split()[1]) << 10
    except OSError:
        pass  # the process has exited, or belongs to another user
    return 0
