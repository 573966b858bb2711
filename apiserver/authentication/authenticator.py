"""Authenticates a request by its client certificate, or else by its bearer token.

Invalid credentials get 401. A request without credentials is anonymous, and by default may read only health and
version.
"""

import hmac
import logging
from collections.abc import Iterator, Sequence

from minik8s.apimachinery import errors
from minik8s.apiserver.authentication import tokenfile, websocket, x509
from minik8s.apiserver.authentication.requestheader import FrontProxy
from minik8s.apiserver.authentication.serviceaccount import InvalidToken, ServiceAccountTokens
from minik8s.apiserver.authentication.user import ANONYMOUS, UNAUTHENTICATED_GROUP, TokenAuthenticator, User
from minik8s.apiserver.metrics import Family, histogram
from minik8s.apiserver.request import Request
from minik8s.net.x509.certificate import CertificateError
from minik8s.util.histogram import Histogram
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
NOBODY = User(ANONYMOUS, (UNAUTHENTICATED_GROUP,))
#: Upstream's buckets for the remaining lifetime of client certificates: from half an hour to a year, in seconds.
_LIFETIME_BOUNDS = (0, 1800, 3600, 7200, 21600, 43200, *(days * 86400 for days in (1, 2, 4, 7, 30, 90, 180, 360)))


class Authenticator:
    def __init__(
        self,
        token_file: str,
        accounts: ServiceAccountTokens,
        front_proxy: FrontProxy | None = None,
        others: Sequence[TokenAuthenticator] = (),
        *,
        anonymous: bool | frozenset[str] = True,
    ) -> None:
        """Set up authentication from a static token file, if there is one, and from service account tokens.

        ``front_proxy`` reads the user from the headers that a trusted proxy sets. ``others`` are further token
        authenticators, such as OIDC. A request without credentials gets 401, unless ``anonymous`` is true or is a set
        that holds its path.
        """
        self._front_proxy = front_proxy
        self._tokens = tokenfile.read(token_file) if token_file else {}
        self._accounts = accounts
        self._others = others
        self._anonymous = anonymous
        self._certificate_lifetimes = Histogram(_LIFETIME_BOUNDS)

    def collect(self) -> Iterator[Family]:
        """Yield the metric of client certificates' expiry."""
        yield histogram(
            "apiserver_client_certificate_expiration_seconds",
            "Remaining lifetime of the client certificate that authenticated a request.",
            (),
            {(): self._certificate_lifetimes},
        )

    async def authenticate(self, request: Request) -> User:
        """Return the request's user, who may be anonymous. Raises 401 for invalid credentials."""
        rejection = None
        try:
            if (user := self._certificate_user(request)) is not None:
                return user
        except CertificateError as error:
            rejection = str(error)
        authorization = request.header(b"authorization")
        if authorization:
            scheme, _, token = authorization.partition(" ")
            token = token.strip() if scheme.lower() == "bearer" else ""
        else:
            token = websocket.token_of(request)
        if not token:
            if rejection is not None:
                log.info("unable to authenticate the request: %s", rejection)
                request.scope["connection"].shutdown()  # only a new connection can bring a renewed certificate
                raise errors.unauthorized()
            is_unlisted = isinstance(self._anonymous, frozenset) and request.info.path not in self._anonymous
            if not self._anonymous or is_unlisted:
                raise errors.unauthorized()
            return NOBODY
        try:
            return (await self.authenticate_token(token))[0]
        except InvalidToken as error:
            log.info("unable to authenticate the request: %s", error)
            raise errors.unauthorized() from None

    def _certificate_user(self, request: Request) -> User | None:
        """Return the user that the client certificate names or, for a front proxy's, the one in its headers.

        Raises CertificateError for an invalid certificate.
        """
        # The HTTP server puts the client's connection into the ASGI scope. It holds the TLS client certificate.
        connection = request.scope.get("connection")
        if connection is None:
            return None
        user: User | None
        if self._front_proxy is not None:
            user = self._front_proxy.authenticate(connection, request)
        else:
            user = connection.user(x509.user_of)
        if isinstance(user, x509.CertificateUser):
            x509.check_expiry(user.valid_until)
            self._certificate_lifetimes.observe(user.not_after - current_world().time())
        return user

    async def authenticate_token(self, token: str, audiences: Sequence[str] = ()) -> tuple[User, tuple[str, ...]]:
        """Return a token's user, and the requested audiences that it is valid for. Raises ``InvalidToken`` with
        upstream's message.
        """
        presented = token.encode("utf-8", "surrogateescape")
        for static_token, user in self._tokens.items():
            if hmac.compare_digest(static_token, presented):
                valid_audiences = self._intersect_audiences(audiences, ())
                if not valid_audiences:
                    break
                return user, valid_audiences
        failures = []
        if self._accounts.enabled:
            try:
                return await self._accounts.authenticate(token, audiences)
            except InvalidToken as error:
                failures.append(str(error))
        for authenticator in self._others:
            try:
                identity = await authenticator.identify(token, audiences)
            except InvalidToken as error:
                failures.append(str(error))
                continue
            if identity is None:
                continue
            user, token_audiences = identity
            if valid_audiences := self._intersect_audiences(audiences, token_audiences):
                return user, valid_audiences
        messages = ["invalid bearer token", *filter(None, failures)]
        raise InvalidToken(f"[{', '.join(messages)}]" if len(messages) > 1 else messages[0])

    def _intersect_audiences(self, requested: Sequence[str], token_audiences: Sequence[str]) -> tuple[str, ...]:
        """Return the requested audiences that the token has. An empty argument stands for the API server's own."""
        defaults = self._accounts.audiences
        return tuple(audience for audience in requested or defaults if audience in (token_audiences or defaults))
