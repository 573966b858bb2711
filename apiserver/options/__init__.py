"""The API server's flags, with upstream's names."""

import os
from collections.abc import Sequence
from dataclasses import dataclass
from typing import override

from minik8s.apiserver.options.identity import IdentityOptions
from minik8s.apiserver.options.upstreamflags import UpstreamFlags
from minik8s.componentbase.flags import flag, parse, period, several
from minik8s.componentbase.options import Logging, TlsOptions, outgoing_address

_ISSUER = "https://kubernetes.default.svc.cluster.local"
_MAX_GOAWAY_CHANCE = 0.02


def _port_range(text: str) -> tuple[int, int]:
    low, dash, high = text.partition("-")
    if not (dash and low.isdigit() and high.isdigit() and 0 < int(low) <= int(high) < 65536):
        raise ValueError(f"{text!r} is not like 30000-32767")
    return int(low), int(high)


def _goaway_chance(text: str) -> float:
    chance = float(text)
    if not 0 <= chance <= _MAX_GOAWAY_CHANCE:
        raise ValueError(f"{text} is not between 0 and {_MAX_GOAWAY_CHANCE}")
    return chance


@dataclass(frozen=True, kw_only=True)
class Options(UpstreamFlags, IdentityOptions, TlsOptions, Logging):
    """The API server's flags. An empty path means unset; durations are in seconds."""

    etcd_servers: tuple[str, ...] = several("", "URLs of the store's members", required=True)
    etcd_cafile: str = flag("", "CA certificate that verifies the store")
    etcd_certfile: str = flag("", "client certificate for the store")
    etcd_keyfile: str = flag("", "key of the client certificate for the store")
    etcd_cluster_id_file: str = flag("", "file that records the store's ID, to refuse other stores after a restart too")
    etcd_prefix: str = flag("/registry", "prefix of all keys in the store")
    bind_address: str = flag("0.0.0.0", "address to listen on, or several separated by commas")
    secure_port: int = flag(6443, "port to listen on")
    disable_http2_serving: bool = flag(False, "serve only HTTP/1.1")
    http2_max_streams_per_connection: int = flag(0, "concurrent requests on one HTTP/2 connection; 0 for 100")
    goaway_chance: float = flag(
        "0", "share of HTTP/2 requests after which the client is told to reconnect, up to 0.02", read=_goaway_chance
    )
    advertise_address: str = flag(
        "", "address at which the cluster reaches this server (default: an address of this host)"
    )
    advertise_port: int = flag(0, "port at which the cluster reaches this server, if not --secure-port")
    tls_cert_file: str = flag("", "the serving certificate; required without --cert-dir")
    tls_private_key_file: str = flag("", "key of the serving certificate")
    cert_dir: str = flag("", "directory with apiserver.crt and apiserver.key, which are generated if both are missing")
    allow_privileged: bool = flag(True, "accept privileged containers")
    endpoint_reconciler_type: str = flag(
        "lease", "lease, or none to stay out of the endpoints of the Service kubernetes", choices=("lease", "none")
    )
    client_ca_file: str = flag("", "CA certificate that verifies client certificates", required=True)
    service_cluster_ip_range: str = flag("10.96.0.0/16", "CIDR of the ClusterIPs, or two of both IP families")
    cluster_dns: str = flag(
        "", "ClusterIP of the kube-dns Service, at which the nodes serve DNS; empty to create no such Service"
    )
    default_storage_class: str = flag(
        "", "name of the default StorageClass (local directories) to create in a new cluster; empty for none"
    )
    default_ingress_class: str = flag(
        "", "name of the default IngressClass (the built-in controller) to create in a new cluster; empty for none"
    )
    network_policies_enforced: bool = flag(True, "false to warn whoever creates a NetworkPolicy that it has no effect")
    refuse_network_policies: bool = flag(False, "refuse new NetworkPolicies, because the nodes cannot enforce them")
    userspace_proxies: bool = flag(False, "refuse Services that newly need SCTP or externalTrafficPolicy Local")
    service_node_port_range: tuple[int, int] = flag("30000-32767", "ports for NodePort services", read=_port_range)
    service_account_issuers: tuple[str, ...] = several(
        _ISSUER, "accepted issuers of service account tokens; new tokens get the first", name="service-account-issuer"
    )
    service_account_key_files: tuple[str, ...] = several(
        "", "files with the keys that verify service account tokens", name="service-account-key-file"
    )
    service_account_signing_key_file: str = flag("", "file with the key that signs service account tokens")
    service_account_jwks_uri: str = flag("", "URL of the public keys to publish in the OpenID discovery document")
    service_account_extend_token_expiration: bool = flag(
        True, "extend pods' tokens to one year, for clients that never reload them"
    )
    service_account_max_token_expiration: float = period("0", "longest lifetime of a requested token; 0 for no limit")
    api_audiences: tuple[str, ...] = several("", "token audiences that this server accepts (default: the issuers)")
    requestheader_client_ca_file: str = flag(
        "", "CA certificate that verifies front proxies, which name the user in headers"
    )
    requestheader_allowed_names: tuple[str, ...] = several("", "allowed common names of front proxies (default: any)")
    requestheader_username_headers: tuple[str, ...] = several(
        "", "headers that hold the user name, such as X-Remote-User"
    )
    requestheader_uid_headers: tuple[str, ...] = several("", "headers that hold the user's UID")
    requestheader_group_headers: tuple[str, ...] = several("", "headers that each hold one group")
    requestheader_extra_headers_prefix: tuple[str, ...] = several(
        "", "prefixes of the headers that hold the user's extra attributes"
    )
    proxy_client_cert_file: str = flag("", "front-proxy client certificate to present to aggregated API servers")
    proxy_client_key_file: str = flag("", "key of the front-proxy client certificate")
    anonymous_auth: bool = flag(True, "accept requests without credentials as system:anonymous")
    token_auth_file: str = flag("", 'CSV of token,user,uid,"groups"')
    authorization_modes: tuple[str, ...] = several(
        "AlwaysAllow", "AlwaysAllow, AlwaysDeny, Node, RBAC, Webhook, in this order", name="authorization-mode"
    )
    kubelet_client_certificate: str = flag("", "client certificate for the kubelets")
    kubelet_client_key: str = flag("", "key of the client certificate for the kubelets")
    kubelet_certificate_authority: str = flag("", "CA of the kubelets' serving certificates")
    kubelet_refusal: str = flag("", "why this server cannot reach kubelets; logs, exec and the like then fail with it")
    kubelet_preferred_address_types: tuple[str, ...] = several(
        "InternalIP,ExternalIP,Hostname,InternalDNS,ExternalDNS", "types of Node address at which to reach a kubelet"
    )
    max_requests_inflight: int = flag(
        400, "concurrent reads; with the mutating limit, the total seats of all priority levels; 0 for no limit"
    )
    max_mutating_requests_inflight: int = flag(200, "concurrent writes; 0 for no limit")
    enabled_admission_plugins: tuple[str, ...] = several(
        "", "admission plugins to enable besides the default ones", name="enable-admission-plugins"
    )
    disabled_admission_plugins: tuple[str, ...] = several(
        "", "admission plugins to disable", name="disable-admission-plugins"
    )
    admission_control_config_file: str = flag("", "YAML file with an AdmissionConfiguration")
    request_timeout: float = period("1m", "timeout for requests other than watches and streams", sign="positive")
    encryption_provider_config: str = flag("", "YAML file with an EncryptionConfiguration for data at rest")
    encryption_provider_config_automatic_reload: bool = flag(
        False, "reload the encryption configuration when its file changes"
    )
    audit_policy_file: str = flag("", "YAML file with an audit.k8s.io/v1 Policy")
    audit_log_path: str = flag("", "file to write audit events to; - for standard output")
    audit_log_maxsize: int = flag(100, "size in MiB at which the audit log is rotated")
    audit_log_maxbackup: int = flag(0, "number of rotated audit logs to keep; 0 for all")
    audit_log_maxage: int = flag(0, "days to keep rotated audit logs; 0 for no limit")
    audit_webhook_config_file: str = flag("", "kubeconfig of the webhook that receives audit events")
    audit_webhook_batch_max_size: int = flag(400, "most audit events in one webhook request", sign="positive")
    audit_webhook_batch_max_wait: float = period(
        "30s", "how long to wait before sending a partial batch of audit events", sign="positive"
    )
    event_ttl: float = period("1h", "how long events are kept")
    enable_resource_metrics: bool = flag(True, "serve metrics.k8s.io while no extension API server does")
    enable_dashboard: bool = flag(True, "serve the files of mk8s dashboard at /dashboard/")
    enable_fault_injection: bool = flag(
        False, "serve /debug/faults, through which an administrator can disturb clients"
    )
    fault_injection_settings: str = flag("{}", "the faults to inject from the start, as the JSON of PUT /debug/faults")
    fault_injection_log: str = flag("", "file to which each injected fault is appended, as a line of JSON")
    given: frozenset[str] = frozenset()

    @override
    def __post_init__(self) -> None:
        super().__post_init__()
        if self.authentication_config and any(name.startswith("oidc_") for name in self.given):
            raise ValueError("--authentication-config and the --oidc-* flags are mutually exclusive")
        if self.cert_dir and not (self.tls_cert_file or self.tls_private_key_file):
            object.__setattr__(self, "tls_cert_file", os.path.join(self.cert_dir, "apiserver.crt"))
            object.__setattr__(self, "tls_private_key_file", os.path.join(self.cert_dir, "apiserver.key"))
        if not self.advertise_address:
            object.__setattr__(self, "advertise_address", _reachable(self.bind_address.partition(",")[0]))
        first = self.service_cluster_ip_range.split(",")[0]
        address = self.advertise_address
        if (":" in first) != (":" in address):  # the kubernetes Service could not route to this server
            raise ValueError(f'service IP family "{first}" must match public address family "{address}"')


class _CommandLine(Options):
    """Options parsed from a command line, which must name a serving certificate. Code that only builds the handlers
    needs none.
    """

    @override
    def __post_init__(self) -> None:
        super().__post_init__()
        if not (self.tls_cert_file and self.tls_private_key_file):
            raise ValueError("--tls-cert-file and --tls-private-key-file are required, or else --cert-dir")


def read(argv: Sequence[str] | None = None) -> Options:
    return parse(_CommandLine, argv, "apiserver", "Serves the Kubernetes API from an etcd v3 store.")


def _reachable(bind_address: str) -> str:
    """Return the bind address or, if that is a wildcard, the source address of outgoing traffic."""
    return outgoing_address() if bind_address in ("0.0.0.0", "::") else bind_address
