"""Serves a component's health and metrics over HTTPS, to authorized callers. Upstream: ``SecureServingOptions`` and
``DelegatingAuthorizationOptions``.
"""

import logging
import ssl
import tempfile
from functools import partial
from typing import override

from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.options import SecureServing
from minik8s.componentbase.serving import tls
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.kubeclient.delegatedauth import DelegatingAuthenticator, DelegatingAuthorizer
from minik8s.net.http1.server import Exchange
from minik8s.net.tls.tlsfiles import key_pair

log = logging.getLogger(__name__)
_CACHE_SECONDS = 10.0


class SecureHealthServer(HealthServer):
    """The health server of the component ``name``. Without a certificate it signs its own.

    As upstream, the group ``system:masters`` is always allowed, and without ``--authorization-kubeconfig`` no other.
    """

    def __init__(self, options: SecureServing, name: str) -> None:
        files = (options.tls_cert_file, options.tls_private_key_file)
        self._temporary = None
        if not options.tls_cert_file:
            if not (directory := options.cert_dir):
                self._temporary = tempfile.TemporaryDirectory(prefix=f"{name}-")
                directory = self._temporary.name
            files = key_pair(directory, name, "localhost", ["127.0.0.1"])
        super().__init__(options.bind_address, options.secure_port, cert_file=files[0], key_file=files[1])
        self._options = options
        kubeconfigs = {options.authentication_kubeconfig, options.authorization_kubeconfig} - {""}
        self._clients = {path: Client(Config.load(path), user_agent=name) for path in kubeconfigs}
        client = self._clients.get(options.authentication_kubeconfig)
        self._authenticator = DelegatingAuthenticator(client, _CACHE_SECONDS, anonymous=True)
        client = self._clients.get(options.authorization_kubeconfig)
        self._authorizer = DelegatingAuthorizer(client, _CACHE_SECONDS, _CACHE_SECONDS) if client else None

    @override
    def _tls_context(self) -> ssl.SSLContext | None:
        return tls.context(*self._tls, self._options.client_ca_file, tls=self._options)

    @override
    async def _serve(self, exchange: Exchange) -> None:
        if not self._is_open(exchange.path) and (refusal := await self._refusal(exchange)):
            await exchange.refuse(*refusal)
        else:
            await super()._serve(exchange)

    def _is_open(self, path: str) -> bool:
        allowed = ["/" + pattern.removeprefix("/") for pattern in self._options.authorization_always_allow_paths]
        prefixes = tuple(pattern.removesuffix("*") for pattern in allowed if pattern.endswith("*"))
        return not self._options.restricts_callers or path in allowed or path.startswith(prefixes)

    async def _refusal(self, exchange: Exchange) -> tuple[int, str] | None:
        """Return the status code and text with which to refuse a request, or None if it is authorized."""
        subject = partial(tls.subject, exchange.transport)
        authorization = exchange.headers.get("authorization", "")
        user = await self._authenticator.identify(subject, [authorization], exchange.close_afterwards)
        if user is None:
            return 401, "Unauthorized"
        if "system:masters" in user.groups:
            return None
        attributes = {"verb": exchange.method.lower(), "path": exchange.path}
        try:
            if self._authorizer and await self._authorizer.allows(user, "nonResourceAttributes", attributes):
                return None
        except (ApiError, TransportError) as error:
            log.error("cannot authorize %s: %s", user.name, error)
            return 500, "Authorization error"
        return 403, f'forbidden: User "{user.name}" cannot {attributes["verb"]} path "{attributes["path"]}"'

    @override
    async def stop(self) -> None:
        await super().stop()
        for client in self._clients.values():
            await client.close()
        if self._temporary is not None:
            self._temporary.cleanup()
