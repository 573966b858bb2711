"""Front-proxy authentication: a proxy with a trusted client certificate names the user in headers
(``--requestheader-*``).

Proxies have their own CA, so a proxy is recognized by the root of its verified certificate chain. This module is
imported only if that CA is configured.
"""

import ssl
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import orjson

from minik8s.apimachinery import errors
from minik8s.apiserver.authentication import x509
from minik8s.apiserver.options import Options
from minik8s.apiserver.request import Request
from minik8s.apiserver.user import AUTHENTICATED_GROUP, User
from minik8s.componentbase.auth.tlsfiles import TlsFiles

#: ``_ssl.ENCODING_DER``
_DER = 2


class FrontProxy:
    """Authenticates front proxies and ordinary client certificates. Raises ValueError for an unreadable CA file."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self._proxy_cas = _load_cas(options.requestheader_client_ca_file)
        self._client_cas = _load_cas(options.client_ca_file)

    def authenticate(self, connection: Any, request: Request) -> User | None:
        """Return the user of a client certificate, or the user that a trusted proxy's headers name.

        Return None if there is no certificate, or if a proxy names no user but passes a token. Raises 401 for a
        certificate that is valid for neither role.
        """
        user: User | None = connection.user(self._certificate_roles)
        if not isinstance(user, _CertificateRoles):
            return user
        if user.is_proxy and (named_user := self._user_from_headers(request)) is not None:
            return named_user
        if user.client_user is None and not request.header(b"authorization"):
            raise errors.unauthorized()
        return user.client_user

    def _certificate_roles(self, tls: Any) -> User | None:
        """Work out whether the connection's certificate belongs to a client, a front proxy, or both."""
        user = x509.user_of(tls)
        certificate = tls.getpeercert() if tls is not None else None
        if not certificate:
            return None
        root = _root_certificate(tls)
        names = [value for part in certificate["subject"] for attribute, value in part if attribute == "commonName"]
        allowed = self._options.requestheader_allowed_names
        has_allowed_name = not allowed or any(name in allowed for name in names)
        is_proxy = _is_trusted_root(self._proxy_cas, root) and has_allowed_name
        return _CertificateRoles(user if _is_trusted_root(self._client_cas, root) else None, is_proxy=is_proxy)

    def _user_from_headers(self, request: Request) -> User | None:
        options = self._options
        name = next(_header_values(request, options.requestheader_username_headers), "")
        if not name:
            return None
        extra: dict[str, list[str]] = {}
        for prefix in map(str.lower, options.requestheader_extra_headers_prefix):
            for raw, value in request.scope["headers"]:
                header = raw.decode("latin-1")
                if header.startswith(prefix):
                    extra.setdefault(unquote(header[len(prefix) :]), []).append(_decode(value))
        groups = dict.fromkeys([*_header_values(request, options.requestheader_group_headers), AUTHENTICATED_GROUP])
        return User(name, [*groups], next(_header_values(request, options.requestheader_uid_headers), ""), extra)


class _CertificateRoles(User):
    """What a connection's client certificate is trusted for.

    ``client_user`` is the user that it authenticates, or None if it is not a valid client certificate. ``is_proxy`` is
    true if it belongs to a front proxy, which may name other users in headers.
    """

    __slots__ = ("client_user", "is_proxy")

    def __init__(self, client_user: User | None, *, is_proxy: bool) -> None:
        super().__init__("")
        self.client_user = client_user
        self.is_proxy = is_proxy


def names_of(options: Options) -> list[str]:
    """Return the lower-case names and prefixes of the headers in which a front proxy identifies the user."""
    header_lists = (
        options.requestheader_username_headers,
        options.requestheader_uid_headers,
        options.requestheader_group_headers,
        options.requestheader_extra_headers_prefix,
    )
    return [name.lower() for names in header_lists for name in names]


def published(options: Options) -> dict[str, str]:
    """Return the front-proxy entries of the ConfigMap ``extension-apiserver-authentication``, which extension API
    servers read.
    """
    lists = {
        "allowed-names": options.requestheader_allowed_names,
        "username-headers": options.requestheader_username_headers,
        "uid-headers": options.requestheader_uid_headers,
        "group-headers": options.requestheader_group_headers,
        "extra-headers-prefix": options.requestheader_extra_headers_prefix,
    }
    data = {"requestheader-client-ca-file": Path(options.requestheader_client_ca_file).read_text()}
    return data | {f"requestheader-{name}": orjson.dumps(values).decode() for name, values in lists.items()}


def _header_values(request: Request, names: tuple[str, ...]) -> Iterator[str]:
    for name in names:
        raw_name = name.lower().encode()
        yield from (_decode(value) for key, value in request.scope["headers"] if key == raw_name and value)


def _decode(value: bytes) -> str:
    return value.decode("utf-8", "surrogateescape")


def _load_cas(file: str) -> TlsFiles:
    def read() -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_verify_locations(file)
        return context

    try:
        return TlsFiles([file], read)
    except OSError as error:  # includes ssl.SSLError
        raise ValueError(f"cannot read the CA certificates in {file}: {error}") from None


def _is_trusted_root(authorities: TlsFiles, root: bytes) -> bool:
    return root in authorities.context().get_ca_certs(binary_form=True)


def _root_certificate(tls: Any) -> bytes:
    """Return the root certificate of the verified chain in DER. A resumed session has none, and yields an empty,
    untrusted value.
    """
    if sys.version_info >= (3, 13):
        chain = tls.get_verified_chain()
        return bytes(chain[-1]) if chain else b""
    chain = tls._sslobj.get_verified_chain()  # public since Python 3.13
    return bytes(chain[-1].public_bytes(_DER)) if chain else b""
