"""``/local-volumes/NAME``: lets the provisioner create (``PUT``) and remove (``DELETE``) a volume directory on this
node.
"""

from collections.abc import Awaitable, Callable

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from minik8s.kubelet.server.host import Host
from minik8s.kubelet.server.lookup import RequestError
from minik8s.kubelet.volumes.local import LocalVolumes, NotAVolume


def endpoint(kubelet: Host) -> Callable[[Request], Awaitable[Response]]:
    """Return the handler of ``/local-volumes/NAME``: ``PUT`` creates the volume's directory, and ``DELETE`` removes it
    unless a pod uses it (409). Both are idempotent and respond with ``{"path": ...}``.
    """

    async def handle(request: Request) -> Response:
        local = LocalVolumes(kubelet.layout.root)
        name = request.path_params["name"]
        try:
            path = local.path(name)
            if request.method == "PUT":
                local.make(name)
            elif kubelet.uses_volume(path):
                raise RequestError(409, f"volume {name} is still used by a pod")
            else:
                await local.remove(name)
        except NotAVolume as error:
            raise RequestError(400, str(error)) from None
        except OSError as error:
            raise RequestError(500, f"volume {name}: {error.strerror}") from None
        return JSONResponse({"path": str(path)})

    return handle
