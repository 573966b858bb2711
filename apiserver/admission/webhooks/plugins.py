"""The MutatingAdmissionWebhook and ValidatingAdmissionWebhook plugins, which are idle until a webhook exists."""

from typing import TYPE_CHECKING

from minik8s.apiserver.admission.matching import is_exempt
from minik8s.apiserver.admission_chain import Attributes, Plugin
from minik8s.apiserver.context import Context

if TYPE_CHECKING:
    from minik8s.apiserver.admission.webhooks.dispatcher import WebhookDispatcher
    from minik8s.apiserver.webhooks.client import WebhookClient


class _Webhooks(Plugin):
    """The base of both plugins. It reads the configurations on the first request after one of them has changed."""

    handles = frozenset({"CREATE", "UPDATE", "DELETE", "CONNECT"})
    plural = ""
    step = ""
    """The value of the ``type`` label in the plugin's metrics."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._cache = context.endpoint("admissionregistration.k8s.io", self.plural).cache
        self._cache.listeners.append(self._changed)
        self._client: WebhookClient | None = None
        self._dispatcher: WebhookDispatcher | None = None
        self._stale = True

    def _changed(self, change: object) -> None:
        self._stale = True

    def _dispatcher_for(self, attributes: Attributes) -> "WebhookDispatcher | None":
        """Return the dispatcher of the configured webhooks, or None if there are none to call."""
        if self._stale:
            self._dispatcher = self._build_dispatcher()
            self._stale = False
        return None if self._dispatcher is None or is_exempt(attributes.resource) else self._dispatcher

    def _build_dispatcher(self) -> "WebhookDispatcher | None":
        if not len(self._cache):
            return None
        from minik8s.apiserver.admission.webhooks.dispatcher import WebhookDispatcher
        from minik8s.apiserver.admission.webhooks.hooks import Hook, read
        from minik8s.apiserver.webhooks.client import WebhookClient

        hooks: list[Hook] = read(self._cache.codec.decode_body(entry.body) for entry in self._cache.entries(""))
        self._client = self._client or WebhookClient(self._context)
        return WebhookDispatcher(self._context, self._client, hooks, self.step) if hooks else None


class MutatingWebhooks(_Webhooks):
    plural = "mutatingwebhookconfigurations"
    step = "admit"

    async def admit(self, attributes: Attributes) -> None:
        dispatcher = self._dispatcher_for(attributes)
        if dispatcher is not None:
            await dispatcher.mutate(attributes)


class ValidatingWebhooks(_Webhooks):
    plural = "validatingwebhookconfigurations"
    step = "validating"

    async def validate(self, attributes: Attributes) -> None:
        dispatcher = self._dispatcher_for(attributes)
        if dispatcher is not None:
            await dispatcher.validate(attributes)
