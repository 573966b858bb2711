"""Runs admission for subresources that do not write the object itself: binding, eviction, pod streams and proxies."""

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.subresources import subresource
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.request import Request


async def admit_created(request: Request, context: Context, name: str, obj: Object, options: Options) -> Attributes:
    """Run mutating admission on an object that is POSTed but not stored, such as a Binding. Return the attributes, with
    which the caller must run validating admission after its own checks.
    """
    info = request.info
    assert info.resource is not None, "the request was routed to this resource"
    attributes = Attributes(
        "CREATE", info.resource, obj, None, request.user,
        namespace=info.namespace, name=name, subresource=info.subresource, dry_run=options.dry_run,
        options=options.sent, warnings=request.warnings, annotations=request.annotations, waits=request.waits,
    )  # fmt: skip
    await context.admission.admit(attributes)
    return attributes


async def admit_connection(request: Request, endpoint: Endpoint, context: Context, options: Object) -> None:
    """Run admission on a CONNECT. ``options`` holds the fields of its options kind, such as ``PodExecOptions``."""
    if "dryRun" in request.query:
        raise errors.bad_request("dryRun is not supported")
    info = request.info
    definition = subresource(endpoint.resource, info.subresource)
    assert definition is not None, "the request was routed to this subresource"
    connect_options = {"kind": definition.kind, "apiVersion": "v1", **{k: v for k, v in options.items() if v}}
    attributes = Attributes(
        "CONNECT", endpoint.resource, connect_options, None, request.user,
        namespace=info.namespace, name=info.name, subresource=info.subresource,
        warnings=request.warnings, annotations=request.annotations, waits=request.waits,
    )  # fmt: skip
    await context.admission.admit(attributes)
    await context.admission.validate(attributes)
