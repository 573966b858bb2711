"""Explains a certificate that is not valid by this machine's clock, as after a long pause or a jump of the clock."""

import datetime
import shlex
import ssl
from collections.abc import Iterable, Mapping
from pathlib import Path

from cryptography import x509

from minik8s.cluster.certs import keyfiles

#: OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED.
_CLOCK_ERRORS = (9, 10)
_CLUSTER_FILES = ("ca.crt", "apiserver.crt", "admin.crt")


def period(certificate: x509.Certificate) -> str:
    """Describe when a certificate is valid."""
    return f"valid from {_format(certificate.not_valid_before_utc)} to {_format(certificate.not_valid_after_utc)}"


def clock() -> str:
    """Describe the current time."""
    return f"this machine's clock says {_format(_now())}"


def implausible_clock(pki: Path, authorities: Iterable[str] = keyfiles.AUTHORITIES, *, may_redate: bool = True) -> str:
    """Return the cause and remedy if the time is before a CA in a cluster's ``pki`` folder was made, else ``""``.

    ``may_redate`` is false where ``up`` would not make a removed CA certificate again, as on a machine that joined.
    """
    early = {}
    for name in authorities:
        file = pki / f"{name}.crt"
        if (certificate := keyfiles.read_certificate(file)) and _now() < certificate.not_valid_before_utc:
            early[file] = certificate
    if not early:
        return ""
    file, certificate = next(iter(early.items()))
    problem = f"{file} is not yet valid: it is {period(certificate)}, and {clock()}; set the clock"
    if may_redate and all(each.issuer == each.subject for each in early.values()):
        problem += f"; if it is right, mk8s up dates the CAs anew after: {shlex.join(['rm', *map(str, early)])}"
    return problem


def of_cluster(pki: Path, name: str) -> str:
    """Return the cause and remedy if a certificate in a cluster's ``pki`` folder is not valid now, else ``""``."""
    if problem := implausible_clock(pki, may_redate=False):
        return f"{problem}; if it is right: mk8s up --name {name}"
    files = [pki / file for file in _CLUSTER_FILES]
    cause = _first_invalid({str(file): file.read_bytes() for file in files if file.exists()})
    if not cause:
        return ""
    return f"{cause}; if the clock is wrong, set it; otherwise renew the certificates: mk8s up --name {name}"


def of_worker(pki: Path, name: str) -> str:
    """Like :func:`of_cluster`, on a worker. It has no CA key, and needs a valid certificate to ask for the next."""
    if not (cause := _first_invalid({str(file): file.read_bytes() for file in sorted(pki.glob("*.crt"))})):
        return ""
    leave = f"mk8s down --name {name} --leave, which sets this node's volumes aside"
    return f"{cause}; if the clock is wrong, set it; otherwise join the cluster anew, after {leave}"


def of_connection(error: BaseException, authority: bytes, client: bytes) -> str:
    """Return the cause and remedy if the time explains a failed connection, else ``""``.

    ``authority`` and ``client`` are the kubeconfig's PEM certificates.
    """
    cause = _first_invalid({"the kubeconfig's CA": authority, "the kubeconfig's client certificate": client})
    reason = error.__cause__
    if not cause and isinstance(reason, ssl.SSLCertVerificationError) and reason.verify_code in _CLOCK_ERRORS:
        cause = f"the server's certificate is not valid now, and {clock()}"
    if not cause:
        return ""
    return f"{cause}; if the clock is wrong, set it; otherwise 'mk8s up' renews a minik8s cluster's certificates"


def _first_invalid(bundles: Mapping[str, bytes]) -> str:
    """Describe the first PEM bundle, given by name, in which no certificate is valid now."""
    now = _now()
    for name, pem in bundles.items():
        try:
            certificates = x509.load_pem_x509_certificates(pem)
        except ValueError:
            continue  # absent or damaged, which has nothing to do with the clock
        if not any(
            certificate.not_valid_before_utc <= now <= certificate.not_valid_after_utc for certificate in certificates
        ):
            state = "is not yet valid" if now < certificates[0].not_valid_before_utc else "has expired"
            return f"{name} {state}: it is {period(certificates[0])}, and {clock()}"
    return ""


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)


def _format(moment: datetime.datetime) -> str:
    return f"{moment:%Y-%m-%d %H:%M:%S} UTC"
