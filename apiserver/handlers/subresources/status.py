"""The ``status`` subresource: reads the whole object, but writes only its status and some metadata."""

from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import patch as patching
from minik8s.apiserver.handlers import read
from minik8s.apiserver.handlers import update as updating
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response


async def get(request: Request, endpoint: Endpoint, context: Context) -> Response:
    return await read.get(request, endpoint)


async def update(request: Request, endpoint: Endpoint, context: Context) -> Response:
    prepare = endpoint.strategy.before_status_update
    return await updating.update(request, endpoint, context.admission, prepare)


async def patch(request: Request, endpoint: Endpoint, context: Context) -> Response:
    prepare = endpoint.strategy.before_status_update
    return await patching.patch_object(request, endpoint, context.admission, prepare)
