"""Offers chains to an API server, as a server's certificate and as a client's.

Where the API server calls, the verdict is whether a request arrived. Where it is called, the verdict is the user.
"""

import asyncio
import base64
import contextlib
import json
import ssl
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import httpx

from minik8s.apimachinery.meta import Object
from minik8s.net.tls import clientcerts
from minik8s.net.x509 import certificate
from tests import waiting
from tests.apiserver.harness import TOKEN
from tests.net.x509.chains import Chain, generate
from tests.net.x509.traits import HOST

VERDICTS = Path(__file__).with_name("verdicts.txt")
USES = ("webhook", "conversion", "apiservice", "oidc", "client", "proxy", "token")
#: Verdicts by description and use. A use that was not tried is absent.
Verdicts = dict[str, dict[str, str]]
_REVIEW = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
_ADMIN = {"authorization": f"Bearer {TOKEN}"}
_CLIENT_HEADERS = {"client": {}, "proxy": {"x-remote-user": "proxied"}, "token": _ADMIN}
_SECONDS = 60
#: Go alone lets a constraint without a leading dot cover the subdomains in email addresses and URIs.
_NO_LIBRARY_ACCEPTS = ("root:permits-email-domain leaf:email-too", "root:permits-uri-domain leaf:uri-too")
#: In a client's handshake, OpenSSL enforces an intermediate CA's constraint on the subject, which Go ignores.
_OPENSSL_DISCONNECTS = ("intermediate:suggests-subject", "trust-leaf leaf:forged intermediate:suggests-subject")


def recorded() -> Verdicts:
    """Read the real server's verdicts."""
    rows = (line.split("\t") for line in VERDICTS.read_text().splitlines() if not line.startswith("#"))
    return {row[0]: {use: seen for use, seen in zip(USES, row[1:], strict=True) if seen != "-"} for row in rows}


def agrees(description: str, row: dict[str, str], use: str, verdict: str) -> bool:
    """Return whether a verdict matches the recorded one, or differs in a known way.

    A client withholds a certificate whose algorithms the server does not list, and is then anonymous. We list more
    algorithms than Go, and refuse such a certificate instead. Where OpenSSL refuses a client, it ends the handshake,
    and upstream answers 401.
    """
    if verdict == row[use]:
        return True
    if use not in _CLIENT_HEADERS:
        return description in _NO_LIBRARY_ACCEPTS
    if row["proxy"] == "403":
        return verdict in ("401", "disconnected")
    is_refused = row["proxy"] == "401" or description in (*_NO_LIBRARY_ACCEPTS, *_OPENSSL_DISCONNECTS)
    return verdict == "disconnected" and is_refused


def client_flags(chains: Sequence[Chain], folder: Path) -> list[str]:
    """Return the flags with which an API server trusts the chains' bundles for clients and for front proxies."""
    file = folder / "bundles.crt"
    file.write_text("".join(chain.bundle for chain in chains if is_loadable(chain)))
    return [
        f"--client-ca-file={file}",
        f"--requestheader-client-ca-file={file}",
        "--requestheader-username-headers=X-Remote-User",
    ]


def is_loadable(chain: Chain) -> bool:
    """Return whether a chain's bundle may be in a flag's file, where a malformed certificate stops the server."""
    try:
        return bool([certificate.parse(raw) for raw in certificate.pem_blocks(chain.bundle.encode())])
    except certificate.CertificateError:
        return False


