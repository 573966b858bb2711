"""Two API servers on one store: an established CRD is usable through either."""

from pathlib import Path

from tests.apiserver.conftest import Api, http_client
from tests.apiserver.extensions.definitions import DEFINITIONS, establish
from tests.apiserver.extensions.made import definition, instance, version
from tests.apiserver.harness import TOKEN, ApiServer


async def test_established_crd_is_usable_on_every_api_server(server: ApiServer, tmp_path: Path) -> None:
    second = ApiServer(tmp_path, server.store, server.pki, *server.flags)
    second.start()
    headers = {"authorization": f"Bearer {TOKEN}"}
    try:
        async with http_client(server, headers=headers) as one, http_client(second, headers=headers) as other:
            here, there = Api(one), Api(other)
            for _ in range(5):
                crd = definition("things", "Thing", scope="Cluster")
                path = f"{await establish(here, crd)}/things"
                # No retry and no pause: the second server may not have seen the CRD yet, and must catch up.
                await there.create(path, instance(crd))
                assert len((await here.get(path))["items"]) == 1
                await there.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")
            crd = definition("things", "Thing", version(), scope="Cluster")
            path = f"{await establish(there, crd)}/things"
            await here.create(path, instance(crd))
            second.stop()
            second.start()
            assert len((await there.get(path))["items"]) == 1, "a server that starts knows the kinds that there are"
            name = crd["metadata"]["name"]
            await here.call("DELETE", f"{DEFINITIONS}/{name}")
    finally:
        second.stop()
