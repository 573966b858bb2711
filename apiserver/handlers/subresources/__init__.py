"""Subresource handlers: status, scale, binding, eviction, token, log, exec, proxy and others.

``SUBRESOURCES`` maps a name such as ``pods/binding``, or just ``status`` if all kinds share it, to handlers by verb.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from minik8s.apiserver.context import Context
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers.subresources import (
    binding,
    eviction,
    finalize,
    log,
    parts,
    proxy,
    scale,
    status,
    token,
    tunnel,
)
from minik8s.apiserver.request import Request

#: Returns the response, or None if the handler has taken over the connection.
type Handler = Callable[[Request, Endpoint, Context], Awaitable[Any]]

#: The empty verb stands for OPTIONS and any other method without a verb.
_ANY = ("get", "create", "update", "patch", "delete", "")

SUBRESOURCES: dict[str, dict[str, Handler]] = {
    "status": {"get": status.get, "update": status.update, "patch": status.patch},
    "scale": {"get": scale.get, "update": scale.update, "patch": scale.patch},
    "pods/binding": {"create": binding.create},
    "pods/eviction": {"create": eviction.create},
    "pods/ephemeralcontainers": parts.verbs(lambda e: parts.pods(e).before_ephemeral_containers_update),
    "pods/resize": parts.verbs(lambda e: parts.pods(e).before_resize),
    "certificatesigningrequests/approval": parts.verbs(parts.approval),
    "pods/log": {"get": log.get},
    "pods/exec": {"get": tunnel.execute, "create": tunnel.execute},
    "pods/attach": {"get": tunnel.attach, "create": tunnel.attach},
    "pods/portforward": {"get": tunnel.port_forward, "create": tunnel.port_forward},
    "nodes/proxy": dict.fromkeys(_ANY, proxy.node),
    "pods/proxy": dict.fromkeys(_ANY, proxy.pod),
    "services/proxy": dict.fromkeys(_ANY, proxy.service),
    "serviceaccounts/token": {"create": token.create},
    "namespaces/finalize": {"update": finalize.update},
}
