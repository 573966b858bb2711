"""Type-checks a policy's expressions against the kinds that it matches. Problems become warnings in its status and
reject nothing.

Only the first ten kinds named without wildcards are considered, and of those only built-in ones. Upstream does this
asynchronously in the controller manager (``policy/validating/typechecking.go``).
"""

from itertools import product, starmap
from typing import Final

from minik8s.apimachinery.cel.schemas import schema_type
from minik8s.apimachinery.cel.types import DYN, CelType
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource, by_kind, lookup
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
        params = DYN if row is None else _type_of(schema_for(row), row.kind)
    scope = Scope(stored=False, params=params, obj=_type_of(schema_for(kind), kind.kind))
    for variable in spec.get("variables") or ():
        scope.add_variable(variable)
    return scope


@expiring_cache(_MAX_KINDS)
def _type_of(schema: Schema, name: str) -> CelType:
    return schema_type(json_schema(schema, ()), name) or DYN


def _warning(text: str, scopes: dict[Resource, Scope]) -> str:
    errors = ((kind, Expression(text, scope).error) for kind, scope in scopes.items())
    return "\n".join(f"{kind.group}/{kind.version}, Kind={kind.kind}: {error}\n" for kind, error in errors if error)


def _kinds(spec: Object) -> list[Resource]:
    """Return the built-in resources that a policy's rules name without wildcards."""
    kinds: set[Resource] = set()
    for rule in (spec.get("matchConstraints") or {}).get("resourceRules") or ():
        groups = rule.get("apiGroups") or ()
        versions = rule.get("apiVersions") or ()
        if any("*" in text for text in (*groups, *versions)):
            continue
        rows = starmap(lookup, product(groups, versions, rule.get("resources") or ()))
        kinds.update(row for row in rows if row is not None and row.stored)
    return sorted(kinds, key=lambda row: (row.group, row.version, row.kind))[:_MAX_KINDS]


def json_schema(schema: Schema, above: tuple[Schema, ...]) -> Object:
    """Convert the schema of a built-in type to JSON Schema. ``above`` holds the enclosing types; a recursive type
    becomes dynamically typed.
    """
    checkpoint()
    if schema.kind in _SCALARS:
        return _SCALARS[schema.kind]
    if schema in above or schema.kind in ("any", "intstr"):
        return _ANY
    ancestors = (*above, schema)
    if schema.element is not None:
        element = json_schema(schema.element, ancestors)
        if schema.kind == "list":
            return {"type": "array", "items": element}
        return {"type": "object", "additionalProperties": element}
    fields = {name: json_schema(field.schema, ancestors) for name, field in schema.fields.items()}
    return {"type": "object", "properties": fields}
