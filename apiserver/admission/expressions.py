"""CEL expressions in admission: their variables, and the match conditions of webhooks and policies.

Imported only once a configuration has an expression. Upstream: ``k8s.io/apiserver/pkg/admission/plugin/cel``.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from minik8s.apimachinery.cel import Budget, CompileError, EvaluationError, OutOfBudget, Program
from minik8s.apimachinery.cel.library.authorization import Authorizer as Asked
from minik8s.apimachinery.cel.mutation import pool_for
from minik8s.apimachinery.cel.schemas import Types
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.stringcache import expiring_cache
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.webhooks.review import request
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization.action import Action
from minik8s.apiserver.authorization.authorizer import Authorizer

#: Upstream's ``RuntimeCELCostBudgetMatchConditions``.
_MATCH_CONDITIONS_LIMIT = 2_500_000
_AUTHZ_TYPES = "kubernetes.authorization."


def _object(**fields: Object) -> Object:
    return {"type": "object", "properties": fields}


_STRING: Final[Object] = {"type": "string"}
_ANY: Final[Object] = {"x-kubernetes-int-or-string": True}
_STRINGS: Final[Object] = {"type": "array", "items": _STRING}
_KIND = _object(group=_STRING, version=_STRING, kind=_STRING)
_RESOURCE = _object(group=_STRING, version=_STRING, resource=_STRING)
_USER = _object(
    username=_STRING, uid=_STRING, groups=_STRINGS, extra={"type": "object", "additionalProperties": _STRINGS}
)  # fmt: skip
#: ``AdmissionRequest`` without the objects.
_REQUEST = _object(
    kind=_KIND, resource=_RESOURCE, subResource=_STRING, requestKind=_KIND, requestResource=_RESOURCE,
    requestSubResource=_STRING, name=_STRING, namespace=_STRING, operation=_STRING, userInfo=_USER,
    dryRun={"type": "boolean"}, options=_ANY,
)  # fmt: skip
_STRING_MAP: Final[Object] = {"type": "object", "additionalProperties": _STRING}
_TIME: Final[Object] = {"type": "string", "format": "date-time"}
#: The fields of a Namespace that expressions can read.
_NAMESPACE = _object(
    metadata=_object(
        name=_STRING, generateName=_STRING, namespace=_STRING, labels=_STRING_MAP, annotations=_STRING_MAP,
        UID=_STRING, creationTimestamp=_TIME, deletionGracePeriodSeconds={"type": "integer"}, deletionTimestamp=_TIME,
        generation={"type": "integer"}, resourceVersion=_STRING, finalizers=_STRINGS,
    ),
    spec=_object(finalizers=_STRINGS),
    status=_object(phase=_STRING),
)  # fmt: skip


class Scope:
    """The variables and types available to the CEL expressions of one webhook or policy. A policy's ``variables`` are
    dynamically typed.
    """

    def __init__(self, variables: Sequence[str] = (), *, params: bool = False, schema: Object | None = None) -> None:
        """Declare the variables. Pass the objects' ``schema`` to type-check expressions against it."""
        types = Types()
        kind = types.register(schema) if schema else "dyn"
        self._declarations = {"object": kind, "oldObject": kind, "request": types.register(_REQUEST)}
        self._declarations["namespaceObject"] = types.register(_NAMESPACE)
        if params:
            self._declarations["params"] = "dyn"
        # A variable can refer to the variables declared before it.
        visible = [types.register(_object(**dict.fromkeys(variables[:end], _ANY))) for end in range(len(variables) + 1)]
        self._variables = visible if variables else [""]
        self._types = types
        self._programs: dict[tuple[str, int | None, bool, bool], Program] = {}

    def program(
        self, expression: str, *, before: int | None = None, authorizer: bool = True, makes: bool = False
    ) -> Program:
        """Compile a CEL expression in this scope and return the program. Raise CompileError if it is invalid.

        - ``before``: the index of the policy variable that the expression defines; it sees only earlier variables.
        - ``authorizer``: whether the expression may use the ``authorizer`` variable.
        - ``makes``: whether the expression may construct objects, as a mutation does.
        """
        key = (expression, before, authorizer, makes)
        if key not in self._programs:
            self._programs[key] = self._compile(*key)
        return self._programs[key]

    def _compile(self, expression: str, before: int | None, authorizer: bool, makes: bool) -> Program:
        declarations = dict(self._declarations)
        if variables := self._variables[-1 if before is None else before]:
            declarations["variables"] = variables
        if authorizer:
            declarations |= {
                "authorizer": f"{_AUTHZ_TYPES}Authorizer",
                "authorizer.requestResource": f"{_AUTHZ_TYPES}ResourceCheck",
            }
        if not makes:
            return Program(expression, declarations, self._types.pool)
        return Program(expression, declarations, pool_for(expression, self._types))


def scope_of(spec: Object) -> Scope:
    """Return the CEL scope for the expressions of a policy's ``spec``."""
    names = tuple(variable["name"] for variable in spec.get("variables") or ())
    return _shared_scope(names, spec.get("paramKind") is not None)