class Peer:
    """The holder of a chain: a server that notes the paths asked of it, and a client."""

    def __init__(self, chain: Chain, folder: Path) -> None:
        self.chain = chain
        self.port = 0
        self.has_been_reached = False
        self._paths: list[str] = []
        self._file = folder / f"{chain.label}.pem"
        self._file.write_text(chain.sent + chain.key)

    def context(self, side: ssl._SSLMethod) -> ssl.SSLContext:
        context = ssl.SSLContext(side)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        context.set_ciphers("DEFAULT:@SECLEVEL=0")
        context.load_cert_chain(self._file)
        return context

    def serving_context(self) -> ssl.SSLContext:
        context = self.context(ssl.PROTOCOL_TLS_SERVER)
        context.sni_callback = lambda *_: setattr(self, "has_been_reached", True)
        return context

    def verdict(self, path: str) -> str:
        """Return whether a request for a path has arrived."""
        return "called" if any(path in seen for seen in self._paths) else "refused"

    def describe(self, name: str, uid: str, groups: Sequence[str]) -> str:
        """Return the verdict that stands for a user."""
        own_groups = [group for group in groups if not group.startswith("system:")]
        return ",".join(filter(None, (name.removeprefix(f"{self.chain.label} "), uid, *own_groups)))

    def connect_in_memory(self, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLObject:
        """Connect to a server that trusts the chain's bundle for clients, and return the server's end."""
        bundle = self._file.with_suffix(".crt")
        bundle.write_text(self.chain.bundle)
        serving = self._file.with_name("server.pem")
        if not serving.exists():
            plain = generate("plain")
            serving.write_text(plain.sent + plain.key)
        server = clientcerts.ServerContext(ssl.PROTOCOL_TLS_SERVER)
        server.maximum_version = version
        server.load_cert_chain(serving)
        server.request_certificates([str(bundle)])
        return handshake(self.context(ssl.PROTOCOL_TLS_CLIENT), server, HOST)

    @property
    def client_config(self) -> Object:
        service = {"namespace": "default", "name": "hook", "port": self.port}
        return {"service": service, "caBundle": base64.b64encode(self.chain.bundle.encode()).decode()}

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.IncompleteReadError):
            path = (await reader.readuntil(b"\r\n\r\n")).split()[1].decode()
            self._paths.append(path)
            body = json.dumps({"kind": "APIResourceList", "groupVersion": path.removeprefix("/apis/"), "resources": []})
            status = "200 OK" if path.startswith("/apis/") else "404 Not Found"
            head = f"HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {len(body)}\r\n\r\n"
            writer.write((head + body).encode())
            await reader.read()


def handshake(client_context: ssl.SSLContext, server_context: ssl.SSLContext, host: str) -> ssl.SSLObject:
    """Shake hands without sockets, and return the server's end. Raises the SSLError of either end."""
    to_server = ssl.MemoryBIO()
    to_client = ssl.MemoryBIO()
    client = client_context.wrap_bio(to_client, to_server, server_hostname=host)
    server = server_context.wrap_bio(to_server, to_client, server_side=True)
    for end in (client, server, client, server):
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    server.do_handshake()
    client.do_handshake()
    return server


@contextlib.asynccontextmanager
async def serving(chains: Sequence[Chain], folder: Path) -> AsyncIterator[list[Peer]]:
    """Run a server for each chain."""
    peers = [Peer(chain, folder) for chain in chains]
    with contextlib.ExitStack() as stack:
        for peer in peers:
            server = await asyncio.start_server(peer.answer, "127.0.0.1", 0, ssl=peer.serving_context())
            stack.callback(server.close)
            peer.port = server.sockets[0].getsockname()[1]
        yield peers


