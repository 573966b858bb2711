"""Encodes ``/openapi/v2`` as protobuf (gnostic's ``openapi.v2.Document``), the only form that client-go accepts.

It writes only the parts that our document uses. The tables give the field numbers of gnostic's ``OpenAPIv2.proto``.
"""

from collections.abc import Callable, Iterable
from typing import Any

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.net.protowire import encode_varint

MEDIA_TYPE = "application/com.github.proto-openapi.spec.v2@v1.0+protobuf"


_DOCUMENT = {"swagger": 1, "info": 2, "paths": 8, "definitions": 9, "security_definitions": 13}
_INFO = {"title": 1, "version": 2}
_METHODS = {"get": 2, "put": 3, "post": 4, "delete": 5, "options": 6, "head": 7, "patch": 8}
_PATH_ITEM = {"parameters": 9, "extensions": 10}
_OPERATION = {"tags": 1, "id": 5, "produces": 6, "consumes": 7, "parameters": 8, "responses": 9, "extensions": 13}
_RESPONSE = {"description": 1, "schema": 2}
_PARAMETER = {"body": 1, "non_body": 2}
_BODY_PARAMETER = {"description": 1, "name": 2, "in": 3, "required": 4, "schema": 5}
_NON_BODY_PARAMETER = {"query": 3, "path": 4}
_PATH_PARAMETER = {"required": 1, "in": 2, "description": 3, "name": 4, "type": 5, "unique_items": 19}
_QUERY_PARAMETER = {**_PATH_PARAMETER, "type": 6, "unique_items": 20}
_SCHEMA = {
    "ref": 1,
    "format": 2,
    "description": 4,
    "default": 5,
    "required": 19,
    "additional_properties": 21,
    "type": 22,
    "items": 23,
    "all_of": 24,
    "properties": 25,
    "extensions": 31,
}
_API_KEY = {"type": 1, "name": 2, "in": 3}

#: ``Paths.path``, ``SecurityDefinitionsItem.api_key_security`` and ``Any.yaml``.
_PATH_ENTRY = 2
_API_KEY_SECURITY = 2
_ANY_YAML = 2


def encode(document: Object) -> bytes:
    """Encode an OpenAPI v2 document as protobuf."""
    info = b"".join(_text(number, document["info"][name]) for name, number in _INFO.items())
    return b"".join(
        (
            _text(_DOCUMENT["swagger"], document["swagger"]),
            _field(_DOCUMENT["info"], info),
            _field(_DOCUMENT["paths"], _entries(document["paths"], _path_item, _PATH_ENTRY)),
            _field(_DOCUMENT["definitions"], _entries(document["definitions"], _schema)),
            _field(_DOCUMENT["security_definitions"], _entries(document["securityDefinitions"], _api_key)),
        )
    )


# --- the wire -----------------------------------------------------------------------------------------------------


def _field(number: int, data: bytes) -> bytes:
    return encode_varint(number << 3 | 2) + encode_varint(len(data)) + data


def _text(number: int, value: str | None) -> bytes:
    return _field(number, value.encode()) if value else b""


def _texts(number: int, values: Iterable[str]) -> bytes:
    return b"".join(_field(number, value.encode()) for value in values)


def _flag(number: int, value: bool | None) -> bytes:
    return encode_varint(number << 3) + b"\1" if value else b""


def _wrapped(message: bytes) -> bytes:
    """Encode a wrapper or oneof message whose first field is ``message``."""
    return _field(1, message)


def _entries(mapping: Object, encode_value: Callable[[Any], bytes], number: int = 1) -> bytes:
    """Encode a map as the repeated field ``number``, each item a message of name and value."""
    return b"".join(_field(number, _text(1, name) + _field(2, encode_value(value))) for name, value in mapping.items())


def _any(value: Any) -> bytes:
    """Encode a free-form value as YAML, of which JSON is a subset."""
    return _field(_ANY_YAML, orjson.dumps(value))


