"""Publishes the cluster CA as the ConfigMap ``kube-root-ca.crt`` in every namespace.

Upstream: ``rootcacertpublisher``.
"""

from pathlib import Path
from typing import override

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.serviceaccount import create_if_absent, is_terminating

NAME = "kube-root-ca.crt"
_DESCRIPTION = "The CA certificates with which pods verify the API server at kubernetes.default.svc or its cluster IP."


class RootCACertPublisher(BaseController):
    name = "root-ca-certificate-publisher-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        path = context.options.root_ca_file
        self.certificate = Path(path).read_text() if path else context.client.config.ca.decode()
        self.namespaces = self.watch("v1", "namespaces")
        self.maps = self.watch("v1", "configmaps", field_selector=f"metadata.name={NAME}")
        self.api = self.client.resource("v1", "configmaps")
        self.namespaces.on(self._namespace_changed, lambda old, new: self._namespace_changed(new))
        self.maps.on_any(self._config_map_changed)

    def _namespace_changed(self, namespace: Object) -> None:
        self.queue.add(meta.name(namespace))

    def _config_map_changed(self, config_map: Object) -> None:
        self.queue.add(meta.namespace(config_map))

    @override
    async def reconcile(self, key: str) -> None:
        namespace = self.namespaces.get(key)
        if namespace is None or is_terminating(namespace):
            return
        current = self.maps.get(f"{key}/{NAME}")
        data = {"ca.crt": self.certificate}
        if current is None:
            metadata = {"name": NAME, "namespace": key, "annotations": {"kubernetes.io/description": _DESCRIPTION}}
            wanted = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
            if created := await create_if_absent(self.api.create(wanted)):
                self.maps.expect(created, self._config_map_changed)
        elif current.get("data") != data:
            metadata = {
                **current["metadata"],
                "annotations": {**meta.annotations(current), "kubernetes.io/description": _DESCRIPTION},
            }
            await self.api.update({**current, "metadata": metadata, "data": data})