async def as_client(url: str, peer: Peer, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> dict[str, str]:
    """Return who the API server takes the peer for: alone, with a front proxy's header, and with a token."""
    context = peer.context(ssl.PROTOCOL_TLS_CLIENT)
    context.maximum_version = version
    verdicts = {}
    async with httpx.AsyncClient(base_url=url, verify=context, trust_env=False, timeout=_SECONDS) as client:
        for use, headers in _CLIENT_HEADERS.items():
            try:
                response = await client.post(
                    f"/apis/{_REVIEW['apiVersion']}/selfsubjectreviews", json=_REVIEW, headers=headers
                )
            except httpx.TransportError, ssl.SSLError:
                return dict.fromkeys(_CLIENT_HEADERS, "disconnected")
            verdicts[use] = _user(response, peer) if response.is_success else str(response.status_code)
    return verdicts


def _user(response: httpx.Response, peer: Peer) -> str:
    user = response.json()["status"]["userInfo"]
    return peer.describe(user["username"], user.get("uid", ""), user["groups"])


class Caller:
    """Makes an API server call peers, which it finds through the Service ``hook``."""

    def __init__(self, client: httpx.AsyncClient) -> None:
        self._client = client
        client.headers.update(_ADMIN)

    async def _create(self, path: str, name: str, **fields: object) -> None:
        response = await self._client.post(path, json={"metadata": {"name": name}, **fields})
        assert response.status_code == 201, response.text

    async def prepare(self) -> None:
        spec = {"type": "ExternalName", "externalName": "localhost"}
        await self._create("/api/v1/namespaces/default/services", "hook", spec=spec)

    async def webhooks(self, peers: Sequence[Peer]) -> list[str]:
        """Return the verdict on each peer as an admission webhook. One request goes to them all, so give few."""
        batch = {"batch": peers[0].chain.label}
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["podtemplates"]}
        common = {"sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 30, "rules": [rule]}
        common["objectSelector"] = {"matchLabels": batch}
        container = {"name": "c", "image": "c"}
        template = {"metadata": {"name": "t", "labels": batch}, "template": {"spec": {"containers": [container]}}}
        hooks = []
        for peer in peers:
            config = peer.client_config
            config["service"]["path"] = "/webhook"
            hooks.append({"name": f"{peer.chain.label}.example.org", "clientConfig": config, "failurePolicy": "Ignore"})
        path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
        await self._create(path, peers[0].chain.label, webhooks=[hook | common for hook in hooks])

        async def is_called() -> bool:
            await self._client.post("/api/v1/namespaces/default/podtemplates?dryRun=All", json=template)
            return any(peer.has_been_reached for peer in peers)

        await waiting.eventually_async(is_called, "a webhook is called", _SECONDS)
        return [peer.verdict("/webhook") for peer in peers]

    async def conversion(self, peer: Peer) -> str:
        group = f"{peer.chain.label}.example.org"
        config = peer.client_config
        config["service"]["path"] = "/conversion"
        common = {"served": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
        spec = {
            "group": group,
            "scope": "Cluster",
            "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "storage": True, **common}, {"name": "v2", "storage": False, **common}],
            "conversion": {
                "strategy": "Webhook",
                "webhook": {"conversionReviewVersions": ["v1"], "clientConfig": config},
            },
        }
        await self._create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", f"things.{group}", spec=spec)
        thing = {"apiVersion": f"{group}/v2", "kind": "Thing", "metadata": {"name": "one"}}

        async def is_converted() -> bool:
            return (await self._client.post(f"/apis/{group}/v2/things", json=thing)).status_code == 500

        await waiting.eventually_async(is_converted, f"a conversion for {peer.chain.description}", _SECONDS)
        return peer.verdict("/conversion")

    async def apiservice(self, peer: Peer) -> str:
        group = f"{peer.chain.label}.example.com"
        path = "/apis/apiregistration.k8s.io/v1/apiservices"
        spec = {"group": group, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1, **peer.client_config}
        await self._create(path, f"v1.{group}", spec=spec)

        async def is_decided() -> bool:
            conditions = (await self._client.get(f"{path}/v1.{group}")).json()["status"].get("conditions", [])
            response = await self._client.get(f"/apis/{group}/v1/things")
            has_failed = any(condition["reason"] == "FailedDiscoveryCheck" for condition in conditions)
            return has_failed or response.is_success or "tls: " in response.text

        await waiting.eventually_async(is_decided, f"the APIService of {peer.chain.description}", _SECONDS)
        await self._client.delete(f"{path}/v1.{group}")
        return peer.verdict("/things")
