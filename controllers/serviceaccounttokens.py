"""Fills Secrets of type ``kubernetes.io/service-account-token`` with a token, and deletes them with their account.

These are the legacy non-expiring tokens: a user creates the Secret and names the account in an annotation. Upstream:
``TokensController``.
"""

import base64
from pathlib import Path
from typing import Any, override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.componentbase.tokenkeys import Keys, legacy_claims
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError

TYPE = "kubernetes.io/service-account-token"
_NAME_ANNOTATION = "kubernetes.io/service-account.name"
_UID_ANNOTATION = "kubernetes.io/service-account.uid"


class TokensController(BaseController):
    name = "serviceaccount-token-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._key: Any = None
        path = context.options.root_ca_file
        self.certificate = Path(path).read_bytes() if path else context.client.config.ca
        self.secrets = self.watch("v1", "secrets", field_selector=f"type={TYPE}")
        self.accounts = self.watch("v1", "serviceaccounts")
        self.api = self.client.resource("v1", "secrets")
        self.secrets.on_any(lambda secret: self.queue.add(meta.key(secret)))
        self.secrets.add_index("account", lambda secret: [f"{meta.namespace(secret)}/{account_name(secret)}"])
        self.accounts.on_any(self._account_changed)

    def _account_changed(self, account: Object) -> None:
        for secret in self.secrets.by_index("account", meta.key(account)):
            self.queue.add(meta.key(secret))

    @override
    async def reconcile(self, key: str) -> None:
        secret = self.secrets.get(key)
        if secret is None or meta.is_deleting(secret):
            return
        account = await self._account(secret)
        if account is None:
            try:
                await self.api.delete(meta.name(secret), meta.namespace(secret), uid=meta.uid(secret))
            except ApiError as error:
                if not (error.not_found or error.conflict):
                    raise
            return
        wanted = self._filled(secret, account)
        if wanted is not None:
            await self.api.update(wanted)

    async def _account(self, secret: Object) -> Object | None:
        """Return the secret's ServiceAccount, or None if it was deleted or replaced. A cache miss is confirmed on the
        API server.
        """
        namespace = meta.namespace(secret)
        name = account_name(secret)
        uid = meta.annotations(secret).get(_UID_ANNOTATION, "")
        account = self.accounts.get(f"{namespace}/{name}")
        if account is None or (uid and meta.uid(account) != uid):
            try:
                account = await self.client.resource("v1", "serviceaccounts").get(name, namespace)
            except ApiError as error:
                if not error.not_found:
                    raise
                return None
        return account if not uid or meta.uid(account) == uid else None

    def _filled(self, secret: Object, account: Object) -> Object | None:
        """Return the secret with its token, CA and namespace filled in, or None if it is up to date."""
        data = dict(secret.get("data") or {})
        wanted = {**data, "namespace": _encoded(meta.namespace(secret).encode())}
        if self.certificate:
            wanted["ca.crt"] = _encoded(self.certificate)
        if not data.get("token"):
            wanted["token"] = _encoded(self._sign_token(secret, account).encode())
        annotations = {
            **meta.annotations(secret),
            _NAME_ANNOTATION: meta.name(account),
            _UID_ANNOTATION: meta.uid(account),
        }
        if wanted == data and annotations == meta.annotations(secret):
            return None
        return {**secret, "metadata": {**secret["metadata"], "annotations": annotations}, "data": wanted}

    def _sign_token(self, secret: Object, account: Object) -> str:
        """Issue a legacy token for the account, which names the secret and never expires."""
        if self._key is None:
            self._key = Keys(self.context.options.service_account_private_key_file, ()).signing()
        claims = legacy_claims(meta.namespace(account), meta.name(secret), meta.name(account), meta.uid(account))
        token: str = self._key.sign(claims)
        return token


def account_name(secret: Object) -> str:
    return meta.annotations(secret).get(_NAME_ANNOTATION, "")


def _encoded(data: bytes) -> str:
    return base64.b64encode(data).decode()
