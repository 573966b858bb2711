"""Writes a cluster's certificates and kubeconfigs, and renews them when a third of their lifetime is left.

The supervisor does not import the large cryptography library. It runs this short-lived process instead:

    python -m minik8s.cluster.operations.recovery.renewal $MK8S_HOME/NAME

Components pick up renewed files with their next connection (:mod:`net.tls.tlsfiles`). Some read a CA
only when they start, so after its renewal the supervisor replaces every process (:func:`mark_processes_outdated`).
"""

import sys
import time
from collections.abc import Callable

from minik8s.cluster import ClusterError
from minik8s.cluster.certs import kubeconfig
from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home, flock
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import clocksteps
from minik8s.util.host import programs, statefile

AUTHORITIES = ("ca", "etcd/ca", "front-proxy-ca")
#: Certificates are checked this many times per lifetime, and at least once a day.
_CHECKS_PER_LIFETIME = 12
_MAX_INTERVAL = 86_400.0
_TIMEOUT = 30.0
#: In the ``run`` folder: the pids of the processes that started before a CA was renewed.
OUTDATED = "outdated"


def write(spec: Spec, home: Home, plan: Plan, *, durable: bool = True) -> list[str]:
    """Create missing or expiring certificates, and write the kubeconfigs. Return the names of the new certificates and
    keys. Without ``durable``, the caller calls :func:`sync` later.
    """
    from minik8s.cluster.certs.certificates import Pki  # noqa: PLC0415

    with flock(home.run / "credentials.lock", lambda: None):
        pki = Pki(home.pki, validity=spec.validity)
        for name in AUTHORITIES:
            pki.authority(name, f"mk8s-{spec.name}-{name.replace('/', '-')}")
        pki.ensure_signing_key("sa")
        for request in plan.certificates:
            pki.ensure(request)
        for identity in plan.identities:
            access = kubeconfig.Access(spec.name, identity.server, identity.user, identity.certificate)
            kubeconfig.save(
                home.kubeconfigs / identity.file, kubeconfig.render(access, pki, embedded=identity.embedded)
            )
        admin = kubeconfig.Access(spec.name, spec.client_url, "admin", "admin")
        kubeconfig.renew(home, kubeconfig.render(admin, pki))
    if pki.has_renewed_authority:
        mark_processes_outdated(home)
    if durable and pki.made:
        sync(home)
    return pki.made


def mark_processes_outdated(home: Home) -> None:
    """Have the supervisor replace, one at a time, the processes that run now. Containers keep running."""
    records = [pidfile.running(home, name) for name in home.processes_recorded()]
    statefile.write(home.run / OUTDATED, " ".join(str(record.pid) for record in records if record).encode())


def sync(home: Home) -> None:
    """Flush the CAs and the signing key to disk. :func:`write` makes everything else again if it is damaged."""
    if not home.temporary:
        keys = [home.pki / f"{name}.key" for name in AUTHORITIES]
        certificates = [key.with_suffix(".crt") for key in keys]
        statefile.sync_all([*keys, *certificates, home.pki / "sa.key", home.pki, home.path])


def renewal_task(home: Home, say: Callable[[str], None]) -> Callable[[], float]:
    """Return a function that the supervisor calls periodically to renew certificates, in a subprocess.

    The function logs through ``say`` and returns the seconds until its next call. It checks at intervals, and after
    each step of the clock. ``up`` has made the first check.
    """
    steps = clocksteps.StepDetector()
    due: float | None = None

    def check_certificates() -> float:
        nonlocal due
        has_stepped = steps.has_stepped()
        if due is None or has_stepped or time.monotonic() >= due:
            try:
                interval = min(Spec.load(home).validity / _CHECKS_PER_LIFETIME, _MAX_INTERVAL)
            except ClusterError:
                return 1.0  # ``up`` has not written cluster.json yet
            began = time.monotonic()
            if (due is not None or has_stepped) and not _run_renewal(home, say):
                interval = min(interval, 2 * _TIMEOUT)
            due = began + interval
        return min(due - time.monotonic(), clocksteps.PERIOD)

    return check_certificates


def _run_renewal(home: Home, say: Callable[[str], None]) -> bool:
    """Run the program that renews certificates, and return whether it ran to its end."""
    command = [sys.executable, "-P", "-m", "minik8s.cluster.operations.recovery.renewal", str(home.path)]
    try:
        result = programs.run(command, timeout=_TIMEOUT)
    except OSError as error:
        say(f"the certificate check failed: {error}")
        return False
    if output := (result.output + result.errors).strip():
        say(f"the certificate check failed: {output}" if result.timed_out else output)
    return not result.timed_out
