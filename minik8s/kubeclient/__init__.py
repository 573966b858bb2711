"""How every component talks to the API server: the client-go of this house.

Read in this order: :mod:`kubeclient.rest` (verbs),
:mod:`kubeclient.informer` (list, watch, a cache and its handlers), :mod:`kubeclient.workqueue`,
:mod:`kubeclient.controller` (the one reconcile loop), :mod:`kubeclient.leaderelection`, :mod:`kubeclient.events`.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from minik8s.componentbase.kubeconfig import Config, ConfigError
    from minik8s.kubeclient.controller import Controller
    from minik8s.kubeclient.events import EventRecorder
    from minik8s.kubeclient.informer import Informer, InformerFactory
    from minik8s.kubeclient.leaderelection import LeaderElector
    from minik8s.kubeclient.rest import ApiError, Client, ResourceClient, WatchEvent
    from minik8s.kubeclient.wire import TransportError
    from minik8s.kubeclient.workqueue import WorkQueue

#: Where each name is. Loaded when it is asked for: the command line lives for some milliseconds and needs few of them.
_EXPORTS = {
    "ApiError": "rest",
    "Client": "rest",
    "Config": "minik8s.componentbase.kubeconfig",
    "ConfigError": "minik8s.componentbase.kubeconfig",
    "Controller": "controller",
    "EventRecorder": "events",
    "Informer": "informer",
    "InformerFactory": "informer",
    "LeaderElector": "leaderelection",
    "ResourceClient": "rest",
    "TransportError": "wire",
    "WatchEvent": "rest",
    "WorkQueue": "workqueue",
}


def __getattr__(name: str) -> Any:
    if name not in _EXPORTS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    home = _EXPORTS[name]
    found = globals()[name] = getattr(import_module(home if "." in home else f"{__name__}.{home}"), name)
    return found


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
