"""Admission for what is no write of the object itself: a binding, an eviction, a stream to a pod, whatever goes through a proxy."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.subresources import subresource
from minik8s.apiserver.admission_chain import Attributes
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.decode import Options
from minik8s.apiserver.request import Request


async def admit_created(
    request: Request, endpoint: Endpoint, context: Context, part: str, name: str, obj: Object, options: Options
) -> None:
    """What is POSTed to ``part`` (``pods/binding``: a Binding) of the object ``name``; it may be changed."""
    attributes = Attributes(
        "CREATE", endpoint.resource, obj, None, request.user,
        namespace=request.info.namespace, name=name, subresource=part, dry_run=options.dry_run, options=options,
        warnings=request.warnings, annotations=request.annotations,
    )  # fmt: skip
    await context.admission.admit(attributes)
    await context.admission.validate(attributes)


async def admit_connection(request: Request, endpoint: Endpoint, context: Context, options: Object) -> None:
    """``options`` are the query as the kind has it that upstream reads there: ``PodExecOptions``, ``NodeProxyOptions`` ..."""
    info = request.info
    found = subresource(endpoint.resource, info.subresource)
    assert found is not None, "the request was understood"
    shown = {"kind": found.kind, "apiVersion": "v1", **{k: v for k, v in options.items() if v}}
    attributes = Attributes(
        "CONNECT", endpoint.resource, shown, None, request.user,
        namespace=info.namespace, name=info.name, subresource=info.subresource, warnings=request.warnings, annotations=request.annotations,
    )  # fmt: skip
    await context.admission.admit(attributes)
    await context.admission.validate(attributes)
