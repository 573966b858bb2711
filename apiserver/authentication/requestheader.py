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

_DER = 2


class FrontProxy:
    """Authenticates both front proxies and ordinary client certificates. Raises ValueError if a CA file cannot be read.
    """

    def __init__(self, options: Options) -> None:
        self._options = options
        self._proxies = _authorities(options.requestheader_client_ca_file)
        self._clients = _authorities(options.client_ca_file)

    def authenticate(self, connection: Any, request: Request) -> User | None:
        """Return the user of a client certificate, or the user that a trusted proxy's headers name.

        Return None if there is no certificate, or if a proxy names no user but passes a token. Raises 401 for a
        certificate that is valid for neither role.
        """
        user: User | None = connection.user(self._certified)
        if not isinstance(user, _Certified):
            return user
        if user.proxies and (asking := self._named(request)) is not None:
            return asking
        if user.own is None and not request.header(b"authorization"):
            raise errors.unauthorized()
        return user.own

    def _certified(self, tls: Any) -> User | None:
        user = x509.user_of(tls)
        certificate = tls.getpeercert() if tls is not None else None
        if not certificate:
            return None
        root = _root(tls)
        names = [value for part in certificate["subject"] for attribute, value in part if attribute == "commonName"]
        allowed = self._options.requestheader_allowed_names
        proxies = _is_trusted_root(self._proxies, root) and (not allowed or any(name in allowed for name in names))
        return _Certified(user if _is_trusted_root(self._clients, root) else None, proxies=proxies)

    def _named(self, request: Request) -> User | None:
        options = self._options
        name = next(_values(request, options.requestheader_username_headers), "")
        if not name:
            return None
        extra: dict[str, list[str]] = {}
        for prefix in map(str.lower, options.requestheader_extra_headers_prefix):
            for raw, value in request.scope["headers"]:
                header = raw.decode("latin-1")
                if header.startswith(prefix):
                    extra.setdefault(unquote(header[len(prefix) :]), []).append(_text(value))
        groups = dict.fromkeys([*_values(request, options.requestheader_group_headers), AUTHENTICATED_GROUP])
        return User(name, [*groups], next(_values(request, options.requestheader_uid_headers), ""), extra)


class _Certified(User):
    """What a connection's client certificate is trusted for.

    ``own`` is the user that it authenticates, or None if it is not a valid client certificate. ``proxies`` is true
    if it belongs to a front proxy, which may name other users in headers.
    """

    __slots__ = ("own", "proxies")

    def __init__(self, own: User | None, *, proxies: bool) -> None:
        super().__init__("")
        self.own = own
        self.proxies = proxies


def names_of(options: Options) -> list[str]:
    """Return the lower-case names and prefixes of the headers in which a front proxy identifies the user."""
    given = (
        options.requestheader_username_headers, options.requestheader_uid_headers, options.requestheader_group_headers,
        options.requestheader_extra_headers_prefix,
    )  # fmt: skip
    return [name.lower() for names in given for name in names]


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


def _values(request: Request, names: tuple[str, ...]) -> Iterator[str]:
    for name in names:
        wanted = name.lower().encode()
        yield from (_text(value) for key, value in request.scope["headers"] if key == wanted and value)


def _text(value: bytes) -> str:
    return value.decode("utf-8", "surrogateescape")


def _authorities(file: str) -> TlsFiles:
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


def _root(tls: Any) -> bytes:
    """Return the root certificate of the verified chain in DER. A resumed session has none, and yields an empty,
    untrusted value.
    """
    if sys.version_info >= (3, 13):
        chain = tls.get_verified_chain()
        return bytes(chain[-1]) if chain else b""
    chain = tls._sslobj.get_verified_chain()  # public since Python 3.13
    return bytes(chain[-1].public_bytes(_DER)) if chain else b""
