"""The MutatingAdmissionWebhook and ValidatingAdmissionWebhook plugins, which are idle until a webhook exists."""

from typing import TYPE_CHECKING, override

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.configuration import Configuration
from minik8s.apiserver.admission.matching import is_exempt
from minik8s.apiserver.admission.webhooks.hooks import Hook, read
from minik8s.apiserver.context import Context
from minik8s.apiserver.webhooks.client import WebhookClient

if TYPE_CHECKING:
    from minik8s.apiserver.admission.webhooks.dispatcher import WebhookDispatcher


class _Webhooks(Plugin):
    """The base of both plugins. It reads a configuration on the first request after it has changed."""

    handles = frozenset({"CREATE", "UPDATE", "DELETE", "CONNECT"})
    plural = ""
    step = ""
    """The value of the ``type`` label in the plugin's metrics."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._client: WebhookClient | None = None
        cache = context.endpoint("admissionregistration.k8s.io", self.plural).cache
        self._dispatcher: Configuration[WebhookDispatcher] = Configuration(self._build_dispatcher, cache)

    async def _dispatcher_for(self, attributes: Attributes) -> WebhookDispatcher | None:
        """Return the dispatcher of the configured webhooks, or None if there are none to call."""
        return None if is_exempt(attributes.resource) else await self._dispatcher.current()

    def _build_dispatcher(self, configurations: list[Object]) -> WebhookDispatcher | None:
        if not configurations:
            return None
        from minik8s.apiserver.admission.webhooks.dispatcher import WebhookDispatcher  # noqa: PLC0415

        hooks: list[Hook] = []
        for configuration in configurations:  # in the order of their names
            hooks += self._dispatcher.compiled(lambda changed: read([changed]), configuration)
        self._client = self._client or WebhookClient(self._context)
        return WebhookDispatcher(self._context, self._client, hooks, self.step) if hooks else None


class MutatingWebhooks(_Webhooks):
    plural = "mutatingwebhookconfigurations"
    step = "admit"

    @override
    async def admit(self, attributes: Attributes) -> None:
        dispatcher = await self._dispatcher_for(attributes)
        if dispatcher is not None:
            await dispatcher.mutate(attributes)


class ValidatingWebhooks(_Webhooks):
    plural = "validatingwebhookconfigurations"
    step = "validating"

    @override
    async def validate(self, attributes: Attributes) -> None:
        dispatcher = await self._dispatcher_for(attributes)
        if dispatcher is not None:
            await dispatcher.validate(attributes)
