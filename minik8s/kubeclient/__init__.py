"""The Kubernetes API client that every component uses. Upstream: ``k8s.io/client-go``.

Read in this order: :mod:`.rest` (the verbs), :mod:`.informer` (Reflector, Lister, Informer), :mod:`.workqueue`,
:mod:`.controller` (the reconcile loop), :mod:`.leaderelection`, :mod:`.events`. :mod:`.config` finds the server
and the credentials, and :mod:`.transport` carries the requests.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

from minik8s import require_python_3_14

if TYPE_CHECKING:
    from minik8s.kubeclient.config.kubeconfig import Config
    from minik8s.kubeclient.config.kubeconfigfile import ConfigError
    from minik8s.kubeclient.controller import Controller
    from minik8s.kubeclient.events import EventRecorder
    from minik8s.kubeclient.informer import Informer, InformerFactory
    from minik8s.kubeclient.leaderelection import LeaderElector
    from minik8s.kubeclient.rest import ApiError, Client, ResourceClient, WatchEvent
    from minik8s.kubeclient.transport.wire import TransportError
    from minik8s.kubeclient.workqueue import WorkQueue

#: Exported name -> its module. Imported on first use, because the CLI is short-lived and needs few of them.
_EXPORTS = {
    "ApiError": "rest",
    "Client": "rest",
    "Config": "config.kubeconfig",
    "ConfigError": "config.kubeconfigfile",
    "Controller": "controller",
    "EventRecorder": "events",
    "Informer": "informer",
    "InformerFactory": "informer",
    "LeaderElector": "leaderelection",
    "ResourceClient": "rest",
    "TransportError": "transport.wire",
    "WatchEvent": "rest",
    "WorkQueue": "workqueue",
}


def __getattr__(name: str) -> Any:
    if name not in _EXPORTS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    module = _EXPORTS[name]
    if module == "informer":
        require_python_3_14(name, "orjson")
    value = getattr(import_module(f"{__name__}.{module}"), name)
    globals()[name] = value
    return value


__all__ = [
    "ApiError",
    "Client",
    "Config",
    "ConfigError",
    "Controller",
    "EventRecorder",
    "Informer",
    "InformerFactory",
    "LeaderElector",
    "ResourceClient",
    "TransportError",
    "WatchEvent",
    "WorkQueue",
]
