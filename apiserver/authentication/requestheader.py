"""Front-proxy authentication: a proxy with a trusted client certificate names the user in headers
(``--requestheader-*``).

Proxies have their own CA.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import orjson

from minik8s.apiserver.authentication import x509
from minik8s.apiserver.authentication.user import AUTHENTICATED_GROUP, User
from minik8s.apiserver.options import Options
from minik8s.apiserver.request import Request
from minik8s.net.tls import clientcerts
from minik8s.net.x509.certificate import CertificateError
from minik8s.net.x509.verify import Pool


class FrontProxy:
    """Authenticates front proxies and ordinary client certificates. Raises ValueError for an unreadable CA file."""

    def __init__(self, options: Options) -> None:
        self._options = options
        for file in (options.requestheader_client_ca_file, options.client_ca_file):
            try:
                Pool.from_file(file)
            except OSError as error:
                raise ValueError(f"cannot read the CA certificates in {file}: {error}") from None

    def authenticate(self, connection: Any, request: Request) -> User | None:
        """Return the user of a client certificate, or the user that a trusted proxy's headers name.

        Return None if there is no certificate. Raises CertificateError if there is one, but neither gives a user.
        """
        user: User | None = connection.user(self._certificate_user)
        if not isinstance(user, _Proxy):
            return user
        x509.check_expiry(user.valid_until)
        return self._user_from_headers(request) or x509.user_of(user.tls)

    def _certificate_user(self, tls: Any) -> User | None:
        """Return a ``_Proxy`` if the connection's certificate is a front proxy's, or else the client's user."""
        allowed = self._options.requestheader_allowed_names
        try:
            chain = clientcerts.verified(tls, self._options.requestheader_client_ca_file)
            if chain is not None and allowed and chain[0].common_name not in allowed:
                raise CertificateError(f"subject with cn={chain[0].common_name} is not in the allowed list")
        except CertificateError:
            if (user := x509.user_of(tls)) is None:
                raise
            return user
        return None if chain is None else _Proxy(tls, x509.expiry_of(chain))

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


class _Proxy(User):
    """A front proxy's connection, on which headers may name the user until the Unix time ``valid_until``."""

    __slots__ = ("tls", "valid_until")

    def __init__(self, tls: Any, valid_until: float) -> None:
        super().__init__("")
        self.tls = tls
        self.valid_until = valid_until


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
