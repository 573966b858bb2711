"""The real API server over HTTP/2: what its filters and handlers need of a stream."""

import asyncio
import json

import pytest
from hyperframe.frame import DataFrame, GoAwayFrame

from tests.apiserver.backend import backend, base  # noqa: F401
from tests.apiserver.conftest import ANY_STORE
from tests.apiserver.harness import TOKEN
from tests.apiserver.http2.peer import DEADLINE, RawPeer, client_context, connected, request_fields
from tests.apiserver.manifests import config_map
from tests.waiting import eventually_async

pytestmark = ANY_STORE
ADMIN = ("authorization", f"Bearer {TOKEN}")
JSON = ("content-type", "application/json")


@pytest.fixture
async def client(server):
    async with connected(server.port, client_context(server.pki)) as peer:
        yield peer


def names(answer):
    return [json.loads(line)["object"]["metadata"]["name"] for line in answer.body.split(b"\n")[:-1]]


async def test_the_client_certificate_names_the_user_of_every_stream(server):
    context = client_context(server.pki)
    context.load_cert_chain(*server.pki.issue("http2-user", "carol"))
    review = b'{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}'
    async with connected(server.port, context) as peer:
        for _ in range(2):
            answer = await peer.call("POST", "/apis/authentication.k8s.io/v1/selfsubjectreviews", JSON, body=review)
            assert json.loads(answer.body)["status"]["userInfo"]["username"] == "carol"


@pytest.mark.parametrize("credentials", [[], [("authorization", "Bearer wrong")]])
async def test_a_client_without_credentials_is_answered_and_told_to_leave(server, credentials):
    async with connected(server.port, client_context(server.pki), RawPeer) as raw:
        raw.request(1, request_fields("GET", "/livez", *credentials))
        assert isinstance(await raw.next(DataFrame, GoAwayFrame), DataFrame)
        assert (await raw.expect(GoAwayFrame)).last_stream_id == 1


async def test_a_slow_watch_holds_up_no_other_and_later_gets_every_event_once(api, client, namespace):
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    slow = client.open("GET", f"{path}?watch=1", ADMIN, reading=False)
    fast = client.open("GET", f"{path}?watch=1", ADMIN)
    await client.until(lambda: slow.headers and fast.headers)
    created = [f"map-{number}" for number in range(8)]
    for name in created:
        body = json.dumps(config_map(name, x="y" * 100_000)).encode()
        assert (await client.call("POST", path, ADMIN, JSON, body=body)).headers[":status"] == "201"
    await client.until(lambda: fast.body.count(b"\n") == len(created))
    assert names(fast) == created
    assert names(slow) == []
    client.resume(slow)
    await client.until(lambda: slow.body.count(b"\n") >= len(created))
    assert names(slow) == created
    await api.call("DELETE", path)


async def test_a_watch_ends_at_its_timeout_or_its_reset(api, client):
    async def watchers():
        metric = 'apiserver_registered_watchers{resource="podtemplates"} '
        lines = (await api.http.get("/metrics")).text.splitlines()
        return sum(float(line.removeprefix(metric)) for line in lines if line.startswith(metric))

    endless = client.open("GET", "/api/v1/podtemplates?watch=1", ADMIN)
    assert (await client.call("GET", "/api/v1/podtemplates?watch=1&timeoutSeconds=1", ADMIN)).ended
    await client.until(lambda: endless.headers)
    before = await watchers()
    client.h2.reset_stream(endless.id)
    await client.round_trip()

    async def has_ended():
        return await watchers() < before

    await eventually_async(has_ended)


async def test_a_body_without_a_length_is_proxied_and_a_truncated_answer_is_reset(client, base, backend):  # noqa: F811
    answer = await client.call("POST", f"{base}/pods/p/proxy/x", ADMIN, body=b"x" * 400_000)
    assert (answer.headers[":status"], answer.body, backend.bodies) == ("418", b"hello", [b"x" * 400_000])
    answer = await client.call("GET", f"{base}/pods/p/proxy/cut", ADMIN)
    assert (answer.body, answer.ended) == (b"only this", False)


async def test_a_reset_cancels_a_request_that_waits_for_a_backend(client, base):  # noqa: F811
    asked = asyncio.Event()
    gone = asyncio.Event()

    async def silent(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        asked.set()
        await reader.read()
        gone.set()
        writer.close()

    async with await asyncio.start_server(silent, "127.0.0.1", 0) as listener, asyncio.timeout(DEADLINE):
        answer = client.open("GET", f"{base}/pods/p:{listener.sockets[0].getsockname()[1]}/proxy/x", ADMIN)
        await asked.wait()
        client.h2.reset_stream(answer.id)
        await client.round_trip()
        await gone.wait()


async def test_a_selector_of_over_64_kib_is_served(api, client, namespace):
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    values = [f"nightly-report-for-customer-{number}" for number in range(2200)]
    await api.create(path, config_map("selected", {"job": values[-1]}))
    await api.create(path, config_map("other"))
    answer = await client.call("GET", f"{path}?labelSelector=job+in+({','.join(values)})", ADMIN)
    assert [item["metadata"]["name"] for item in json.loads(answer.body)["items"]] == ["selected"]
