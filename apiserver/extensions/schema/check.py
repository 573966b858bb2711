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
_WITH_STATUS: Final = (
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
    found = _root(schema, path) if has_status else []
    if schema.get("nullable"):
        found.append(forbidden_field(f"{path}.nullable", "nullable cannot be true at the root"))
    where = Path().field(path)
    if not _has_foreign_parts(schema):
        found += validate_structural(schema, path) or limit_errors(validate_defaults(schema, Node(schema), where))
    found += limit_errors(validate_keywords(schema, where, SchemaContext(root=True)))
    if found or RULED not in orjson.dumps(schema):
        return found
    from minik8s.apiserver.extensions.rules import validate_rules  # loads the type checker

    return limit_errors(validate_rules(schema, path))


def _root(schema: Object, path: str) -> list[FieldError]:
    kind = schema.get("type")
    if kind and kind != "object":
        detail = 'only "object" is allowed as the type at the root of the schema if the status subresource is enabled'
        return [invalid_value(f"{path}.type", kind, detail)]
    if schema.keys() <= set(_WITH_STATUS):
        return []
    names = " ".join(map(_go_name, _WITH_STATUS))
    detail = f"only [{names}] fields are allowed at the root of the schema if the status subresource is enabled"
    return [invalid_value(path, literal(schema), detail)]


def _go_name(keyword: str) -> str:
    """Return a keyword's Go field name: ``maxItems`` -> ``MaxItems``, ``x-kubernetes-validations`` -> ``XValidations``."""
    parts = keyword.replace("x-kubernetes-", "x-").split("-")
    return "".join(part[0].upper() + part[1:] for part in parts)


def _has_foreign_parts(schema: Object) -> bool:
    """Return whether the schema uses keywords that a structural schema cannot represent; ``validate_keywords`` reports
    them.
    """
    left = [schema]
    while left:
        here = left.pop()
        if is_plain(here):
            continue
        if any(here.get(n) for n in ("id", "$schema", "$ref", "patternProperties", "dependencies", "definitions")):
            return True
        if here.get("additionalItems") is not None or isinstance(here.get("items"), list):
            return True
        if here.get("x-kubernetes-preserve-unknown-fields") is False:
            return True
        left += (here.get("properties") or {}).values()
        left += [below for name in ("allOf", "anyOf", "oneOf") for below in here.get(name) or ()]
        left += [here[n] for n in ("items", "not", "additionalProperties") if isinstance(here.get(n), dict)]
    return False
