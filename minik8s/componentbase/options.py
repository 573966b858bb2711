"""The flags that components share, with upstream's names. Each component's own ``options.py`` builds on these."""

from dataclasses import dataclass

from minik8s.componentbase.flags import flag, period

#: For components that serve only their health at another port each.
SECURE_PORT = "port of the same; 0 picks a free one"


@dataclass(frozen=True, kw_only=True)
class Logging:
    verbosity: int = flag(0, "log verbosity; 4 and more is debugging", name="v")


@dataclass(frozen=True, kw_only=True)
class Connecting:
    kubeconfig: str = flag("", "how to reach the API server; else $KUBECONFIG, ~/.kube/config, the pod's account")


@dataclass(frozen=True, kw_only=True)
class Serving:
    bind_address: str = flag("127.0.0.1", "where /healthz, /livez, /readyz and /metrics listen")
    secure_port: int = flag(0, SECURE_PORT)
    tls_cert_file: str = flag("", "certificate of the server; plain HTTP without")
    tls_private_key_file: str = flag("", "its key")


@dataclass(frozen=True, kw_only=True)
class LeaderElection:
    """Several may run, one works: who holds the Lease."""

    leader_elect: bool = flag(True, "only work while holding the Lease")
    leader_elect_lease_duration: float = period("15s", "how long others wait for a leader that is silent")
    leader_elect_renew_deadline: float = period("10s", "how long a leader tries to renew before it gives up")
    leader_elect_retry_period: float = period("2s", "how long to wait between two tries")
    leader_elect_sole_candidate: bool = flag(
        False, "no standby runs: keep leading past the renew deadline, until another holder is seen"
    )
    leader_elect_resource_name: str = flag("", "name of the Lease")
    leader_elect_resource_namespace: str = flag("kube-system", "namespace of the Lease")


def outgoing_address() -> str:
    """The address that a packet to the outside would carry; loopback on a machine without a route."""
    import socket

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(("192.0.2.1", 9))  # sends nothing
            return str(probe.getsockname()[0])
        except OSError:
            return "127.0.0.1"
