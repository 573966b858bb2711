"""The ``namespaces/finalize`` subresource: updates ``spec.finalizers``. A terminating namespace is removed once they
are empty.
"""

from minik8s.api.validation import objectmeta
from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import update as updating
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response


async def update(request: Request, endpoint: Endpoint, context: Context) -> Response:
    def prepare(new: Object, current: Object) -> None:
        """Keep the stored status, and validate the metadata and the finalizers."""
        objectmeta.carry_over(new["metadata"], current["metadata"])
        new["status"] = current["status"]
        finalizers = (new.get("spec") or {}).get("finalizers")
        new["spec"] = {"finalizers": finalizers} if finalizers else {}
        field_errors = objectmeta.validate_update(new["metadata"], current["metadata"])
        # Only if one is added: invalid ones were stored by <= 0.6.0, and must stay removable one by one.
        if not set(finalizers or ()) <= set((current.get("spec") or {}).get("finalizers") or ()):
            field_errors += endpoint.strategy.rules(new)
        if field_errors:
            raise errors.invalid(endpoint.resource, request.info.name, field_errors)

    return await updating.update(request, endpoint, context.admission, prepare)
