"""TLS client contexts that judge a server's certificate as Go does (see ``net.x509``).

The handshake proves that the server has its certificate's key. The chain and the host name are verified as its
last step, so a failure reaches asyncio, uvloop and httpx like any other, and nothing can be written before it.
"""

import ssl
from typing import Any, NoReturn, override

from minik8s.net.tls import peercerts
from minik8s.net.x509 import paths
from minik8s.net.x509.certificate import CertificateError
from minik8s.net.x509.verify import Pool, verify_server


class _Connection(ssl.SSLObject):
    _is_verified = False

    @override
    def do_handshake(self) -> None:
        super().do_handshake()
        context = self.context
        assert isinstance(context, _Context)
        try:
            presented = peercerts.presented(self)
            if not presented:
                raise CertificateError("the server sent no certificate")
            verify_server(presented, context.roots, self.server_hostname or "", peercerts.now())
        except CertificateError as error:
            message = f"tls: failed to verify certificate: {error}"
            raise ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, message) from None
        self._is_verified = True

    @override
    def write(self, data: Any) -> int:
        if not self._is_verified:  # OpenSSL would complete the handshake by itself
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, "tls: the server's certificate is not verified")
        return super().write(data)


class _Context(ssl.SSLContext):
    sslobject_class = _Connection
    roots: Pool

    @override
    def wrap_socket(self, *args: Any, **kwargs: Any) -> NoReturn:
        raise TypeError("this TLS context verifies only asynchronous connections")


def verifying(roots: Pool) -> ssl.SSLContext:
    """Return a context for asynchronous connections to servers that ``roots`` vouch for.

    Raises OSError on an unsupported Python.
    """
    paths.check_ssl_hooks()
    context = _Context(ssl.PROTOCOL_TLS_CLIENT)
    context.roots = roots
    context.options |= ssl.OP_NO_RENEGOTIATION  # as in Go; a second handshake's certificate would not be verified
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
