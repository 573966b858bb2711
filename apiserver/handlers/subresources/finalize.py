"""The ``namespaces/finalize`` subresource: updates ``spec.finalizers``. A terminating namespace is removed once they
are empty.
"""

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint, copy_of
from minik8s.apiserver.handlers import update as updating
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response


async def update(request: Request, endpoint: Endpoint, context: Context) -> Response:
    def prepare(new: Object, current: Object) -> None:
        """Discard every change except to the finalizers and ``managedFields``."""
        finalizers = (new.get("spec") or {}).get("finalizers") or []
        sent = {k: new["metadata"].get(k) for k in ("finalizers", "managedFields")}
        kept = copy_of(current)
        new.clear()
        new.update(kept)
        for field, value in sent.items():
            new["metadata"].pop(field, None)
            if value:
                new["metadata"][field] = value
        new.setdefault("spec", {})
        if finalizers:
            new["spec"]["finalizers"] = finalizers
        else:
            new["spec"].pop("finalizers", None)

    return await updating.update(request, endpoint, context.admission, prepare)
