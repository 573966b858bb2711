"""TLS certificates from Secrets, chosen by the name that a client asks for (SNI)."""

import base64
import ssl
from collections.abc import Iterable

from minik8s.addons.ingress.routes import by_age, http_paths
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.auth.tlsfiles import TlsFiles
from minik8s.componentbase.host import system
from minik8s.componentbase.net.connection import CIPHERS

SECRET_TYPE = "kubernetes.io/tls"
#: Handshakes block the event loop: signing takes 10 ms with an RSA key of this size, and a second with four times the
#: bits.
_MAX_RSA_BITS = 4096


class BadSecret(ValueError):
    """A TLS Secret is missing or unusable. The message is shown to its author."""


def wanted(ingresses: Iterable[Object]) -> dict[str, str]:
    """Map each TLS host (``*.`` for a wildcard) to the ``namespace/name`` of its Secret. The oldest Ingress wins.

    A TLS entry without hosts applies to the hosts of the Ingress's rules.
    """
    found: dict[str, str] = {}
    for ingress in by_age(ingresses):
        namespace = ingress["metadata"]["namespace"]
        for entry in (ingress.get("spec") or {}).get("tls") or ():
            if not entry.get("secretName"):
                continue  # TLS is terminated in front of us
            for host in entry.get("hosts") or [host for host, _ in http_paths(ingress)]:
                found.setdefault(host.lower(), f"{namespace}/{entry['secretName']}")
    return found


def context(certificate: bytes, key: bytes) -> ssl.SSLContext:
    """Build a server TLS context from a PEM certificate and key. Raises :class:`BadSecret` if they are invalid."""
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    made.minimum_version = ssl.TLSVersion.TLSv1_2
    made.set_ciphers(CIPHERS)
    made.set_alpn_protocols(["http/1.1"])
    try:
        with system.secret_file(certificate + b"\n" + key) as path:
            made.load_cert_chain(path, password=_refuse_encrypted)
    except BadSecret:
        raise
    except (ssl.SSLError, OSError, ValueError) as error:
        reason = getattr(error, "reason", None) or "unreadable"
        raise BadSecret(f"tls.crt and tls.key are not a valid certificate and key pair ({reason})") from None
    return made


def _refuse_encrypted() -> str:
    """Password callback that rejects encrypted keys, whose decryption could take arbitrarily long."""
    raise BadSecret("tls.crt and tls.key are not a valid certificate and key pair (the key is encrypted)")


def _checked(certificates: bytes) -> bytes:
    """Return the certificate chain if its leaf key is of a supported type and size. Raises :class:`BadSecret`
    otherwise.
    """
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.asymmetric import rsa
    from cryptography.hazmat.primitives.serialization import Encoding

    try:
        chain = x509.load_pem_x509_certificates(certificates)
        key = chain[0].public_key()
    except (ValueError, UnsupportedAlgorithm):
        raise BadSecret(
            "tls.crt and tls.key are not a valid certificate and key pair (tls.crt is unreadable)"
        ) from None
    if isinstance(key, rsa.RSAPublicKey) and key.key_size > _MAX_RSA_BITS:
        raise BadSecret(f"its key has {key.key_size} bits, but at most {_MAX_RSA_BITS} are supported")
    return b"".join(one.public_bytes(Encoding.PEM) for one in chain)


def context_of(secret: Object | None) -> ssl.SSLContext:
    """Build a server TLS context from a Secret. Raises :class:`BadSecret` if it is missing or invalid."""
    if secret is None:
        raise BadSecret(f"there is no such Secret of type {SECRET_TYPE}")
    data = secret.get("data") or {}
    try:
        certificate, key = base64.b64decode(data["tls.crt"]), base64.b64decode(data["tls.key"])
    except (KeyError, ValueError):
        raise BadSecret("it has no tls.crt and tls.key") from None
    return context(_checked(certificate), key)


class Certificates:
    """Selects a TLS context by SNI name, falling back to ``default``.

    With ``deep``, a wildcard matches any number of labels.
    """

    def __init__(self, default: TlsFiles, *, deep: bool = False) -> None:
        self.front = default.context()
        self._default = default
        self._deep = deep
        self._by_host: dict[str, ssl.SSLContext] = {}
        self._made: dict[str, tuple[str, ssl.SSLContext | BadSecret]] = {}
        self.front.sni_callback = self._choose

    def update(self, hosts: dict[str, str], secrets: dict[str, Object | None]) -> None:
        """Replace the certificates. ``hosts`` is the result of :func:`wanted`; ``secrets`` holds every Secret that it
        names.
        """
        made = {}
        for key, secret in secrets.items():
            version = secret["metadata"]["resourceVersion"] if secret else ""
            known = self._made.get(key)
            made[key] = known if known is not None and known[0] == version else (version, _try(secret))
        self._made = made
        found = {host: made[key][1] for host, key in hosts.items() if key in made}
        self._by_host = {host: one for host, one in found.items() if isinstance(one, ssl.SSLContext)}

    def wrong(self, key: str) -> str:
        """Return the error from loading the Secret with this key, or an empty string."""
        found = self._made.get(key)
        return str(found[1]) if found is not None and isinstance(found[1], BadSecret) else ""

    @staticmethod
    def problem(secret: Object | None) -> str:
        """Validate a TLS Secret without using it. Return the error message, or an empty string."""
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
