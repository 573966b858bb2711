"""A small operator that starts quickly, in the manner of a Go one: a cache from a list at resourceVersion 0, a fixed port
for its webhook, and retries. Its arguments name the bugs and habits to have.

Each Widget gets a ConfigMap with its replicas, a Secret with a password, a ConfigMap with a generated name, and a
record in another namespace, which no owner reference can clean up.
"""

import asyncio
import contextlib
import fcntl
import json
import os
import secrets
import socket
import ssl
import sys
import tempfile
import time

from minik8s.kubeclient import ApiError, Client, Config

BUGS = set(sys.argv[1:])
FINALIZER = "example.com/secret"
RECORDS = "widgets-system"
#: The Widgets that the watch has shown. The webhook refuses to create one of them.
KNOWN = set()


@contextlib.contextmanager
def ignoring(*codes):
    try:
        yield
    except ApiError as error:
        if error.code not in codes:
            raise


class Operator:
    def __init__(self, client):
        self.widgets = client.resource("example.com/v1", "widgets")
        self.maps = client.resource("v1", "configmaps")
        self.secrets = client.resource("v1", "secrets")

    async def run(self):
        version = "0"
        if "rotates-at-start" in BUGS:
            with ignoring(404):
                await self.secrets.delete("a", "default")
        while True:
            listed = await self.widgets.list(resource_version=version)
            is_start = bool(version)
            version = ""
            KNOWN.intersection_update(widget["metadata"]["name"] for widget in listed["items"])
            for widget in listed["items"]:
                await retrying(self.reconcile, widget)
            if "edge-triggered" not in BUGS and not (is_start and "needs-its-cache" in BUGS):
                await retrying(self.prune_records)
            with ignoring(410):
                async for event in self.widgets.watch(resource_version=listed["metadata"]["resourceVersion"]):
                    if event.type == "DELETED":
                        KNOWN.discard(event.object["metadata"]["name"])
                        await retrying(self.prune_records)
                    elif event.type != "BOOKMARK":
                        await retrying(self.reconcile, event.object)

    async def prune_records(self):
        live = {widget["metadata"]["name"] for widget in (await self.widgets.list())["items"]}
        for record in (await self.maps.list(RECORDS, label_selector="record"))["items"]:
            if record["metadata"]["name"] not in live and "leak" not in BUGS:
                await self.maps.delete(record["metadata"]["name"], RECORDS)

    async def reconcile(self, widget):
        name = widget["metadata"]["name"]
        KNOWN.add(name)
        if "trusts-its-cache" not in BUGS or "deletionTimestamp" not in widget["metadata"]:
            widget = await self.widgets.get(name, "default")
        if "deletionTimestamp" in widget["metadata"]:
            with ignoring(404):
                await self.secrets.delete(name, "default")
            if "stuck" not in BUGS:
                await self.set_finalizers(widget, [])
            return
        if not widget["metadata"].get("finalizers") and "without-finalizer" not in BUGS:
            await self.set_finalizers(widget, [FINALIZER])
        await self.create_children(widget)
        status = {"replicas": widget["spec"]["replicas"]}
        if "hot-loop" in BUGS:
            status["checked"] = time.strftime("%FT%T") + f".{time.time_ns() % 10**9:09}Z"
        if widget.get("status") != status:
            with ignoring(*[500, 503] * ("drops-errors" in BUGS)):
                await self.widgets.patch(name, {"status": status}, "default", subresource="status")

    async def set_finalizers(self, widget, finalizers):
        metadata = {"finalizers": finalizers, "uid": widget["metadata"]["uid"]}
        with ignoring(409, 422):
            await self.widgets.patch(widget["metadata"]["name"], {"metadata": metadata}, "default")

    async def switch_extra(self, widget, owner):
        """Create a ConfigMap if ``extra`` is true, and delete it if that is false. An absent one leaves it as it is."""
        name = f"{widget['metadata']['name']}-extra"
        extra = widget["spec"].get("extra")
        with ignoring(404, 409):
            if extra:
                await self.maps.create({"metadata": {"name": name, "ownerReferences": [owner]}}, "default")
            elif extra is False and "never-switches-off" not in BUGS:
                await self.maps.delete(name, "default")

    async def create_children(self, widget):
        name = widget["metadata"]["name"]
        owner = {"apiVersion": "example.com/v1", "kind": "Widget", "name": name, "uid": widget["metadata"]["uid"]}
        with ignoring(409):
            await self.secrets.create(
                {"metadata": {"name": name}, "stringData": {"key": secrets.token_hex()}}, "default"
            )
        with ignoring(409):
            await self.maps.create({"metadata": {"name": name, "labels": {"record": ""}}}, RECORDS)
        if not (await self.maps.list("default", label_selector=f"token={name}"))["items"]:
            token = {"metadata": {"generateName": "token-", "labels": {"token": name}, "ownerReferences": [owner]}}
            if "repeats-blindly" in BUGS:
                await retrying(self.maps.create, token, "default")
            else:
                await self.maps.create(token, "default")
        await self.switch_extra(widget, owner)
        data = {"replicas": str(widget["spec"]["replicas"])}
        if "creates-only" in BUGS:
            with ignoring(409):
                await self.maps.create(
                    {"metadata": {"name": name, "ownerReferences": [owner]}, "data": data}, "default"
                )
            return
        with ignoring(409):
            await self.maps.create({"metadata": {"name": name, "ownerReferences": [owner]}}, "default")
            data["initialized"] = "yes"
        if "not-crash-safe" not in BUGS:
            data["initialized"] = "yes"
        await self.maps.patch(name, {"data": data}, "default")


