"""Calls a CRD's conversion webhook to convert objects to another version."""

from collections.abc import Iterator
from typing import Any

import orjson

from minik8s.apimachinery import meta
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.conversion.review import (
    ConversionFailed,
    InvalidObjects,
    build_review,
    parse_response,
)
from minik8s.apiserver.webhooks.client import MAX_RESPONSE_BYTES, CallFailed, WebhookClient

_TIMEOUT_SECONDS = 30
#: The most objects in one call, and their bytes, so that the response stays within its size limit.
_BATCH = 100
_BATCH_BYTES = MAX_RESPONSE_BYTES // 5


class WebhookConverter:
    """Converts custom resources through the webhook that ``config``, a CRD's ``spec.conversion.webhook``, describes."""

    def __init__(self, client: WebhookClient, config: Object) -> None:
        self._client = client
        self._config = config

    async def convert(self, objects: list[Object], wanted: str) -> list[Object]:
        """Return the objects converted to the API version ``wanted``. Raise 500, as upstream, if the webhook fails."""
        unconverted = [obj for obj in objects if obj["apiVersion"] != wanted]
        results: list[Object] = []
        for batch in _batches(unconverted):
            results += await self._call_webhook(batch, wanted)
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


def _batches(objects: list[Object]) -> Iterator[list[Object]]:
    batch: list[Object] = []
    size = 0
    for obj in objects:
        batch.append(obj)
        size += len(orjson.dumps(obj))
        if len(batch) == _BATCH or size >= _BATCH_BYTES:
            yield batch
            batch = []
            size = 0
    if batch:
        yield batch
