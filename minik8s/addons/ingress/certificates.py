"""TLS certificates from Secrets, chosen by the name that a client asks for (SNI)."""

import base64
import os
import ssl
from collections.abc import Iterable

from minik8s.addons.ingress.routes import by_age, http_paths
from minik8s.apimachinery.meta import Object
from minik8s.componentbase import syscalls
from minik8s.componentbase.connection import CIPHERS
from minik8s.componentbase.tlsfiles import TlsFiles

SECRET_TYPE = "kubernetes.io/tls"
#: Each handshake signs with the key while everybody waits: 10 ms with so many bits of RSA, a second with four times as many.
_MAX_RSA_BITS = 4096


class BadSecret(ValueError):
    """In words for whoever made it."""


def wanted(ingresses: Iterable[Object]) -> dict[str, str]:
    """Host (``*.`` for a wildcard) -> ``namespace/name`` of its Secret; the oldest Ingress that names the host decides.

    An entry without hosts is for those of the Ingress' rules.
    """
    found: dict[str, str] = {}
    for ingress in by_age(ingresses):
        namespace = ingress["metadata"]["namespace"]
        for entry in (ingress.get("spec") or {}).get("tls") or ():
            if not entry.get("secretName"):
                continue  # for those who end TLS before us
            for host in entry.get("hosts") or [host for host, _ in http_paths(ingress)]:
                found.setdefault(host.lower(), f"{namespace}/{entry['secretName']}")
    return found


def context(certificate: bytes, key: bytes) -> ssl.SSLContext:
    """Raises :class:`BadSecret`."""
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    made.minimum_version = ssl.TLSVersion.TLSv1_2
    made.set_ciphers(CIPHERS)
    made.set_alpn_protocols(["http/1.1"])
    # The library reads files only. This one has no name and is never written to a disk.
    descriptor = syscalls.memfd_create("tls")
    try:
        os.write(descriptor, certificate + b"\n" + key)
        made.load_cert_chain(f"/proc/self/fd/{descriptor}", password=_refuse_encrypted)
    except BadSecret:
        raise
    except (ssl.SSLError, OSError, ValueError) as error:
        reason = getattr(error, "reason", None) or "unreadable"
        raise BadSecret(f"tls.crt and tls.key are no certificate with its key ({reason})") from None
    finally:
        os.close(descriptor)
    return made


def _refuse_encrypted() -> str:
    """Asked for the password: to try one could take as long as whoever encrypted the key wishes."""
    raise BadSecret("tls.crt and tls.key are no certificate with its key (the key is encrypted)")


def _checked(certificates: bytes) -> bytes:
    """The same chain, whose first certificate has a key that costs little to use. Raises :class:`BadSecret`."""
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.asymmetric import rsa
    from cryptography.hazmat.primitives.serialization import Encoding

    try:
        chain = x509.load_pem_x509_certificates(certificates)
        key = chain[0].public_key()
    except (ValueError, UnsupportedAlgorithm):
        raise BadSecret("tls.crt and tls.key are no certificate with its key (tls.crt is unreadable)") from None
    if isinstance(key, rsa.RSAPublicKey) and key.key_size > _MAX_RSA_BITS:
        raise BadSecret(f"its key has {key.key_size} bits, which makes all others wait: use {_MAX_RSA_BITS} at most")
    return b"".join(one.public_bytes(Encoding.PEM) for one in chain)


def context_of(secret: Object | None) -> ssl.SSLContext:
    """Raises :class:`BadSecret`."""
    if secret is None:
        raise BadSecret(f"there is no such Secret of type {SECRET_TYPE}")
    data = secret.get("data") or {}
    try:
        certificate, key = base64.b64decode(data["tls.crt"]), base64.b64decode(data["tls.key"])
    except (KeyError, ValueError):
        raise BadSecret("it has no tls.crt and tls.key") from None
    return context(_checked(certificate), key)


class Certificates:
    """``default`` is the listener's context and whoever names no host that we know gets it; the others take its place.

    ``deep``: a wildcard is for any number of labels.
    """

    def __init__(self, default: TlsFiles, *, deep: bool = False) -> None:
        self.front, self._default, self._deep = default.context(), default, deep
        self._by_host: dict[str, ssl.SSLContext] = {}
        self._made: dict[str, tuple[str, ssl.SSLContext | BadSecret]] = {}
        self.front.sni_callback = self._choose

    def update(self, hosts: dict[str, str], secrets: dict[str, Object | None]) -> None:
        """``hosts`` as :func:`wanted` finds them; ``secrets`` has all that it names."""
        made = {}
        for key, secret in secrets.items():
            version = secret["metadata"]["resourceVersion"] if secret else ""
            known = self._made.get(key)
            made[key] = known if known is not None and known[0] == version else (version, _try(secret))
        self._made = made
        found = {host: made[key][1] for host, key in hosts.items() if key in made}
        self._by_host = {host: one for host, one in found.items() if isinstance(one, ssl.SSLContext)}

    def wrong(self, key: str) -> str:
        """What is the matter with a Secret; empty when nothing is."""
        found = self._made.get(key)
        return str(found[1]) if found is not None and isinstance(found[1], BadSecret) else ""

    @staticmethod
    def problem(secret: Object | None) -> str:
        """What is the matter with a Secret that nobody uses yet."""
        found = _try(secret)
        return str(found) if isinstance(found, BadSecret) else ""

    def _choose(self, connection: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
        name = (name or "").lower()
        wildcards = [f"*.{name.partition('.')[2]}"]
        while self._deep and wildcards[-1].count(".") > 1:
            wildcards.append(f"*.{wildcards[-1].split('.', 2)[2]}")
        found = next((one for host in (name, *wildcards, "") if (one := self._by_host.get(host))), None)
        connection.context = found or self._default.context()


def _try(secret: Object | None) -> ssl.SSLContext | BadSecret:
    try:
        return context_of(secret)
    except BadSecret as error:
        return error