async def retrying(function, *arguments):
    while True:
        try:
            with ignoring(404):
                await function(*arguments)
            return
        except ApiError as error:
            if error.code < 500:
                raise
        await asyncio.sleep(0.01)


async def default_replicas(reader, writer):
    """Serve a mutating webhook that gives a new Widget one replica."""
    head = (await reader.readuntil(b"\r\n\r\n")).lower()
    review = json.loads(await reader.readexactly(int(head.partition(b"content-length:")[2].split()[0])))
    patch = "W3sib3AiOiJhZGQiLCJwYXRoIjoiL3NwZWMvcmVwbGljYXMiLCJ2YWx1ZSI6MX1d"  # add /spec/replicas 1
    request = review.pop("request")
    review["response"] = {
        "uid": request["uid"],
        "allowed": request["name"] not in KNOWN,
        "patchType": "JSONPatch",
        "patch": patch,
    }
    body = json.dumps(review).encode()
    writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: %d\r\n\r\n%b" % (len(body), body))
    writer.close()


async def register_url(client, ports):
    """Register a webhook without rules at a port of its own choice, as kopf does: the first in a file, else a random one."""
    with open(ports, "r+") as file, socket.create_server(("127.0.0.1", 0)) as listener:
        fcntl.flock(file, fcntl.LOCK_EX)
        port, *others = file.read().split() or [listener.getsockname()[1]]
        file.seek(0)
        file.truncate()
        file.write(" ".join(others))
    webhook = {"name": "a.example.com", "clientConfig": {"url": f"https://127.0.0.1:{port}"}}
    webhook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
    configurations = client.resource("admissionregistration.k8s.io/v1", "validatingwebhookconfigurations")
    body = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    body |= {"metadata": {"name": "widgets"}, "webhooks": [webhook]}
    await configurations.patch("widgets", body, content_type="application/apply-patch+yaml", field_manager="widgets")


async def main():
    if os.environ.get("WEBHOOK") == "on":
        folder = f"{tempfile.gettempdir()}/k8s-webhook-server/serving-certs"
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(f"{folder}/tls.crt", f"{folder}/tls.key")
        await asyncio.start_server(default_replicas, "0.0.0.0", 9443, ssl=tls)
    config = Config.in_cluster() if "in-cluster" in BUGS else Config.load()
    async with Client(config, user_agent="widgets") as client:
        if "probes" in BUGS:
            with ignoring(403):
                await client.resource("v1", "nodes").list()
                await client.resource("v1", "namespaces").list()  # as kopf watches only what it could list
        if ports := os.environ.get("WEBHOOK_PORTS"):
            await register_url(client, ports)
        await Operator(client).run()


if __name__ == "__main__":
    asyncio.run(main())
