"""Handlers for TokenReview and the access, rules and self-subject reviews, which are POSTed but never stored."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import cache

from minik8s.apimachinery import errors, meta
from minik8s.apimachinery.apply import FieldManager
from minik8s.apimachinery.errors import FieldError
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from minik8s.apimachinery.schema import schema_for
from minik8s.apiserver.authentication.serviceaccount import InvalidToken
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.authorization import Action
from minik8s.apiserver.context import Context
from minik8s.apiserver.encoding.negotiation import require_acceptable
from minik8s.apiserver.handlers import decode, review_selectors
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response, json_response

type Evaluator = Callable[[Request, Context, Object], Awaitable[Object]]


async def create(request: Request, context: Context) -> Response:
    """Evaluate a POSTed review and return it with its status filled in."""
    resource = request.info.resource
    assert resource is not None, "the caller has checked"
    evaluate = _EVALUATORS.get(resource.kind)
    if evaluate is None:
        raise errors.method_not_supported(resource, "create")
    require_acceptable(request.header(b"accept"), table=False)
    options = decode.options(request)
    review = await decode.read(request, resource, options.validation)
    metadata = review.setdefault("metadata", {})
    if not resource.namespaced:
        metadata.pop("namespace", None)
    review = _field_manager(resource).update(None, review, options.manager)
    review["status"] = await evaluate(request, context, review)
    return json_response(review, request, 201)


@cache
def _field_manager(resource: Resource) -> FieldManager:
    return FieldManager(schema_for(resource), resource.group, resource.version, resource.kind)


async def _self_subject_review(request: Request, context: Context, review: Object) -> Object:
    review["metadata"] = {"creationTimestamp": meta.now_rfc3339()}
    return {"userInfo": request.user.info()}


async def _token_review(request: Request, context: Context, review: Object) -> Object:
    spec = review.get("spec") or {}
    token = spec.get("token") or ""
    if not token:
        raise errors.bad_request("token is required for TokenReview in authentication")
    try:
        user, audiences = await context.authenticator.authenticate_token(token, tuple(spec.get("audiences") or ()))
    except InvalidToken as error:
        return {"user": {}, "error": str(error)}
    return {"authenticated": True, "user": user.info(), "audiences": list(audiences)}


async def _self_access_review(request: Request, context: Context, review: Object) -> Object:
    _raise_if_invalid(request, review, _attribute_errors(review), "must be empty")
    return await _authorize(context, review, request.user)


async def _access_review(request: Request, context: Context, review: Object) -> Object:
    _raise_if_invalid(request, review, _attribute_errors(review) + _subject_errors(review), "must be empty")
    return await _authorize(context, review, _review_subject(review))


async def _local_access_review(request: Request, context: Context, review: Object) -> Object:
    """Evaluate a LocalSubjectAccessReview, which may ask only about the URL's namespace."""
    spec = review.get("spec") or {}
    namespace = request.info.namespace
    field_errors = _attribute_errors(review) + _subject_errors(review)
    resource = spec.get("resourceAttributes")
    non_resource = spec.get("nonResourceAttributes")
    metadata = review.setdefault("metadata", {})
    if metadata.pop("namespace", "") not in ("", namespace):
        raise errors.bad_request(
            "the namespace of the provided object does not match the namespace sent on the request"
        )

    if resource is not None and resource.get("namespace", "") != namespace:
        review_namespace = resource.get("namespace", "")
        field_errors.append(
            errors.invalid_value("spec.resourceAttributes.namespace", review_namespace, "must match metadata.namespace")
        )
    if non_resource is not None:
        field_errors.append(
            errors.invalid_value("spec.nonResourceAttributes", non_resource, "disallowed on this kind of request")
        )
    _raise_if_invalid(request, review, field_errors, "must be empty except for namespace")
    metadata["namespace"] = namespace
    return await _authorize(context, review, _review_subject(review))


