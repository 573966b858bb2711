"""A self-signed serving certificate for ``--cert-dir``. Upstream: ``MaybeDefaultWithSelfSignedCerts``."""

import ipaddress

from minik8s.apiserver.options import Options
from minik8s.net.tls.selfsigned import write

_NAMES = ("localhost", "kubernetes", "kubernetes.default", "kubernetes.default.svc")


def generate(options: Options) -> None:
    """Write a certificate that is valid for a year, and its key, to the files that the options name."""
    service = ipaddress.ip_network(options.service_cluster_ip_range.split(",")[0])[1]
    addresses = {str(service), "127.0.0.1", options.advertise_address}
    write(options.tls_cert_file, options.tls_private_key_file, "kube-apiserver", _NAMES, addresses)
