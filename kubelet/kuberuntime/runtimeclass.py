"""Checks a pod's RuntimeClass.

There is one runtime, so a pod that asks for another, such as a stronger sandbox, does not run.
"""

from minik8s.apimachinery import v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import ApiError, Client, TransportError
from minik8s.util.errors import error_text

#: The handler names that select the default runtime.
HANDLERS = ("", "runc")


class RuntimeClasses:
    """Looks up RuntimeClasses in the API server when a sandbox is created."""

    def __init__(self, client: Client) -> None:
        self._api = client.resource("node.k8s.io/v1", "runtimeclasses")

    async def check(self, pod: v1.Pod) -> None:
        """Raise RuntimeServiceError, with containerd's message, if the pod's RuntimeClass is unsupported or cannot be
        read.
        """
        name = pod["spec"].get("runtimeClassName")
        if not name:
            return
        try:
            handler = (await self._api.get(name)).get("handler", "")
        except (ApiError, TransportError) as error:
            raise RuntimeServiceError(f"failed to get sandbox runtime: {error_text(error)}") from None
        if not self._supports(handler):
            raise RuntimeServiceError(f'no runtime for "{handler}" is configured')

    def _supports(self, handler: str) -> bool:
        return handler in HANDLERS
