"""Type-checks a policy's expressions against the kinds that it matches. Problems become warnings in its status and
reject nothing.

Only kinds that are named without wildcards are considered. Upstream does this asynchronously in the controller manager
(``policy/validating/typechecking.go``).
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final

from minik8s.apimachinery.cel.schemas import schema_type
from minik8s.apimachinery.cel.types import DYN, CelType
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource, by_kind, served
from minik8s.apimachinery.schema.definitions import Schema, schema_for
from minik8s.apimachinery.stringcache import expiring_cache
from minik8s.apiserver.admission.expressions import Expression, Scope
from minik8s.util.preemption import checkpoint

_MAX_KINDS: Final = 10
_SCALARS: Final[dict[str, Object]] = {
    "string": {"type": "string"}, "quantity": {"type": "string"}, "integer": {"type": "integer"},
    "number": {"type": "number"}, "boolean": {"type": "boolean"}, "time": {"type": "string", "format": "date-time"},
    "microtime": {"type": "string", "format": "date-time"}, "bytes": {"type": "string", "format": "byte"},
}  # fmt: skip
_ANY: Final[Object] = {"x-kubernetes-int-or-string": True}


def expression_warnings(spec: Object) -> list[Object]:
    """Return the ``expressionWarnings`` for a policy whose expressions compile."""
    scopes = {kind: _typed_scope(kind, spec) for kind in _kinds(spec)}
    warnings: list[Object] = []
    for index, validation in enumerate(spec.get("validations") or ()):
        for field in ("expression", "messageExpression"):
            text = validation.get(field)
            if text and (message := _warning(text, scopes)):
                warnings.append({"fieldRef": f"spec.validations[{index}].{field}", "warning": message})
    return warnings


def _typed_scope(kind: Resource, spec: Object) -> Scope:
    params = None
    if param_kind := spec.get("paramKind"):
        row = by_kind(param_kind["apiVersion"], param_kind["kind"])
        params = DYN if row is None else _type_of(row)
    scope = Scope(stored=False, params=params, obj=_type_of(kind))
    for variable in spec.get("variables") or ():
        scope.add_variable(variable)
    return scope


@expiring_cache(_MAX_KINDS)
def _type_of(row: Resource) -> CelType:
    if row.definition is None:
        return schema_type(json_schema(schema_for(row), ()), row.kind) or DYN
    schema = row.definition.json_schema()
    metadata = json_schema(schema_for(row).fields["metadata"].schema, ())
    fields = {**schema.get("properties", {}), "metadata": metadata}
    return schema_type({**schema, "properties": fields}, row.kind) or DYN


def _warning(text: str, scopes: dict[Resource, Scope]) -> str:
    errors = ((kind, Expression(text, scope).issues) for kind, scope in scopes.items())
    return "\n".join(f"{kind.group}/{kind.version}, Kind={kind.kind}: {error}\n" for kind, error in errors if error)


def _kinds(spec: Object) -> list[Resource]:
    """Return the resources that a policy's rules name without wildcards, up to the first rule that names ten."""
    kinds: set[Resource] = set()
    for rule in (spec.get("matchConstraints") or {}).get("resourceRules") or ():
        rows = list(islice(_named_resources(rule), _MAX_KINDS))
        kinds.update(rows)
        if len(rows) == _MAX_KINDS:
            break
    return sorted(kinds, key=lambda row: (row.group, row.version, row.kind))


def _named_resources(rule: Object) -> Iterator[Resource]:
    """Yield a rule's resources as a REST mapper finds them: also by the singular, and in any group for ``""``."""
    groups, versions, names = (set(rule.get(key) or ()) for key in ("apiGroups", "apiVersions", "resources"))
    if any("*" in text for text in (*groups, *versions)):
        return
    rows = [row for row in served() if row.version in versions and (row.plural in names or row.singular in names)]
    for group in sorted(groups):
        checkpoint()
        in_group = (row for row in rows if group in ("", row.group))
        yield from sorted(in_group, key=lambda row: (row.version, row.plural))


def json_schema(schema: Schema, above: tuple[Schema, ...]) -> Object:
    """Convert the schema of a built-in type to JSON Schema. ``above`` holds the enclosing types; a recursive type
    becomes dynamically typed.
    """
    checkpoint()
    if schema.kind in _SCALARS:
        return _SCALARS[schema.kind]
    if schema in above or schema.kind == "intstr":
        return _ANY
    if schema.kind == "any":
        return {"type": "object"}
    ancestors = (*above, schema)
    if schema.element is not None:
        element = json_schema(schema.element, ancestors)
        if schema.kind == "list":
            return {"type": "array", "items": element}
        return {"type": "object", "additionalProperties": element}
    fields = {name: json_schema(field.schema, ancestors) for name, field in schema.fields.items()}
    return {"type": "object", "properties": fields}
