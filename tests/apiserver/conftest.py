"""Fixtures for the integration tests: one shared API server, run on our own store and, with ``--matrix``, on real etcd.

Each test uses its own namespace. The clients are ``api`` (httpx, as admin) and ``kubectl``.
"""

import itertools
import json
import subprocess
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Any

import httpx
import pytest

from minik8s.apimachinery.meta import Object
from tests import kubectls
from tests.apiserver.harness import TOKEN, ApiServer, Pki, Store, front_proxy_flags

_numbers = itertools.count(1)
_REAL_ETCD = [pytest.mark.binary("etcd"), pytest.mark.matrix]


@pytest.fixture(scope="session")
def pki(tmp_path_factory: pytest.TempPathFactory) -> Pki:
    return Pki(tmp_path_factory.mktemp("pki"))


@pytest.fixture(scope="session")
def proxy_pki(tmp_path_factory: pytest.TempPathFactory) -> Pki:
    """Return the CA that signs front proxies' certificates."""
    return Pki(tmp_path_factory.mktemp("proxy-pki"), "test-front-proxy-ca")


@pytest.fixture(scope="package")
def servers(tmp_path_factory: pytest.TempPathFactory, pki: Pki, proxy_pki: Pki) -> Iterator[Callable[[str], ApiServer]]:
    """Yield a function that returns the shared server for a kind of store. Both keep running, because test files
    alternate between them.
    """
    running: dict[str, ApiServer] = {}

    def on(kind: str) -> ApiServer:
        if kind not in running:
            folder = tmp_path_factory.mktemp(kind)
            # No controller creates service accounts here, so their admission plugin is off.
            flags = ("--disable-admission-plugins=ServiceAccount", "--event-ttl=10m", *front_proxy_flags(proxy_pki))
            running[kind] = ApiServer(folder, Store(folder / "store", kind), pki, *flags)
            running[kind].store.start()
            running[kind].start()
        return running[kind]

    try:
        yield on
        for started in running.values():
            log = started.process.log.read_text() if started.process else ""
            assert "Traceback" not in log, f"the API server logged a bug:\n{log[-4000:]}"
    finally:
        for started in running.values():
            started.stop()
            started.store.stop()


@pytest.fixture(scope="package", params=[pytest.param("etcd", marks=_REAL_ETCD), "etcd_raft"])
def server(request: pytest.FixtureRequest, servers: Callable[[str], ApiServer]) -> ApiServer:
    return servers(request.param)


#: Marks tests that do not depend on the store, so that they run only on ours. Writes, reads, watches, conflicts, quotas
#: and allocation run on both.
ANY_STORE = pytest.mark.parametrize("server", ["etcd_raft"], indirect=True, scope="package")


class Api:
    """A thin httpx wrapper that sends JSON, asserts the status code and decodes the response."""

    def __init__(self, client: httpx.AsyncClient) -> None:
        self.http = client

    async def call(self, method: str, path: str, body: Any = None, code: int | None = None, **kwargs: Any) -> Any:
        """Send a request and return the decoded response. Fail unless its status is ``code``, or any success if that is
        None.
        """
        if body is not None:
            kwargs["content"] = body if isinstance(body, bytes) else json.dumps(body).encode()
            kwargs["headers"] = {"content-type": "application/json", **kwargs.get("headers", {})}
        response = await self.http.request(method, path, **kwargs)
        wanted = response.is_success if code is None else response.status_code == code
        assert wanted, f"{method} {path}: {response.status_code} {response.text[:2000]}"
        return response.json() if response.content else None

    async def get(self, path: str, code: int | None = None, **params: Any) -> Any:
        return await self.call("GET", path, code=code, params=params)

    async def create(self, path: str, body: Object, code: int = 201, **params: Any) -> Any:
        return await self.call("POST", path, body, code, params=params)

    async def patch(self, path: str, body: Any, kind: str = "merge", code: int = 200, **params: Any) -> Any:
        media = {"merge": "merge-patch", "json": "json-patch", "strategic": "strategic-merge-patch"}[kind]
        headers = {"content-type": f"application/{media}+json"}
        return await self.call("PATCH", path, body, code, headers=headers, params=params)

    async def synced(self, collection: str) -> None:
        """Wait until the watch cache has every write to a collection so far, as a consistent list does."""
        await self.get(collection, limit=1)


def http_client(server: ApiServer, **kwargs: Any) -> httpx.AsyncClient:
    import ssl

    context = ssl.create_default_context(cafile=str(server.pki.ca))
    return httpx.AsyncClient(base_url=server.url, verify=context, timeout=120, trust_env=False, **kwargs)


@pytest.fixture
async def api(server: ApiServer) -> AsyncIterator[Api]:
    async with http_client(server, headers={"authorization": f"Bearer {TOKEN}"}) as client:
        yield Api(client)


@pytest.fixture
async def namespace(api: Api) -> str:
    """Create a fresh namespace and return its name."""
    name = f"test-{next(_numbers)}"
    await api.create("/api/v1/namespaces", {"metadata": {"name": name}})
    return name


Kubectl = Callable[..., str]


@pytest.fixture(params=kubectls.binaries("1.27"))
def kubectl(request: pytest.FixtureRequest, server: ApiServer) -> Kubectl:
    """Return a function that runs kubectl, asserts its exit code, and returns its output (with stderr on failure)."""

    def run(*args: str, stdin: str | Object | None = None, code: int = 0) -> str:
        text = json.dumps(stdin) if isinstance(stdin, dict) else stdin
        command = [request.param, "--kubeconfig", str(server.kubeconfig), *args]
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=60)
        assert done.returncode == code, f"{' '.join(args)}: {done.returncode}\n{done.stdout}\n{done.stderr}"
        return done.stdout if code == 0 else done.stdout + done.stderr

    return run
