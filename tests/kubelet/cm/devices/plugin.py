"""A device plugin for tests, and a client of the kubelet's sockets."""

import asyncio

import grpc

from minik8s.kubelet.cm.devices.proto import devices_pb2 as pb
from minik8s.kubelet.plugins.client import PluginConnection
from tests.kubelet.plugin import Plugin

RESOURCE = "example.com/lamp"
_METHODS = {
    "GetDevicePluginOptions": ("Empty", "DevicePluginOptions"),
    "ListAndWatch": ("Empty", "ListAndWatchResponse"),
    "GetPreferredAllocation": ("PreferredAllocationRequest", "PreferredAllocationResponse"),
    "Allocate": ("AllocateRequest", "AllocateResponse"),
    "PreStartContainer": ("DeviceIDs", "Empty"),
}


async def call(folder, method, request, response_type):
    connection = PluginConnection(folder / "kubelet.sock")
    try:
        return await connection.call(method, request, response_type, seconds=30)
    finally:
        await connection.close()


async def pod_resources(root, **pod):
    request = pb.GetPodResourcesRequest(**pod)
    response = await call(root / "pod-resources", "/v1.PodResourcesLister/Get", request, pb.GetPodResourcesResponse)
    return response.pod_resources


class DevicePlugin(Plugin):
    """Offers the lamps a, b and c, prefers the last ones, and names those that it allocates in ``$LAMPS``."""

    def __init__(self, kubelet):
        super().__init__(kubelet, RESOURCE, type="DevicePlugin", socket="", versions=["v1beta1"])
        self.endpoint = kubelet / "device-plugins" / "lamps.sock"
        self.options = {}
        self.response = {}
        self._health = dict.fromkeys("abc", "Healthy")
        self._changed = asyncio.Event()

    async def listen(self):
        await self._serve(self.endpoint, ["v1beta1.DevicePlugin"], pb, _METHODS)

    async def register(self, **fields):
        fields = {"version": "v1beta1", "endpoint": self.endpoint.name, "resource_name": RESOURCE} | fields
        await call(self.endpoint.parent, "/v1beta1.Registration/Register", pb.RegisterRequest(**fields), pb.Empty)

    async def start(self):
        await self.listen()
        await self.register()

    def report(self, **health):
        self._health |= health
        self._changed.set()

    def _handler(self, name, takes, gives):
        if name == "ListAndWatch":
            return grpc.unary_stream_rpc_method_handler(self._watch, response_serializer=gives.SerializeToString)
        return super()._handler(name, takes, gives)

    async def _watch(self, request, context):
        while True:
            self._changed.clear()
            topology = {"nodes": [{"id": 1}]}
            devices = [{"id": name, "health": health, "topology": topology} for name, health in self._health.items()]
            yield pb.ListAndWatchResponse(devices=devices)
            await self._changed.wait()

    def _get_device_plugin_options(self, request):
        return self.options

    def _get_preferred_allocation(self, request):
        (candidates,) = request.containers
        return {"containers": [{"ids": ["unknown", *candidates.available[-candidates.size :]]}]}

    def _allocate(self, request):
        envs = {"LAMPS": "".join(request.containers[0].ids), "MODE": "plugin"}
        return {"containers": [{"envs": envs, **self.response}]}

    def _pre_start_container(self, request):
        return {}
