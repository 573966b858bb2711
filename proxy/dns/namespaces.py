"""Watches the names of the namespaces, below which the zone has its names."""

from minik8s.apimachinery import v1
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import Client
from minik8s.kubeclient.informer import Informer


def informer(client: Client) -> Informer[v1.Namespace]:
    """Return an informer that is yet to be run.

    Do not wait for it: upstream's role for kube-proxy may not list namespaces, and Services have to work with that.
    """
    return Informer(client.resource("v1", "namespaces"), transform=_strip_to_name)


def _strip_to_name(namespace: Object) -> Object:
    return {"metadata": {key: namespace["metadata"][key] for key in ("name", "uid", "resourceVersion")}}
