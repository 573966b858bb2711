"""The flags that components share, with upstream's names. Each component's own ``options.py`` builds on these."""

import socket
from dataclasses import dataclass

from minik8s.componentbase.flags import flag, period, several
from minik8s.net.tls import tlspolicy

#: The help text of ``--secure-port``, for components that override its default.
SECURE_PORT = "port for health checks and metrics; 0 picks a free one"
_HEALTH_PATHS = "/healthz,/readyz,/livez"


@dataclass(frozen=True, kw_only=True)
class Logging:
    verbosity: int = flag(0, "log verbosity; 4 or more enables debug output", name="v")


@dataclass(frozen=True, kw_only=True)
class Connecting:
    kubeconfig: str = flag("", "kubeconfig file; by default $KUBECONFIG, ~/.kube/config or the pod's service account")


@dataclass(frozen=True, kw_only=True)
class Serving:
    bind_address: str = flag("127.0.0.1", "address on which to serve /healthz, /livez, /readyz and /metrics")
    secure_port: int = flag(0, SECURE_PORT)
    tls_cert_file: str = flag("", "serving certificate; without one, plain HTTP is served")
    tls_private_key_file: str = flag("", "private key of --tls-cert-file")


@dataclass(frozen=True, kw_only=True)
class TlsOptions:
    """The flags that narrow what a TLS server accepts."""

    tls_min_version: str = flag(
        "",
        "oldest TLS version to accept, such as VersionTLS13; those before VersionTLS12 are always refused",
        choices=("VersionTLS10", "VersionTLS11", "VersionTLS12", "VersionTLS13", ""),
    )
    tls_cipher_suites: tuple[str, ...] = several("", "TLS 1.2 suites to allow, by Go's names; weak ones stay off")

    def __post_init__(self) -> None:
        if self.tls_cipher_suites:
            tlspolicy.check_suites(self.tls_cipher_suites)

    @property
    def restricts_tls(self) -> bool:
        return bool(self.tls_min_version or self.tls_cipher_suites)


@dataclass(frozen=True, kw_only=True)
class SecureServing(TlsOptions, Serving):
    """The flags that protect the endpoints of the scheduler and the controller manager. Each implies HTTPS."""

    cert_dir: str = flag("", "directory for a self-signed certificate, without --tls-cert-file")
    client_ca_file: str = flag("", "CA bundle that verifies client certificates")
    authentication_kubeconfig: str = flag("", "kubeconfig with which to review callers' tokens")
    authorization_kubeconfig: str = flag("", "kubeconfig with which to authorize callers")
    authorization_always_allow_paths: tuple[str, ...] = several(
        _HEALTH_PATHS, "paths that need no authorization; if this and the three flags above are unset, none does"
    )

    @property
    def restricts_callers(self) -> bool:
        has_other_paths = ",".join(self.authorization_always_allow_paths) != _HEALTH_PATHS
        files = (self.client_ca_file, self.authentication_kubeconfig, self.authorization_kubeconfig)
        return has_other_paths or any(files)

    @property
    def is_secured(self) -> bool:
        return self.restricts_tls or self.restricts_callers or bool(self.cert_dir)


@dataclass(frozen=True, kw_only=True)
class LeaderElection:
    """The ``--leader-elect*`` flags: of several replicas, only the holder of a Lease is active."""

    leader_elect: bool = flag(True, "elect a leader through a Lease, and be active only as the leader")
    leader_elect_lease_duration: float = period(
        "15s", "how long after the last renewal another candidate may take over", sign="positive"
    )
    leader_elect_renew_deadline: float = period(
        "10s", "how long a leader tries to renew before it gives up", sign="positive"
    )
    leader_elect_retry_period: float = period(
        "2s", "interval between attempts to acquire or renew the Lease", sign="positive"
    )
    leader_elect_sole_candidate: bool = flag(
        False, "no standby runs: keep leading past the renew deadline, until another holder is seen"
    )
    leader_elect_resource_name: str = flag("", "name of the Lease")
    leader_elect_resource_namespace: str = flag("kube-system", "namespace of the Lease")


def outgoing_address() -> str:
    """Return this host's source address for outgoing traffic, or 127.0.0.1 if it has no route."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(("192.0.2.1", 9))  # a documentation address; connecting a UDP socket sends nothing
            return str(probe.getsockname()[0])
        except OSError:
            return "127.0.0.1"
