"""Refuses kubeadm's ConfigMap ``coredns``, whose Corefile the built-in DNS server would not read.

Scripts for kind and kubeadm apply that ConfigMap to change the cluster's DNS. There it has no labels, whereas a chart
or an add-on that brings a CoreDNS of its own labels it.
"""

from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.apiserver.admission.chain import Attributes, Plugin
from minik8s.apiserver.admission.lister import Lister

_REFUSAL = (
    "the built-in DNS server is not CoreDNS, and reads no Corefile. For names of your own, use a pod's hostAliases or "
    "an ExternalName Service. If you run CoreDNS yourself, give this ConfigMap a label, such as k8s-app=kube-dns"
)


class RefuseUnreadCorefile(Plugin):
    """A stored ConfigMap can still be changed. A server without the Service ``kube-dns`` refuses nothing."""

    handles = frozenset({"CREATE"})
    resources = frozenset({"configmaps"})

    def __init__(self, services: Lister[v1.Service]) -> None:
        self._services = services

    @override
    async def validate(self, attributes: Attributes[v1.ConfigMap]) -> None:
        config_map = attributes.obj
        if config_map is None or meta.key(config_map) != "kube-system/coredns" or meta.labels(config_map):
            return
        if "Corefile" in (config_map.get("data") or {}) and self._services.get("kube-system/kube-dns"):
            raise attributes.forbidden(_REFUSAL)
