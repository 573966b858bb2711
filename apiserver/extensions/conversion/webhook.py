"""Calls a CRD's conversion webhook to convert objects to another version."""

from typing import Any

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.conversion.review import (
    ConversionFailed,
    InvalidObjects,
    build_review,
    parse_response,
)
from minik8s.apiserver.webhooks.client import CallFailed, WebhookClient

_TIMEOUT_SECONDS = 30
#: Objects per call, limited so that the response stays within the size limit.
_BATCH = 100


class WebhookConverter:
    """Converts custom resources through the webhook that ``config``, a CRD's ``spec.conversion.webhook``, describes."""

    def __init__(self, client: WebhookClient, config: Object) -> None:
        self._client = client
        self._config = config

    async def convert(self, objects: list[Object], wanted: str) -> list[Object]:
        """Return the objects converted to the API version ``wanted``. Raise 500, as upstream, if the webhook fails."""
        unconverted = [obj for obj in objects if obj["apiVersion"] != wanted]
        results: list[Object] = []
        for first in range(0, len(unconverted), _BATCH):
            results += await self._call_webhook(unconverted[first : first + _BATCH], wanted)
        converted = iter(results)
        return [obj if obj["apiVersion"] == wanted else next(converted) for obj in objects]

    async def _call_webhook(self, objects: list[Object], api_version: str) -> list[Object]:
        webhook = f"conversion webhook for {objects[0]['apiVersion']}, Kind={objects[0]['kind']}"
        try:
            review = build_review(
                self._config.get("conversionReviewVersions") or [], meta.new_uid(), api_version, objects
            )
            answer: Any = await self._client.ask(self._config["clientConfig"], review, _TIMEOUT_SECONDS)
            return parse_response(answer, review)
        except InvalidObjects as error:
            raise StatusError(500, "", f"{webhook} {error}") from None
        except (CallFailed, ConversionFailed) as error:
            raise StatusError(500, "", f"{webhook} failed: {error}") from None
