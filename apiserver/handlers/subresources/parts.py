"""Subresources that update one part of an object under their own rules: ephemeral containers, resize and approval."""

from collections.abc import Awaitable, Callable
from typing import Any

from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import patch as patching
from minik8s.apiserver.handlers import read
from minik8s.apiserver.handlers import update as updating
from minik8s.apiserver.registry.certificates.signing_requests import CertificateRequestStrategy
from minik8s.apiserver.registry.core.pod import PodStrategy
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import Response

type Handler = Callable[[Request, Endpoint, Context], Awaitable[Any]]
#: A strategy's method, which takes the new and the old object of its own kind.
type _PrepareKind = Callable[[Any, Any], None]


def approval(endpoint: Endpoint) -> _PrepareKind:
    """Return the function that prepares and validates an update of a CertificateSigningRequest's ``approval``
    subresource, which may only add conditions.
    """
    strategy = endpoint.strategy
    assert isinstance(strategy, CertificateRequestStrategy), "only certificate requests are approved"

    return strategy.before_approval_update


def pods(endpoint: Endpoint) -> PodStrategy:
    assert isinstance(endpoint.strategy, PodStrategy), "a subresource of pods"
    return endpoint.strategy


def verbs(prepare: Callable[[Endpoint], _PrepareKind]) -> dict[str, Handler]:
    """Return the get, update and patch handlers of a subresource, by verb. Given the resource's ``Endpoint``,
    ``prepare`` returns the function that prepares and validates the subresource's updates.
    """

    async def get(request: Request, endpoint: Endpoint, context: Context) -> Response:
        return await read.get(request, endpoint)

    async def update(request: Request, endpoint: Endpoint, context: Context) -> Response:
        return await updating.update(request, endpoint, context.admission, prepare(endpoint))

    async def patch(request: Request, endpoint: Endpoint, context: Context) -> Response:
        return await patching.patch_object(request, endpoint, context.admission, prepare(endpoint))

    return {"get": get, "update": update, "patch": patch}