@expiring_cache(8)
def _shared_scope(variables: tuple[str, ...], params: bool) -> Scope:
    """Return a scope that is kept briefly, so that admission reuses what was compiled to validate the policy."""
    return Scope(variables, params=params)


def values_of(
    attributes: Attributes, row: Resource, obj: Object | None, old: Object | None, authorizer: Authorizer
) -> dict[str, Any]:
    """Return the values of the CEL variables for an admission request, by variable name.

    ``row`` is the API resource that the webhook or policy matched; ``obj`` and ``old`` must already be converted to
    its version. ``params`` and ``namespaceObject`` are None, for the caller to fill in.
    """
    resource_type = attributes.resource
    request_fields = {
        "group": resource_type.group,
        "resource": resource_type.plural,
        "subresource": attributes.subresource,
    }
    request_fields |= {"namespace": attributes.namespace, "name": attributes.name}

    def decide(account: tuple[str, str] | None, action: Mapping[str, str]) -> tuple[bool, str]:
        return authorizer.decide(_service_account(*account) if account else attributes.user, Action(**action))

    cel_authorizer = Asked(decide, request_fields)
    return {
        "object": obj,
        "oldObject": old,
        "request": request(attributes, row),
        "namespaceObject": None,
        "params": None,
        "authorizer": cel_authorizer,
        "authorizer.requestResource": cel_authorizer["requestResource"],
    }


def _service_account(namespace: str, name: str) -> User:
    groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}")
    return User(f"system:serviceaccount:{namespace}:{name}", groups)


class MatchConditions:
    """The compiled ``matchConditions`` of a webhook or policy, all of which must be true for it to apply."""

    def __init__(self, conditions: Iterable[Object], scope: Scope) -> None:
        self._expressions = [Expression(condition["expression"], scope, "bool") for condition in conditions]

    def hold(self, values: Mapping[str, Any]) -> bool:
        """Return whether all conditions are true. A false condition outweighs errors in others; otherwise errors raise
        EvaluationError.
        """
        budget = Budget(_MATCH_CONDITIONS_LIMIT)
        errors = list[str]()
        for expression in self._expressions:
            try:
                if expression.evaluate(values, budget) is False:
                    return False
            except OutOfBudget:
                raise
            except EvaluationError as error:
                errors.append(str(error))
        if errors:
            raise EvaluationError(errors[0] if len(errors) == 1 else f"[{', '.join(dict.fromkeys(errors))}]")
        return True


#: Upstream's message for an exhausted cost budget.
OUT_OF_BUDGET: Final = "validation failed due to running out of cost budget, no further validation rules will be run"


class Expression:
    """One CEL expression of a webhook or policy. As upstream, a compile error is reported only when the expression is
    evaluated.
    """

    def __init__(
        self,
        text: str,
        scope: Scope,
        *kinds: str,
        before: int | None = None,
        authorizer: bool = True,
        makes: bool = False,
    ) -> None:
        self.text = text
        self._program: Program | None = None
        try:
            self._program = scope.program(text, before=before, authorizer=authorizer, makes=makes)
        except CompileError as error:
            self.error = f"compilation failed: {error}"
            return
        self.error = _result_type_error(self._program, kinds)

    def evaluate(self, values: Mapping[str, Any], budget: Budget) -> Any:
        """Return the expression's value, or raise EvaluationError with upstream's message."""
        if self.error or self._program is None:
            raise EvaluationError(f"compilation error: {self.error}")
        try:
            return self._program.evaluate(values, budget)
        except EvaluationError as error:
            if budget.left < 0:  # an expression that exceeds only its own limit fails like any other
                raise OutOfBudget(OUT_OF_BUDGET) from None
            raise EvaluationError(f"expression '{self.text}' resulted in error: {error}") from None


def patch_expression(mutation: Object, scope: Scope) -> tuple[str, Expression]:
    """Compile one of a policy's ``mutations``; return the name of the field that holds its expression, and the
    expression.
    """
    field, kind = _PATCHES[mutation["patchType"]]
    return field, Expression(mutation[field]["expression"].strip(), scope, kind, makes=True)


_PATCHES: Final = {
    "ApplyConfiguration": ("applyConfiguration", "Object"),
    "JSONPatch": ("jsonPatch", "list<JSONPatch>"),
}


def _result_type_error(program: Program, kinds: tuple[str, ...]) -> str:
    """Return an error message if the result type is not among ``kinds``. Results of policy variables are dynamic and
    always pass.
    """
    if not kinds or program.type in kinds or (program.type == "dyn" and "variables" in program.used):
        return ""
    expected = kinds[0] if len(kinds) == 1 else f"one of [{' '.join(kinds)}]"
    return f"must evaluate to {expected} but got {program.type}".translate(_AS_IN_GO)


_AS_IN_GO: Final = str.maketrans({"<": "(", ">": ")"})
