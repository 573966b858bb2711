"""The AlwaysPullImages plugin: keeps pods from using a node's cached private image without credentials for it."""

from typing import override

from minik8s.api.poddefaults import containers_of
from minik8s.apimachinery import v1
from minik8s.apiserver.admission.chain import Attributes, Plugin


class AlwaysPullImages(Plugin):
    """Sets ``imagePullPolicy: Always`` for a pod's new images, so that the registry checks the pod's credentials."""

    @override
    async def admit(self, attributes: Attributes[v1.Pod]) -> None:
        if attributes.resource_path != "pods" or attributes.obj is None:
            return
        old_containers = containers_of(attributes.old["spec"]) if attributes.old else ()
        old_images = {container.get("image") for container in old_containers}
        containers = list(containers_of(attributes.obj["spec"]))
        if all(container.get("image") in old_images for container in containers):
            return
        for container in containers:
            container["imagePullPolicy"] = "Always"
