"""Service account issuer discovery: the OpenID configuration and public keys with which others verify our tokens."""

import functools

import fastapi
import orjson

from minik8s.apiserver.context import Context
from minik8s.apiserver.request import Request
from minik8s.apiserver.response import JSON, Response, page_not_found
from minik8s.apiserver.routes.base import DocumentEndpoint, PlainRoute
from minik8s.componentbase.tokenkeys import Claims, Keys

DISCOVERY = "/.well-known/openid-configuration"
KEYS = "/openid/v1/jwks"
#: Keys change only at a restart, and verifiers refetch them when they meet an unknown one.
_CACHING = (b"cache-control", b"public, max-age=3600")


def router(context: Context) -> fastapi.APIRouter:
    """Return the router for service account issuer discovery; it is empty if the server has no token keys."""
    routes = fastapi.APIRouter()
    if context.tokens.enabled:
        # Clients that were generated from upstream's OpenAPI document add a trailing slash.
        paths = (DISCOVERY, f"{DISCOVERY}/", KEYS, f"{KEYS}/")
        routes.routes.extend(PlainRoute(path, DocumentEndpoint(context, _document)) for path in paths)
    return routes


def _document(request: Request, context: Context) -> Response:
    return answer(request.scope["path"].removesuffix("/"), context) or page_not_found()


@functools.lru_cache(maxsize=1)
def _key_set(keys: Keys) -> Claims:
    return keys.jwks()


def answer(path: str, context: Context) -> Response | None:
    """Return the OpenID configuration or the key set for a path; None for any other path, or without keys."""
    if path not in (DISCOVERY, KEYS) or not context.tokens.enabled:
        return None
    keys = _key_set(context.tokens.keys)
    if path == KEYS:
        return Response(orjson.dumps(keys), content_type=b"application/jwk-set+json", caching=_CACHING)
    document = {
        "issuer": context.tokens.issuer,
        "jwks_uri": context.options.service_account_jwks_uri or f"https://{context.address}{KEYS}",
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": sorted({key["alg"] for key in keys["keys"]}),
    }
    return Response(orjson.dumps(document), content_type=JSON, caching=_CACHING)
