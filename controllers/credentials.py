"""Runs each controller as its own service account (``--use-service-account-credentials``).

A controller is then limited to its role ``system:controller:NAME``, and the audit log identifies it. Tokens come
from TokenRequest on first use, so an idle controller requests none. All share one connection pool without a client
certificate, which would override the token.
"""

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Mapping
from typing import Any, override

from minik8s.apimachinery.meta import parse_time
from minik8s.kubeclient import ApiError, Client
from minik8s.kubeclient.transport.http2 import Http2Client
from minik8s.kubeclient.transport.wire import Response
from minik8s.util.world import current_world

log = logging.getLogger(__name__)
NAMESPACE = "kube-system"
_TOKEN_SECONDS = 3600
#: A token is renewed after this fraction of its lifetime.
_RENEW_FRACTION = 0.8


class ControllerClientBuilder:
    """Builds a client per service account. ``root`` is the manager's own client, which creates the accounts and
    requests tokens.
    """

    def __init__(self, root: Client, user_agent: str) -> None:
        self._root = root
        self._user_agent = user_agent
        config = root.config._replace(cert=b"", key=b"", token="", token_file="")
        self._http = Http2Client(
            config.server,
            config.tls(),
            server_name=config.tls_server_name,
            proxy_url=config.proxy_url,
            headers={"accept-encoding": "identity"},
        )
        self._clients: dict[str, _AccountClient] = {}

    def client(self, account: str) -> Client:
        if account not in self._clients:
            self._clients[account] = _AccountClient(self._root, self._http, account, self._user_agent)
        return self._clients[account]

    async def close(self) -> None:
        await self._http.close()


class _AccountClient(Client):
    """A client that authenticates with a service account token. ``close`` does nothing, because the connections are
    shared.
    """

    def __init__(self, root: Client, http: Http2Client, account: str, user_agent: str) -> None:
        self.config = root.config
        self._timeout = 30.0
        self.on_warning = None
        self._http = http
        self.sleep = http.sleep
        self._root = root
        self._account = account
        self._agent = f"{user_agent}/system:serviceaccount:{NAMESPACE}:{account}"
        self._token = ""
        self._renew_at = 0.0
        self._renewing = asyncio.Lock()

    @override
    async def close(self) -> None:
        return

    @override
    def _headers(self, headers: Mapping[str, str] | None = None) -> dict[str, str]:
        return {
            "accept": "application/json",
            "user-agent": self._agent,
            **(headers or {}),
            "authorization": f"Bearer {self._token}",
        }

    @override
    async def request(self, *args: Any, **kwargs: Any) -> Response:
        await self._ensure_token()
        sent_token = self._token
        try:
            return await super().request(*args, **kwargs)
        except ApiError as error:
            # The account may have been recreated, which invalidates the old token.
            if error.code != 401:
                raise
            if self._token == sent_token:
                self._renew_at = 0.0
        await self._ensure_token()
        return await super().request(*args, **kwargs)

    @override
    async def stream(self, *args: Any, **kwargs: Any) -> AsyncIterator[bytes]:
        await self._ensure_token()
        chunks = super().stream(*args, **kwargs)
        async with contextlib.aclosing(chunks):  # type: ignore[type-var]
            async for chunk in chunks:
                yield chunk

    async def _ensure_token(self) -> None:
        """Request a new token if the current one is due for renewal. A missing service account is created first."""
        if current_world().time() < self._renew_at:
            return
        async with self._renewing:
            if current_world().time() < self._renew_at:
                return
            requested_at = current_world().time()
            try:
                status = await self._request_token()
            except ApiError as error:
                if not error.not_found:
                    raise
                await self._create_account()
                status = await self._request_token()
            self._token = status["token"]
            self._renew_at = requested_at + (parse_time(status["expirationTimestamp"]) - requested_at) * _RENEW_FRACTION

    async def _request_token(self) -> dict[str, Any]:
        token_request = {
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "spec": {"expirationSeconds": _TOKEN_SECONDS},
        }
        accounts = self._root.resource("v1", "serviceaccounts")
        response = await accounts.create(token_request, NAMESPACE, name=self._account, subresource="token")
        status: dict[str, Any] = response["status"]
        return status

    async def _create_account(self) -> None:
        metadata = {"name": self._account, "namespace": NAMESPACE}
        try:
            await self._root.resource("v1", "serviceaccounts").create(
                {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}
            )
        except ApiError as error:
            if not error.already_exists:
                raise
