"""Authentication: who asks. A client certificate is looked at first, then a bearer token.

A token that is not valid is 401, whatever else the request has; without any credential the request is anonymous, and
authorization lets anonymous requests see health and version only.
"""

import hmac
import logging
from collections.abc import Sequence
from typing import Any

from minik8s.apimachinery import errors
from minik8s.apiserver.authentication import tokenfile, websocket, x509
from minik8s.apiserver.authentication.serviceaccount import InvalidToken, ServiceAccountTokens
from minik8s.apiserver.request import Request
from minik8s.apiserver.user import ANONYMOUS, UNAUTHENTICATED_GROUP, TokenAuthenticator, User

log = logging.getLogger(__name__)
NOBODY = User(ANONYMOUS, (UNAUTHENTICATED_GROUP,))


class Authenticator:
    def __init__(
        self,
        token_file: str,
        accounts: ServiceAccountTokens,
        front_proxy: Any = None,
        others: Sequence[TokenAuthenticator] = (),
    ) -> None:
        """``front_proxy``: a ``requestheader.FrontProxy``, where there may be one."""
        self._front_proxy = front_proxy
        self._tokens = tokenfile.read(token_file) if token_file else {}
        self._accounts = accounts
        self._others = others

    async def authenticate(self, request: Request) -> User:
        """Who asks. Raises 401 for credentials that are wrong."""
        connection = request.scope.get("connection")
        if connection is not None:
            front = self._front_proxy
            user: User | None = (
                connection.user(x509.user_of) if front is None else front.authenticate(connection, request)
            )
            if user is not None:
                return user
        authorization = request.header(b"authorization")
        if authorization:
            scheme, _, token = authorization.partition(" ")
            token = token.strip() if scheme.lower() == "bearer" else ""
        else:
            token = websocket.token_of(request)
        if not token:
            return NOBODY
        try:
            return (await self.authenticate_token(token))[0]
        except InvalidToken as error:
            log.info("unable to authenticate the request: %s", error)
            raise errors.unauthorized() from None

    async def authenticate_token(self, token: str, audiences: Sequence[str] = ()) -> tuple[User, tuple[str, ...]]:
        """The user that a token stands for, and which of the audiences it is for. Raises ``InvalidToken`` with upstream's text."""
        given = token.encode("utf-8", "surrogateescape")
        for known, user in self._tokens.items():
            if hmac.compare_digest(known, given):
                meant = self._meant(audiences, ())
                if not meant:
                    break
                return user, meant
        wrong = []
        if self._accounts.enabled:
            try:
                return await self._accounts.authenticate(token, audiences)
            except InvalidToken as error:
                wrong.append(str(error))
        for other in self._others:
            try:
                found = await other.identify(token, audiences)
            except InvalidToken as error:
                wrong.append(str(error))
                continue
            if found is not None and (meant := self._meant(audiences, found[1])):
                return found[0], meant
        wrong = list(filter(None, wrong))
        raise InvalidToken(f"[{', '.join(['invalid bearer token', *wrong])}]" if wrong else "invalid bearer token")

    def _meant(self, wanted: Sequence[str], given: Sequence[str]) -> tuple[str, ...]:
        """Those of the wanted audiences that a token is for. One that names none is for the API server."""
        ours = self._accounts.audiences
        return tuple(audience for audience in wanted or ours if audience in (given or ours))
