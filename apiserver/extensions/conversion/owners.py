"""Converts a custom resource for the field manager, to the API versions in which its managers own fields.

As upstream, nothing is pruned or defaulted here. A conversion fails if the version has left the CRD, or if the result
does not fit that version's schema.
"""

from collections.abc import Awaitable, Callable, Collection

import orjson

from minik8s.apimachinery.apply import FieldManager, validate
from minik8s.apimachinery.apply.fieldmanager import ConversionError
from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema import Schema
from minik8s.apiserver.extensions.version import Version
from minik8s.apiserver.timeslice import sliced

#: Calls a CRD's conversion webhook for objects and an API version. Raises StatusError.
type _Webhook = Callable[[list[Object], str], Awaitable[list[Object]]]
_TYPE_META = {"apiVersion", "kind"}


def _relabelled(obj: Object, api_version: str) -> Object:
    return {**obj, "apiVersion": api_version}


class OwnerConverter:
    """The field manager's ``Converter`` for one CRD.

    - ``alike`` are API versions with one schema, between which a conversion cannot fail.
    - ``removed`` are the API versions that have left the CRD. Managers of any other unknown version are dropped.
    """

    def __init__(self, versions: list[Version], alike: Collection[str], removed: Collection[str]) -> None:
        self._versions = {version.api_version: version for version in versions}
        self._alike = alike
        self._removed = removed

    def convert(
        self, obj: Object, api_version: str, convert_object: Callable[[Object, str], Object] = _relabelled
    ) -> tuple[Object, Schema] | None:
        version = self._versions.get(api_version)
        if version is None:
            if api_version not in self._removed:  # stored by <= 0.7.0
                return None
            raise ConversionError(f"request to convert CR to an invalid group/version: {api_version}")
        source = obj["apiVersion"]
        if source == api_version or obj.keys() <= _TYPE_META or (source in self._alike and api_version in self._alike):
            return _relabelled(obj, api_version), version.schema
        converted = convert_object(obj, api_version)
        try:
            validate.check({name: value for name, value in converted.items() if name != "metadata"}, version.schema)
        except validate.TypedError as error:
            raise ConversionError(str(error)) from None
        return converted, version.schema

    async def with_webhook(
        self, webhook: _Webhook, operation: Callable[[FieldManager], Object], manager: FieldManager
    ) -> Object:
        """Return the result of an operation of the field manager, with its conversions made by a webhook.

        The field manager is synchronous and pure. So it runs until it needs a conversion, and starts again once the
        webhook has answered. The answers are kept only for this operation.
        """
        answers: dict[tuple[bytes, str], Object | StatusError] = {}

        def answered(obj: Object, api_version: str) -> Object:
            answer = answers.get((orjson.dumps(obj), api_version))
            if answer is None:
                raise _NotConvertedYet(obj, api_version)
            if isinstance(answer, StatusError):
                raise ConversionError(answer.message)
            return answer

        manager = manager.with_converter(lambda obj, api_version: self.convert(obj, api_version, answered))
        while True:
            try:
                return await sliced(operation, manager)
            except _NotConvertedYet as needed:
                obj = needed.obj
                api_version = needed.api_version
            key = (orjson.dumps(obj), api_version)
            try:
                (answers[key],) = await webhook([obj], api_version)
            except StatusError as error:
                answers[key] = error


class _NotConvertedYet(Exception):
    """Interrupts the field manager, which cannot wait for the webhook."""

    def __init__(self, obj: Object, api_version: str) -> None:
        super().__init__(api_version)
        self.obj = obj
        self.api_version = api_version
