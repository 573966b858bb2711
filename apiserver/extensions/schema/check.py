"""Validates the schema of a CustomResourceDefinition, with upstream's rules in upstream's order."""

from typing import Final

import orjson

from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.defaults import validate_defaults
from minik8s.apiserver.extensions.schema.invariants import validate_structural
from minik8s.apiserver.extensions.schema.keywords import SchemaContext, validate_keywords
from minik8s.apiserver.extensions.schema.node import Node, subschemas
from minik8s.apiserver.extensions.schema.reporting import limit_errors, literal

#: The root keywords allowed with ``/status``, whose schema is split off the root and so cannot be constrained by other
#: keywords.
_ALLOWED_WITH_STATUS: Final = (
    "description", "type", "format", "title", "maximum", "exclusiveMaximum", "minimum", "exclusiveMinimum", "maxLength",
    "minLength", "pattern", "maxItems", "minItems", "uniqueItems", "multipleOf", "required", "items", "properties",
    "externalDocs", "example", "x-kubernetes-preserve-unknown-fields", "x-kubernetes-validations",
)  # fmt: skip

#: A substring of every encoded schema that has CEL rules.
RULED: Final = b'"x-kubernetes-validations"'


def check(schema: Object, path: str, *, has_status: bool = False) -> list[FieldError]:
    """Return the errors in the decoded ``openAPIV3Schema`` at ``path``. CEL rules are compiled only if there are no
    others.

    ``has_status`` says whether the version has the ``status`` subresource.
    """
    errors = validate_root_with_status(schema, path) if has_status else []
    if schema.get("nullable"):
        errors.append(forbidden_field(f"{path}.nullable", "nullable cannot be true at the root"))
    root_path = Path().field(path)
    unsupported = _unsupported_keyword(schema)
    if not unsupported:
        errors += validate_structural(schema, path) or _validate_defaults(schema, root_path)
    errors += limit_errors(validate_keywords(schema, root_path, SchemaContext(root=True)))
    if unsupported and not errors:
        return [invalid_value(path, "", f"OpenAPIV3Schema '{unsupported.removeprefix('$')}' is not supported")]
    if errors or RULED not in orjson.dumps(schema):
        return errors
    from minik8s.apiserver.extensions.rules import validate_rules  # noqa: PLC0415 - loads the type checker

    return limit_errors(validate_rules(schema, path))


def validate_root_with_status(schema: Object, path: str) -> list[FieldError]:
    """Return the errors that a schema has only in a version with the ``status`` subresource."""
    kind = schema.get("type")
    if kind and kind != "object":
        detail = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
        return [invalid_value(f"{path}.type", kind, detail)]
    if schema.keys() <= set(_ALLOWED_WITH_STATUS):
        return []
    names = " ".join(map(_go_name, _ALLOWED_WITH_STATUS))
    detail = f"only [{names}] fields are allowed at the root of the schema if the status subresource is enabled"
    return [invalid_value(path, literal(schema), detail)]


def _validate_defaults(schema: Object, path: Path) -> list[FieldError]:
    root = Node({**schema, "x-kubernetes-embedded-resource": True})  # a default at the root is a whole resource
    return limit_errors(validate_defaults(schema, root, path))


def _go_name(keyword: str) -> str:
    """Return a keyword's Go field name, such as ``MaxItems`` or ``XValidations``."""
    parts = keyword.replace("x-kubernetes-", "x-").split("-")
    return "".join(part[0].upper() + part[1:] for part in parts)


def _unsupported_keyword(schema: Object) -> str:
    """Return a keyword of the schema that a structural schema cannot represent, or an empty string."""
    for current in subschemas(schema):
        for keyword in ("id", "$schema", "$ref", "patternProperties", "dependencies", "definitions"):
            if current.get(keyword):
                return keyword
        if current.get("additionalItems") is not None:
            return "additionalItems"
        if not isinstance(current.get("items", {}), dict):
            return "items"
        if not isinstance(current.get("additionalProperties", True), dict | bool):
            return "additionalProperties"
        if current.get("x-kubernetes-preserve-unknown-fields") is False:
            return "x-kubernetes-preserve-unknown-fields"
    return ""
