"""A volume manager over a fake API server."""

import time
from pathlib import Path
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes.csi.plugin import CSIPlugin
from minik8s.kubelet.volumes.hostpath import HostPaths
from minik8s.kubelet.volumes.manager import VolumeManager
from minik8s.kubelet.volumes.pvc import ClaimVolumes
from minik8s.kubelet.volumes.tokens import TokenManager
from tests.kubelet.making import container, pod


class Accounts:
    """A fake TokenRequest endpoint."""

    def __init__(self) -> None:
        self.asked: list[Object] = []
        self.lifetime = 3600.0
        self.broken = False

    def resource(self, api_version: str, plural: str) -> Accounts:
        return self

    async def create(self, body: Object, namespace: str, *, name: str, subresource: str) -> Object:
        if self.broken:
            raise ApiError(403, {"message": "no such account"})
        self.asked.append({**body, "account": f"{namespace}/{name}/{subresource}"})
        expires = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + self.lifetime))
        return {"status": {"token": f"token{len(self.asked)}", "expirationTimestamp": expires}}


class FakeReferences:
    """A fake reference manager that needs no API server."""

    def __init__(self) -> None:
        self.objects: dict[tuple[str, str, str], Object] = {}

    def get(self, kind: str, namespace: str, name: str) -> Object | None:
        return self.objects.get((kind, namespace, name))


class Server:
    """A fake API server with claims and volumes by plural and name. ``asked`` counts the reads."""

    def __init__(self) -> None:
        self.objects: dict[tuple[str, str], Object] = {}
        self.asked = 0

    def resource(self, api_version: str, plural: str) -> _Resource:
        return _Resource(self, plural)


class _Resource:
    def __init__(self, server: Server, plural: str) -> None:
        self._server, self._plural = server, plural

    async def get(self, name: str, namespace: str = "") -> Object:
        self._server.asked += 1
        found = self._server.objects.get((self._plural, name))
        if found is None:
            raise ApiError(404, {"message": f'{self._plural} "{name}" not found'})
        return found


class Harness:
    def __init__(self, folder: Path, *, root: bool = False, runtime: str = "native://") -> None:
        self.layout, self.references, self.accounts = Layout(str(folder)), FakeReferences(), Accounts()
        self.tokens = TokenManager(self.accounts)  # type: ignore[arg-type]
        self.server = Server()
        nothing: Any = lambda: None  # noqa: E731
        told = {"node": dict, "use_changed": nothing, "on_registered": nothing, "record_event": nothing}
        csi = CSIPlugin(self.server, self.layout, HostPaths(), self.tokens, **told)
        self.node: Object = {"metadata": {"name": "node", "labels": {}}}
        claims = ClaimVolumes(self.server, self.layout, csi, node=lambda: self.node, runtime=runtime)  # type: ignore[arg-type]
        self.volumes = VolumeManager(self.layout, self.references, self.tokens, claims, {}, root=root)  # type: ignore[arg-type]


def mounting_pod(volume: Object, **mount: Any) -> Object:
    own = container(volumeMounts=[{"name": "v", "mountPath": "/v", **mount}])
    return pod(own, volumes=[{"name": "v", **volume}])


def mounted(harness: Harness, of: Object) -> Path:
    return Path(harness.volumes.mounts(of, of["spec"]["containers"][0], {"SUB": "s"})[0].host_path)
