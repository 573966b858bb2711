"""The router for ``/debug/faults``. It is a non-resource URL that only cluster-admin may use by default."""

import re

from fastapi import APIRouter

from minik8s.apimachinery.errors import bad_request
from minik8s.apiserver.encoding.modelbody import parse
from minik8s.apiserver.faults.injector import EVENT_FAULTS, WRITES, Injector, Rule, Settings
from minik8s.apiserver.handlers.responsewriters import write_document
from minik8s.apiserver.request import REQUEST, Receive, Request, Scope, Send
from minik8s.apiserver.response import Response, json_response, not_allowed, page_not_found
from minik8s.apiserver.routes.base import PlainRoute

_RULE_ID = re.compile(r"[0-9]{1,19}")
_WRITES = {"write", *WRITES}
#: The verbs that a rule may name, by its fault.
_VERBS = {
    **{fault: {"ADDED", "MODIFIED", "DELETED"} for fault in EVENT_FAULTS},
    "stale": {"get", "list"},
    "conflict": {"write", "update", "patch", "delete"},
    "throttle": {"get", "list", *_WRITES},
    "timeout": _WRITES,
    "hang": _WRITES,
}


def router(injector: Injector) -> APIRouter:
    """Return the router that shows and changes the injector's settings and rules."""
    routes = APIRouter()
    endpoint = _Endpoint(injector)
    routes.routes += [PlainRoute(path, endpoint) for path in ("/debug/faults", "/debug/faults/{rest:path}")]
    return routes


class _Endpoint:
    def __init__(self, injector: Injector) -> None:
        self._injector = injector

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        request: Request = scope[REQUEST]
        await write_document(request, await self._route(request, scope["path_params"].get("rest", "").split("/")))

    async def _route(self, request: Request, path: list[str]) -> Response:
        match request.method, path:
            case "GET", [""]:
                return json_response(self._injector.status(), request)
            case "PUT", [""]:
                self._injector.configure(parse(Settings, await request.body()))
                return json_response({})
            case "POST", ["rules"]:
                rule = parse(Rule, await request.body())
                verbs = _VERBS[rule.fault]
                if rule.verb and rule.verb not in verbs:
                    raise bad_request(f"{rule.fault} cannot apply to {rule.verb}, only to {', '.join(sorted(verbs))}")
                return json_response({"id": self._injector.add(rule)}, status=201)
            case "DELETE", ["rules", number] if _RULE_ID.fullmatch(number):
                self._injector.remove(int(number))
                return json_response({})
            case _, [""] | ["rules"] | ["rules", _]:
                raise not_allowed()
        return page_not_found()
