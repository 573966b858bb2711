"""Creates the objects of a text that the user has written in the dashboard, as ``kubectl create`` does."""

import contextlib
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.dashboard import refusals, secrets
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

#: What the text of an object that once existed has, and a new object may not.
_SET_BY_SERVER = ("uid", "resourceVersion", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds")
_REVIEWS = "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews"


async def refusal(session: Session, text: str, namespace: str) -> str:
    """Return why the user may not create the text's objects, or an empty string. A faulty text has no refusal."""
    wanted: dict[tuple[str, str, str], None] = {}
    with contextlib.suppress(CliError):  # the user is still typing
        for obj in manifests.parse(text.encode(), "the YAML"):
            if not manifests.missing_type(obj):
                wanted[obj["apiVersion"], obj["kind"], (obj.get("metadata") or {}).get("namespace") or namespace] = None
    for api_version, kind, home in wanted:
        if (resource := await session.mapper.by_kind(api_version, kind)) is None:
            continue
        scope = home if resource.namespaced else ""
        attributes = {"verb": "create", "group": resource.group, "resource": resource.plural, "namespace": scope}
        review = await session.client.json("POST", _REVIEWS, body={"spec": {"resourceAttributes": attributes}})
        if not review["status"]["allowed"]:
            return f"You may not create {resource.plural}{f' in namespace {scope}' if scope else ''}."
    return ""


async def create(session: Session, text: str, namespace: str) -> list[dict[str, Any]]:
    """Create the objects in order, in ``namespace`` unless they name another. Return a reference to each, with the
    ``error`` that kept it from being created, or an empty one.

    Raises CliError, before anything is created, if the text or one of its objects is invalid. Other refusals of the
    dry run do not count, because an object may need an earlier one, such as its ServiceAccount.
    """
    objects = list(manifests.parse(text.encode(), "the YAML"))
    if not objects:
        raise CliError("the YAML holds no object")
    session.forget_discovery()  # the gateway runs for long
    new_kinds = set()  # defined by CRDs in this text, so their objects cannot have a dry run
    new_namespaces = set()
    for obj in objects:
        if missing := manifests.missing_type(obj):
            raise CliError(f"the YAML is not a Kubernetes object: {missing}")
        if obj["kind"] == "Secret":
            secrets.refuse_placeholders(obj)
        obj["metadata"] = {k: v for k, v in (obj.get("metadata") or {}).items() if k not in _SET_BY_SERVER}
        if obj["kind"] in new_kinds:
            continue
        try:
            checked = await _post(session, obj, namespace, dry_run="All")
        except ApiError as error:
            if error.code in (400, 422):
                raise CliError(f"nothing was created: {refusals.explain(error, obj)}") from None
            if obj["metadata"].get("namespace") in new_namespaces:
                await _validate_in_default(session, obj)
            continue
        if checked["kind"] == "Namespace":
            new_namespaces.add(checked["metadata"]["name"])
        if checked["kind"] == "CustomResourceDefinition":
            new_kinds.add(checked["spec"]["names"]["kind"])
    return [await _create_one(session, obj, namespace) for obj in objects]


async def _validate_in_default(session: Session, obj: Object) -> None:
    """Raise CliError if a field is invalid, by a dry run in the namespace default, whose own policies do not count."""
    try:
        await _post(session, {**obj, "metadata": {**obj["metadata"], "namespace": "default"}}, "", dry_run="All")
    except ApiError as error:
        causes = (error.status.get("details") or {}).get("causes") or []
        if error.reason == "Invalid" and any(cause.get("field") for cause in causes):
            raise CliError(f"nothing was created: {error.message}") from None


async def _create_one(session: Session, obj: Object, namespace: str) -> dict[str, Any]:
    """Create an object, and return its reference with the error, if any."""
    failure = ""
    try:
        obj = await _post(session, obj, namespace, dry_run="")
        if obj["kind"] == "CustomResourceDefinition":
            session.mapper.define(obj)
    except ApiError as error:
        failure = error.message
    except CliError as error:
        failure = str(error)
    names = {key: obj["metadata"].get(key, "") for key in ("name", "namespace")}
    return {"apiVersion": obj["apiVersion"], "kind": obj["kind"], **names, "error": failure}


async def _post(session: Session, obj: Object, namespace: str, dry_run: str) -> Object:
    resource = await session.mapper.by_kind(obj["apiVersion"], obj["kind"])
    if resource is None:
        raise CliError(f'the cluster has no kind "{obj["kind"]}" in version "{obj["apiVersion"]}"')
    await session.mapper.served(resource)
    metadata = obj["metadata"]
    if resource.namespaced:
        metadata["namespace"] = metadata.get("namespace") or namespace
    path = resource.at(session.client).path(metadata["namespace"] if resource.namespaced else None)
    params = {"dryRun": dry_run, "fieldManager": "mk8s-dashboard", "fieldValidation": "Strict"}
    created: Object = await session.client.json("POST", path, body=obj, params=params)
    return created
