"""TLS certificates from Secrets, chosen by the name that a client asks for (SNI)."""

import base64
import ssl
from collections.abc import Iterable

from minik8s.addons.ingress.routes import by_age, http_paths
from minik8s.apimachinery.meta import Object
from minik8s.net.listeners import CIPHERS
from minik8s.net.tls.tlsalerts import AlertingContext
from minik8s.net.tls.tlsfiles import TlsFiles
from minik8s.util.host import system

SECRET_TYPE = "kubernetes.io/tls"


class BadSecret(ValueError):
    """A TLS Secret is missing or unusable. The message is shown to its author."""


def wanted(ingresses: Iterable[Object]) -> dict[str, str]:
    """Map each TLS host (``*.`` for a wildcard) to the ``namespace/name`` of its Secret. The oldest Ingress wins.

    A TLS entry without hosts applies to the hosts of the Ingress's rules.
    """
    secrets: dict[str, str] = {}
    for ingress in by_age(ingresses):
        namespace = ingress["metadata"]["namespace"]
        for entry in (ingress.get("spec") or {}).get("tls") or ():
            if not entry.get("secretName"):
                continue  # TLS is terminated in front of us
            for host in entry.get("hosts") or [host for host, _ in http_paths(ingress)]:
                secrets.setdefault(host.lower(), f"{namespace}/{entry['secretName']}")
    return secrets


def context(certificate: bytes, key: bytes) -> ssl.SSLContext:
    """Build a server TLS context from a PEM certificate and key. Raises :class:`BadSecret` if they are invalid."""
    tls = AlertingContext(ssl.PROTOCOL_TLS_SERVER)
    tls.minimum_version = ssl.TLSVersion.TLSv1_2
    tls.set_ciphers(CIPHERS)
    tls.set_alpn_protocols(["http/1.1"])
    try:
        with system.secret_file(certificate + b"\n" + key) as path:
            tls.load_cert_chain(path, password=_refuse_encrypted)
    except BadSecret:
        raise
    except (ssl.SSLError, ValueError) as error:
        reason = getattr(error, "reason", None) or "unreadable"
        raise BadSecret(f"tls.crt and tls.key are not a valid certificate and key pair ({reason})") from None
    except OSError as error:
        raise BadSecret(f"tls.crt and tls.key could not be loaded: {error.strerror}") from None
    return tls


def _refuse_encrypted() -> str:
    """Password callback that rejects encrypted keys, whose decryption could take arbitrarily long."""
    raise BadSecret("tls.crt and tls.key are not a valid certificate and key pair (the key is encrypted)")


def context_of(secret: Object | None) -> ssl.SSLContext:
    """Build a server TLS context from a Secret. Raises :class:`BadSecret` if it is missing or invalid."""
    if secret is None:
        raise BadSecret(f"there is no such Secret of type {SECRET_TYPE}")
    data = secret.get("data") or {}
    try:
        certificate = base64.b64decode(data["tls.crt"])
        key = base64.b64decode(data["tls.key"])
    except KeyError, ValueError:
        raise BadSecret("it has no tls.crt and tls.key") from None
    from minik8s.addons.ingress import chain  # noqa: PLC0415

    try:
        certificate = chain.check(certificate)
    except ValueError as error:
        raise BadSecret(str(error)) from None
    return context(certificate, key)


class Certificates:
    """Selects a TLS context by SNI name, falling back to ``default``.

    Servers listen with the context ``front``. With ``deep``, a wildcard matches any number of labels.
    """

    def __init__(self, default: TlsFiles, *, deep: bool = False) -> None:
        self.front = default.context()
        self.front.sni_callback = self._select_context
        self._default = default
        self._deep = deep
        self._by_host: dict[str, ssl.SSLContext] = {}
        #: By the Secret's key: its resourceVersion, and the outcome of loading that version.
        self._versions: dict[str, str] = {}
        self._loaded: dict[str, ssl.SSLContext | BadSecret] = {}

    def update(self, hosts: dict[str, str], secrets: dict[str, Object | None]) -> None:
        """Replace the certificates. ``hosts`` comes from :func:`wanted`, and ``secrets`` has each Secret it names."""
        self.forget(self._loaded.keys() - secrets.keys())
        self.replace(list(self._by_host), hosts, secrets)

    def replace(self, outdated: Iterable[str], hosts: dict[str, str], secrets: dict[str, Object | None]) -> None:
        """Like :meth:`update`, but keep the certificates of all hosts that are not ``outdated``."""
        for key, secret in secrets.items():
            version = secret["metadata"]["resourceVersion"] if secret else ""
            if self._versions.get(key) != version:
                self._versions[key] = version
                self._loaded[key] = _context_or_error(secret)
        for host in outdated:
            self._by_host.pop(host, None)
        outcomes = {host: self._loaded.get(key) for host, key in hosts.items()}
        self._by_host |= {host: tls for host, tls in outcomes.items() if isinstance(tls, ssl.SSLContext)}

    def forget(self, keys: Iterable[str]) -> None:
        """Drop what was loaded from these Secrets, which no host uses any more."""
        for key in keys:
            self._versions.pop(key, None)
            self._loaded.pop(key, None)

    def error(self, key: str) -> str:
        """Return the error from loading the Secret with this key, or an empty string."""
        outcome = self._loaded.get(key)
        return str(outcome) if isinstance(outcome, BadSecret) else ""

    @staticmethod
    def problem(secret: Object | None) -> str:
        """Validate a TLS Secret without using it. Return the error message, or an empty string."""
        outcome = _context_or_error(secret)
        return str(outcome) if isinstance(outcome, BadSecret) else ""

    def _select_context(self, connection: ssl.SSLObject, name: str | None, _: ssl.SSLContext) -> None:
        """Switch a connection to the certificate of the most specific host that covers its SNI name."""
        name = (name or "").lower()
        wildcards = [f"*.{name.partition('.')[2]}"]
        while self._deep and wildcards[-1].count(".") > 1:
            wildcards.append(f"*.{wildcards[-1].split('.', 2)[2]}")
        contexts = (self._by_host[host] for host in (name, *wildcards, "") if host in self._by_host)
        connection.context = next(contexts, None) or self._default.context()


def _context_or_error(secret: Object | None) -> ssl.SSLContext | BadSecret:
    try:
        return context_of(secret)
    except BadSecret as error:
        return error
