"""For whom the kubelet relays at the node's address, which the machine's other accounts may reach."""

import asyncio
import contextlib
from types import SimpleNamespace

from minik8s.kubelet.criapi import SandboxState
from minik8s.kubelet.network.localregistry import Address, LocalRegistry
from tests.ports import free_port

NODE, POD, MACHINE = "127.0.0.2", "127.0.0.3", "127.0.0.4"


class Runtime:
    def __init__(self):
        self.sandboxes = [SimpleNamespace(id="a", state=SandboxState.READY, ips=[POD])]

    async def list_pod_sandbox(self):
        return self.sandboxes

    async def pod_sandbox_status(self, _):
        return self.sandboxes[0]


async def test_only_the_node_and_its_running_pods_are_relayed():
    def greet(_, writer):
        writer.write(b"hello")
        writer.close()

    async def is_relayed(source):
        with contextlib.suppress(ConnectionResetError):
            reader, writer = await asyncio.open_connection(NODE, name.port, local_addr=(source, 0))
            with contextlib.closing(writer):
                return await reader.read() == b"hello"
        return False

    name = Address("kind-registry", free_port())
    runtime = Runtime()
    async with await asyncio.start_server(greet, "127.0.0.1", 0) as server:
        registry = LocalRegistry(runtime, None, name, Address(*server.sockets[0].getsockname()), NODE)
        await registry._listen_on_node()
        try:
            await registry.sync()
            assert [await is_relayed(source) for source in (NODE, POD, MACHINE)] == [True, True, False]
            runtime.sandboxes = []
            await registry.sync()
            assert not await is_relayed(POD)
        finally:
            for listener in registry._on_node.values():
                listener.close()
