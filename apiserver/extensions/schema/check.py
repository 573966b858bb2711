"""Validates the schema of a CustomResourceDefinition, with upstream's rules in upstream's order."""

from typing import Final

import orjson

from minik8s.apimachinery.errors import FieldError, forbidden_field, invalid_value
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.schema.path import Path
from minik8s.apiserver.extensions.schema.defaults import validate_defaults
from minik8s.apiserver.extensions.schema.invariants import validate_structural
from minik8s.apiserver.extensions.schema.keywords import SchemaContext, validate_keywords
from minik8s.apiserver.extensions.schema.node import Node, is_plain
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
    errors = _validate_root_with_status(schema, path) if has_status else []
    if schema.get("nullable"):
        errors.append(forbidden_field(f"{path}.nullable", "nullable cannot be true at the root"))
    root_path = Path().field(path)
    if not _has_unsupported_keywords(schema):
        errors += validate_structural(schema, path) or limit_errors(validate_defaults(schema, Node(schema), root_path))
    errors += limit_errors(validate_keywords(schema, root_path, SchemaContext(root=True)))
    if errors or RULED not in orjson.dumps(schema):
        return errors
    from minik8s.apiserver.extensions.rules import validate_rules  # noqa: PLC0415 - loads the type checker

    return limit_errors(validate_rules(schema, path))


def _validate_root_with_status(schema: Object, path: str) -> list[FieldError]:
    kind = schema.get("type")
    if kind and kind != "object":
        detail = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
        return [invalid_value(f"{path}.type", kind, detail)]
    if schema.keys() <= set(_ALLOWED_WITH_STATUS):
        return []
    names = " ".join(map(_go_name, _ALLOWED_WITH_STATUS))
    detail = f"only [{names}] fields are allowed at the root of the schema if the status subresource is enabled"
    return [invalid_value(path, literal(schema), detail)]


def _go_name(keyword: str) -> str:
    """Return a keyword's Go field name, such as ``MaxItems`` or ``XValidations``."""
    parts = keyword.replace("x-kubernetes-", "x-").split("-")
    return "".join(part[0].upper() + part[1:] for part in parts)


def _has_unsupported_keywords(schema: Object) -> bool:
    """Return whether the schema uses keywords that a structural schema cannot represent; ``validate_keywords`` reports
    them.
    """
    pending = [schema]
    while pending:
        current = pending.pop()
        if is_plain(current):
            continue
        if any(
            current.get(keyword)
            for keyword in ("id", "$schema", "$ref", "patternProperties", "dependencies", "definitions")
        ):
            return True
        if current.get("additionalItems") is not None or isinstance(current.get("items"), list):
            return True
        if current.get("x-kubernetes-preserve-unknown-fields") is False:
            return True
        pending += (current.get("properties") or {}).values()
        for junctor in ("allOf", "anyOf", "oneOf"):
            pending += current.get(junctor) or ()
        pending += [
            current[keyword]
            for keyword in ("items", "not", "additionalProperties")
            if isinstance(current.get(keyword), dict)
        ]
    return False
