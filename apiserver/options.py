"""The API server's flags, with upstream's names."""

import os
from collections.abc import Sequence
from dataclasses import dataclass

from minik8s.apiserver.identityoptions import IdentityOptions
from minik8s.componentbase.flags import flag, parse, period, several
from minik8s.componentbase.options import Logging, outgoing_address

_ISSUER = "https://kubernetes.default.svc.cluster.local"


def _port_range(text: str) -> tuple[int, int]:
    low, dash, high = text.partition("-")
    if not (dash and low.isdigit() and high.isdigit() and 0 < int(low) <= int(high) < 65536):
        raise ValueError(f"{text!r} is not like 30000-32767")
    return int(low), int(high)


@dataclass(frozen=True, kw_only=True)
class Options(IdentityOptions, Logging):
    """The API server's flags. An empty path means unset; durations are in seconds."""

    etcd_servers: tuple[str, ...] = several("", "URLs of the store's members", required=True)
    etcd_cafile: str = flag("", "CA of the store's certificates")
    etcd_certfile: str = flag("", "our client certificate for the store")
    etcd_keyfile: str = flag("", "its key")
    etcd_prefix: str = flag("/registry", "prefix of all keys in the store")
    bind_address: str = flag("0.0.0.0", "address to listen on")
    secure_port: int = flag(6443, "port to listen on")
    advertise_address: str = flag("", "address at which the cluster reaches this server; else one that it has")
    tls_cert_file: str = flag("", "the serving certificate; required without --cert-dir")
    tls_private_key_file: str = flag("", "its key")
    cert_dir: str = flag("", "directory with apiserver.crt and apiserver.key, which are generated if both are missing")
    allow_privileged: bool = flag(True, "accept privileged containers")
    endpoint_reconciler_type: str = flag(
        "lease", "lease, or none to stay out of the endpoints of the Service kubernetes", choices=("lease", "none")
    )
    client_ca_file: str = flag("", "CA of client certificates", required=True)
    service_cluster_ip_range: str = flag("10.96.0.0/16", "CIDR of the ClusterIPs, or two of both IP families")
    cluster_dns: str = flag(
        "", "ClusterIP of the Service kube-dns, where the nodes answer DNS; empty for no such Service"
    )
    default_storage_class: str = flag(
        "", "name of the default StorageClass that a new cluster gets, of directories on its nodes; empty for none"
    )
    default_ingress_class: str = flag(
        "", "name of the default IngressClass that a new cluster gets, served by our own controller; empty for none"
    )
    service_node_port_range: tuple[int, int] = flag("30000-32767", "ports for NodePort services", read=_port_range)
    service_account_issuers: tuple[str, ...] = several(
        _ISSUER, "iss of the tokens; of several the first one signs", name="service-account-issuer"
    )
    service_account_key_files: tuple[str, ...] = several("", "keys that verify tokens", name="service-account-key-file")
    service_account_signing_key_file: str = flag("", "key that signs tokens")
    service_account_jwks_uri: str = flag("", "where the discovery document says that the public keys are")
    service_account_extend_token_expiration: bool = flag(True, "let pods' tokens live on when they are not renewed")
    service_account_max_token_expiration: float = period("0", "the longest life of a token that may be asked for")
    api_audiences: tuple[str, ...] = several("", "audiences of tokens for this server; else the issuers")
    requestheader_client_ca_file: str = flag("", "CA of front proxies, who say in headers who asks")
    requestheader_allowed_names: tuple[str, ...] = several("", "common names of such proxies; else any")
    requestheader_username_headers: tuple[str, ...] = several("", "headers with the user, say X-Remote-User")
    requestheader_uid_headers: tuple[str, ...] = several("", "headers with the user's uid")
    requestheader_group_headers: tuple[str, ...] = several("", "headers with a group each")
    requestheader_extra_headers_prefix: tuple[str, ...] = several(
        "", "what headers with more about the user begin with"
    )
    proxy_client_cert_file: str = flag("", "our client certificate, as a front proxy, for aggregated API servers")
    proxy_client_key_file: str = flag("", "its key")
    token_auth_file: str = flag("", 'CSV of token,user,uid,"groups"')
    authorization_modes: tuple[str, ...] = several(
        "AlwaysAllow", "AlwaysAllow, AlwaysDeny, Node, RBAC, Webhook, in this order", name="authorization-mode"
    )
    kubelet_client_certificate: str = flag("", "our client certificate for the kubelets")
    kubelet_client_key: str = flag("", "its key")
    kubelet_certificate_authority: str = flag("", "CA of the kubelets' serving certificates")
    max_requests_inflight: int = flag(
        400, "reads served at a time: with the writes, the seats that priority levels share; 0 for no limit"
    )
    max_mutating_requests_inflight: int = flag(200, "writes served at a time; 0 for no limit")
    enabled_admission_plugins: tuple[str, ...] = several(
        "", "plugins to add to those that are on by default", name="enable-admission-plugins"
    )
    disabled_admission_plugins: tuple[str, ...] = several("", "plugins to leave out", name="disable-admission-plugins")
    admission_control_config_file: str = flag("", "YAML file with an AdmissionConfiguration")
    request_timeout: float = period("1m", "how long a request may take that is no watch and the like")
    encryption_provider_config: str = flag(
        "", "YAML file with an EncryptionConfiguration: what is encrypted in the store"
    )
    encryption_provider_config_automatic_reload: bool = flag(False, "read that file again whenever it has changed")
    audit_policy_file: str = flag("", "YAML file with a Policy of audit.k8s.io/v1: what is written of which request")
    audit_log_path: str = flag("", "file for those events, - for the standard output")
    audit_log_maxsize: int = flag(100, "MiB from which on the file moves aside")
    audit_log_maxbackup: int = flag(0, "older files to keep, 0 for all")
    audit_log_maxage: int = flag(0, "days to keep them, 0 for ever")
    audit_webhook_config_file: str = flag("", "kubeconfig of a server that gets those events")
    audit_webhook_batch_max_size: int = flag(400, "events that it gets at a time")
    audit_webhook_batch_max_wait: float = period("30s", "how long the first of them waits")
    event_ttl: float = period("1h", "how long events are kept")

    def __post_init__(self) -> None:
        if self.cert_dir and not (self.tls_cert_file or self.tls_private_key_file):
            object.__setattr__(self, "tls_cert_file", os.path.join(self.cert_dir, "apiserver.crt"))
            object.__setattr__(self, "tls_private_key_file", os.path.join(self.cert_dir, "apiserver.key"))
        if not self.advertise_address:
            object.__setattr__(self, "advertise_address", _reachable(self.bind_address))
        first, address = self.service_cluster_ip_range.split(",")[0], self.advertise_address
        if (":" in first) != (":" in address):  # the kubernetes Service could not route to this server
            raise ValueError(f'service IP family "{first}" must match public address family "{address}"')


class _CommandLine(Options):
    """Options parsed from a command line, which must name a serving certificate. Code that only builds the handlers
    needs none.
    """

    def __post_init__(self) -> None:
        super().__post_init__()
        if not (self.tls_cert_file and self.tls_private_key_file):
            raise ValueError("--tls-cert-file and --tls-private-key-file are required, or else --cert-dir")


def read(argv: Sequence[str] | None = None) -> Options:
    return parse(_CommandLine, argv, "apiserver", "Serves the Kubernetes API from an etcd v3 store.")


def _reachable(bind_address: str) -> str:
    """Return the bind address or, if that is a wildcard, the source address of outgoing traffic."""
    return outgoing_address() if bind_address in ("0.0.0.0", "::") else bind_address
