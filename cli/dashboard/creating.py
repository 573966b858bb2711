"""Creates the objects of a text that the user has written in the dashboard, as ``kubectl create`` does."""

from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.dashboard import secrets
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

#: What the text of an object that once existed has, and a new object may not.
_SET_BY_SERVER = ("uid", "resourceVersion", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds")


async def create(session: Session, text: str, namespace: str) -> list[dict[str, Any]]:
    """Create the objects in order, in ``namespace`` unless they name another. Return a reference to each, with the
    ``error`` that kept it from being created, or an empty one.

    Raises CliError, before anything is created, if the text or one of its objects is invalid. Other refusals of the
    dry run do not count, because an object may need an earlier one, such as its namespace.
    """
    objects = list(manifests.parse(text.encode(), "the YAML"))
    if not objects:
        raise CliError("the YAML holds no object")
    session.forget_discovery()  # the gateway runs for long
    new_kinds = set()  # defined by CRDs in this text, so their objects cannot have a dry run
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
                raise CliError(f"nothing was created: {error.message}") from None
            checked = {}
        if checked.get("kind") == "CustomResourceDefinition":
            new_kinds.add(checked["spec"]["names"]["kind"])
    return [await _create_one(session, obj, namespace) for obj in objects]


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