def _extensions(number: int, node: Object) -> bytes:
    """Encode a node's ``x-`` vendor extensions."""
    return _entries({name: value for name, value in node.items() if name.startswith("x-")}, _any, number)


# --- the document -------------------------------------------------------------------------------------------------


def _path_item(item: Object) -> bytes:
    parts = [_field(number, _operation(item[method])) for method, number in _METHODS.items() if method in item]
    parts.append(_parameters(_PATH_ITEM["parameters"], item.get("parameters") or ()))
    parts.append(_extensions(_PATH_ITEM["extensions"], item))
    return b"".join(parts)


def _operation(operation: Object) -> bytes:
    return b"".join(
        (
            _texts(_OPERATION["tags"], operation.get("tags") or ()),
            _text(_OPERATION["id"], operation.get("operationId")),
            _texts(_OPERATION["produces"], operation.get("produces") or ()),
            _texts(_OPERATION["consumes"], operation.get("consumes") or ()),
            _parameters(_OPERATION["parameters"], operation.get("parameters") or ()),
            _field(_OPERATION["responses"], _entries(operation["responses"], _response)),
            _extensions(_OPERATION["extensions"], operation),
        )
    )


def _response(response: Object) -> bytes:
    encoded = _text(_RESPONSE["description"], response.get("description"))
    if schema := response.get("schema"):
        encoded += _field(_RESPONSE["schema"], _wrapped(_schema(schema)))
    return _wrapped(encoded)


def _parameters(number: int, parameters: Iterable[Object]) -> bytes:
    return b"".join(_field(number, _wrapped(_parameter(parameter))) for parameter in parameters)


def _parameter(parameter: Object) -> bytes:
    if parameter["in"] == "body":
        return _field(_PARAMETER["body"], _body_parameter(parameter))
    location = "query" if parameter["in"] == "query" else "path"
    numbers = _QUERY_PARAMETER if location == "query" else _PATH_PARAMETER
    encoded = _flag(numbers["required"], parameter.get("required"))
    for name in ("in", "description", "name", "type"):
        encoded += _text(numbers[name], parameter.get(name))
    encoded += _flag(numbers["unique_items"], parameter.get("uniqueItems"))
    return _field(_PARAMETER["non_body"], _field(_NON_BODY_PARAMETER[location], encoded))


def _body_parameter(parameter: Object) -> bytes:
    parts = [_text(_BODY_PARAMETER[name], parameter.get(name)) for name in ("description", "name", "in")]
    parts.append(_flag(_BODY_PARAMETER["required"], parameter.get("required")))
    parts.append(_field(_BODY_PARAMETER["schema"], _schema(parameter["schema"])))
    return b"".join(parts)


def _schema(schema: Object) -> bytes:
    parts = [
        _text(_SCHEMA["ref"], schema.get("$ref")),
        _text(_SCHEMA["format"], schema.get("format")),
        _text(_SCHEMA["description"], schema.get("description")),
    ]
    if "default" in schema:
        parts.append(_field(_SCHEMA["default"], _any(schema["default"])))
    parts.append(_texts(_SCHEMA["required"], schema.get("required") or ()))
    additional = schema.get("additionalProperties")
    if isinstance(additional, dict):
        parts.append(_field(_SCHEMA["additional_properties"], _wrapped(_schema(additional))))
    if kind := schema.get("type"):
        parts.append(_field(_SCHEMA["type"], _wrapped(kind.encode())))
    if items := schema.get("items"):
        parts.append(_field(_SCHEMA["items"], _wrapped(_schema(items))))
    parts += [_field(_SCHEMA["all_of"], _schema(member)) for member in schema.get("allOf") or ()]
    if properties := schema.get("properties"):
        parts.append(_field(_SCHEMA["properties"], _entries(properties, _schema)))
    parts.append(_extensions(_SCHEMA["extensions"], schema))
    return b"".join(parts)


def _api_key(item: Object) -> bytes:
    return _field(_API_KEY_SECURITY, b"".join(_text(number, item[name]) for name, number in _API_KEY.items()))