def _attribute_errors(review: Object) -> list[FieldError]:
    spec = review.get("spec") or {}
    resource = spec.get("resourceAttributes")
    non_resource = spec.get("nonResourceAttributes")
    field_errors = review_selectors.validate(resource or {})
    if resource is not None and non_resource is not None:
        text = "cannot be specified in combination with resourceAttributes"
        return [errors.invalid_value("spec.nonResourceAttributes", non_resource, text), *field_errors]
    if resource is None and non_resource is None:
        text = "exactly one of nonResourceAttributes or resourceAttributes must be specified"
        return [errors.invalid_value("spec.resourceAttributes", None, text)]
    return field_errors


def _subject_errors(review: Object) -> list[FieldError]:
    spec = review.get("spec") or {}
    if spec.get("user") or spec.get("groups"):
        return []
    return [errors.invalid_value("spec.user", "", "at least one of user or group must be specified")]


def _review_subject(review: Object) -> User:
    spec = review["spec"]
    return User(spec.get("user") or "", spec.get("groups") or (), spec.get("uid") or "", spec.get("extra"))


def _raise_if_invalid(request: Request, review: Object, field_errors: list[FieldError], metadata_detail: str) -> None:
    """Raise 422 if there are errors, or if the review has metadata, which it may not."""
    metadata = {k: v for k, v in (review.get("metadata") or {}).items() if k != "managedFields" and v}
    if metadata:
        field_errors.append(errors.invalid_value("metadata", metadata, metadata_detail))
    if field_errors:
        assert request.info.resource is not None, "reviews are resources"
        error = errors.invalid(replace(request.info.resource, kind=""), "", field_errors)  # upstream names neither
        (error.details or {}).pop("kind")
        raise error


async def _authorize(context: Context, review: Object, user: User) -> Object:
    """Authorize the action that an access review describes, and return the review's status."""
    resource = review["spec"].get("resourceAttributes")
    non_resource = review["spec"].get("nonResourceAttributes")
    if resource is not None:
        action = Action(
            verb=resource.get("verb", ""),
            group=resource.get("group", ""),
            resource=resource.get("resource", ""),
            subresource=resource.get("subresource", ""),
            namespace=resource.get("namespace", ""),
            name=resource.get("name", ""),
            field_selector=_field_selector(resource.get("fieldSelector") or {}),
        )
    else:
        action = Action(verb=non_resource.get("verb", ""), path=non_resource.get("path", ""))
    allowed, reason = await context.authorizer.authorize(user, action)
    explanations = {"reason": reason, "evaluationError": review_selectors.evaluation_error(resource or {})}
    return {"allowed": allowed} | {field: text for field, text in explanations.items() if text}


def _field_selector(selector: Object) -> str:
    """Convert a review's field selector to query syntax. Only ``In`` and ``NotIn`` with one value can be expressed."""
    if "requirements" not in selector:
        return str(selector.get("rawSelector") or "")
    terms = []
    for requirement in selector["requirements"] or ():
        values: list[str] = requirement.get("values") or []
        if len(values) == 1 and requirement.get("operator") in ("In", "NotIn"):
            sign = "=" if requirement["operator"] == "In" else "!="
            terms.append(f"{requirement.get('key', '')}{sign}{values[0]}")
    return ",".join(terms)


async def _rules_review(request: Request, context: Context, review: Object) -> Object:
    namespace = (review.get("spec") or {}).get("namespace") or ""
    if not namespace:
        raise errors.bad_request("no namespace on request")
    review.update(metadata={}, spec={})  # upstream answers with a new object
    return dict(context.authorizer.rules(request.user, namespace))


_EVALUATORS: dict[str, Evaluator] = {
    "SelfSubjectReview": _self_subject_review,
    "TokenReview": _token_review,
    "SelfSubjectAccessReview": _self_access_review,
    "SubjectAccessReview": _access_review,
    "LocalSubjectAccessReview": _local_access_review,
    "SelfSubjectRulesReview": _rules_review,
}
