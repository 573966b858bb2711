"""Applies ``--tls-min-version`` and ``--tls-cipher-suites``, which take Go's names, to a server's TLS context.

They only ever narrow the default: a weak suite may be listed, as in the CIS benchmark, but is never offered.
"""

import re
import ssl
from collections.abc import Sequence

#: Go's names of the TLS 1.2 suites that we offer -> OpenSSL's.
_SUITES = {
    f"TLS_ECDHE_{key}_WITH_{go}": f"ECDHE-{key}-{openssl}"
    for key in ("ECDSA", "RSA")
    for go, openssl in (
        ("AES_128_GCM_SHA256", "AES128-GCM-SHA256"),
        ("AES_256_GCM_SHA384", "AES256-GCM-SHA384"),
        ("CHACHA20_POLY1305_SHA256", "CHACHA20-POLY1305"),
        ("CHACHA20_POLY1305", "CHACHA20-POLY1305"),
    )
}
#: As in Go, these are always on.
_TLS_13_SUITES = ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256")
_WEAK_SUITE = re.compile(
    r"TLS_(ECDHE_ECDSA|ECDHE_RSA|RSA)_WITH_((AES_128_CBC|AES_256_CBC|3DES_EDE_CBC|RC4_128)_SHA|AES_128_CBC_SHA256)"
    r"|TLS_RSA_WITH_AES_(128_GCM_SHA256|256_GCM_SHA384)"
)


def check_suites(names: Sequence[str]) -> None:
    """Raise ValueError for an unknown suite, or if all are weak."""
    strong = [name for name in names if not _WEAK_SUITE.fullmatch(name)]
    unknown = [name for name in strong if name not in _SUITES and name not in _TLS_13_SUITES]
    if unknown or not strong:
        problem = f"unknown suite {unknown[0]}" if unknown else "weak suites are never offered"
        raise ValueError(f"--tls-cipher-suites: {problem}; choose from {', '.join(_SUITES)}")


def restrict(context: ssl.SSLContext, min_version: str, suites: Sequence[str]) -> None:
    """Restrict a context to the values of the two flags; an empty one changes nothing."""
    ciphers = [_SUITES[name] for name in suites if name in _SUITES]
    if ciphers:
        context.set_ciphers(":".join(ciphers))
    if min_version == "VersionTLS13" or (suites and not ciphers):
        context.minimum_version = ssl.TLSVersion.TLSv1_3
