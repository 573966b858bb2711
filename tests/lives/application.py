"""The user's objects and pods in a cluster, and the writes that the model expects to find again."""

import base64
import contextlib
import functools
import hashlib
import http.client
import tempfile
import threading
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request
from tests.lives.client import CORE, Refused, exchange
from tests.lives.guarantees import DONE, KEPT, NotYet, require, soon
from tests.lives.machines import FOLDER

HOST_IMAGE = "mk8s.local/host"
LABEL = "in-the-model"
_SERVER = Path(__file__).with_name("server.py").read_text()
_WEBHOOK = Path(__file__).with_name("webhook.py").read_text()


def _object(kind, name, version="v1", **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def _deployment(name, labels, node, pod):
    pod["nodeSelector"] = {"kubernetes.io/hostname": node}
    pod["tolerations"] = [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}]
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return _object("Deployment", name, "apps/v1", spec=spec)


def _apply(cluster, *objects):
    for body in objects:
        soon(functools.partial(cluster.api.apply, body), DONE, f"{cluster.name} accepts a {body['kind']}")


def text_object(key, text):
    """Return the ConfigMap or Secret for a key of ``Objects.texts``."""
    resource, _, name = key.partition("/")
    metadata = {"name": name, "labels": {LABEL: "yes"}}
    if resource == "secrets":
        data = {"text": base64.b64encode(text.encode()).decode()}
        return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"text": text}}


def read_texts(api):
    texts = {}
    for resource, decode in {"configmaps": str, "secrets": lambda text: base64.b64decode(text).decode()}.items():
        for item in api.get(f"{CORE}/{resource}?labelSelector={LABEL}")["items"]:
            texts[f"{resource}/{item['metadata']['name']}"] = decode(item["data"]["text"])
    return texts


def _counter(value):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "counter"}, "data": {"value": str(value)}}


def read_counter(api):
    return int((api.find(f"{CORE}/configmaps/counter") or _counter(0))["data"]["value"])


@contextlib.contextmanager
def counting(cluster):
    """Raise the cluster's counter a few times a second during the block, as a client that knows nothing of it."""
    stop = threading.Event()
    objects = cluster.state.objects

    def count():
        while not stop.wait(0.3):
            value = objects.counter[1] + 1
            objects.counter = (objects.counter[0], value)
            with contextlib.suppress(NotYet):
                cluster.api.apply(_counter(value), timeout=5)
                objects.counter = (value, value)
                continue
            stop.wait(0.5)

    thread = threading.Thread(target=count)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def deploy(cluster, name, node, volumes, ledgers, image=HOST_IMAGE):
    """Run the server on a node with these volumes, and wait for it. The volume ``host`` is the user's folder site."""
    objects = []
    sources = []
    for volume in volumes:
        if volume == "host":
            sources.append({"name": volume, "hostPath": {"path": str(cluster.machine.home / "site")}})
            continue
        mode = "ReadWriteMany" if volume == "shared" else "ReadWriteOnce"
        claim = {"accessModes": [mode], "resources": {"requests": {"storage": "1Mi"}}}
        objects.append(_object("PersistentVolumeClaim", volume, spec=claim))
        sources.append({"name": volume, "persistentVolumeClaim": {"claimName": volume}})
    container = {
        "name": "server",
        "image": image,
        "command": ["python3", "-IS", "-c", _SERVER],
        "env": [{"name": "LEDGERS", "value": " ".join(ledgers)}, {"name": "RES_OPTIONS", "value": "timeout:1"}],
        "volumeMounts": [{"name": volume, "mountPath": f"/v/{volume}"} for volume in volumes],
    }
    _apply(cluster, *objects, _deployment(name, {"app": name}, node, {"containers": [container], "volumes": sources}))
    cluster.state.applications[name] = list(volumes)
    for volume in volumes:
        cluster.state.volumes.setdefault(volume, {})
    ask(cluster, name)


def deploy_webhook(cluster, node):
    """Run a pod without which the namespace takes no ConfigMap, not even that of a new CA."""
    tls = Path(tempfile.mkdtemp(dir=FOLDER))
    pki = Pki(tls)
    pki.authority("ca", "hook")
    pki.ensure(Request("hook", "hook", sans=("hook.default.svc",), server=True))
    labels = {"role": "hook"}
    container = {"name": "hook", "image": HOST_IMAGE, "command": ["python3", "-IS", "-c", _WEBHOOK]}
    container["volumeMounts"] = [{"name": "tls", "mountPath": "/tls"}]
    pod = {"containers": [container], "volumes": [{"name": "tls", "secret": {"secretName": "hook"}}]}
    client = {"service": {"namespace": "default", "name": "hook"}}
    client["caBundle"] = base64.b64encode((tls / "ca.crt").read_bytes()).decode()
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["configmaps"]}
    webhook = {"name": "hook.example.com", "clientConfig": client, "rules": [rule], "sideEffects": "None"}
    webhook["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": "default"}}
    webhook["admissionReviewVersions"] = ["v1"]
    soon(lambda: cluster.api.get(f"{CORE}/configmaps/kube-root-ca.crt"), DONE, "the namespace has the CA")
    _apply(
        cluster,
        _object("Secret", "hook", stringData={name: (tls / name).read_text() for name in ("hook.crt", "hook.key")}),
        _object("Service", "hook", spec={"selector": labels, "ports": [{"port": 443, "targetPort": 8443}]}),
        _deployment("hook", labels, node, pod),
        _object("ValidatingWebhookConfiguration", "hook", "admissionregistration.k8s.io/v1", webhooks=[webhook]),
    )
    cluster.state.has_webhook = True


def expose(cluster):
    """Give ``app`` the NodePort 30080."""
    ports = [{"port": 80, "targetPort": 8080, "nodePort": 30080}]
    _apply(cluster, _object("Service", "app", spec={"type": "NodePort", "selector": {"app": "app"}, "ports": ports}))


def pods(cluster, name):
    items = cluster.api.get(f"{CORE}/pods?labelSelector=app%3D{name}")["items"]
    return [pod for pod in items if "deletionTimestamp" not in pod["metadata"]]


def ask(cluster, name, guarantee=KEPT, **order):
    """Give the server of a Deployment an order, and return its answer, once it runs and reaches a Service."""

    def answer():
        found = pods(cluster, name)
        running = [pod["metadata"]["name"] for pod in found if pod["status"]["phase"] == "Running"]
        if not running:
            raise NotYet([pod["status"].get("containerStatuses") or pod["status"] for pod in found])
        reply = cluster.api.request("POST", f"{CORE}/pods/{running[0]}:8080/proxy/", order)
        if reply["network"]:
            raise NotYet(f"the pod reaches no Service: {reply['network']}")
        return reply

    return soon(answer, guarantee, f"the pod of {name} answers in {cluster.name}")


def is_whole(ledger):
    """Return whether the numbers of a ledger are those of one moment."""
    return ledger == sorted(ledger, reverse=True) and ledger[0] - ledger[-1] <= 1


def _registry(cluster):
    announcement = cluster.api.get("/api/v1/namespaces/kube-public/configmaps/local-registry-hosting")
    port = yaml.safe_load(announcement["data"]["localRegistryHosting.v1"])["host"].rpartition(":")[2]
    return http.client.HTTPConnection("127.0.0.1", int(port), timeout=15)


def _digest(text):
    return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"


def _push(cluster, text):
    response, _ = exchange(_registry(cluster), "POST", "/v2/notes/blobs/uploads/")
    location = urlsplit(response.headers["Location"])
    return exchange(_registry(cluster), "PUT", f"{location.path}?{location.query}&digest={_digest(text)}", text)


def read_blobs(cluster, texts):
    """Return those of the texts that the cluster's registry has."""
    found = set()
    for text in texts:
        try:
            found.add(exchange(_registry(cluster), "GET", f"/v2/notes/blobs/{_digest(text)}")[1].decode())
        except Refused as error:
            if error.code != 404:
                raise
    return found


def write_everywhere(cluster, mark):
    """Store ``mark``, which is new, in objects, in every volume and in the registry, and expect it there."""
    state = cluster.state
    for key in (f"configmaps/{mark}", "secrets/latest"):
        _apply(cluster, text_object(key, f"text of {mark}"))
        state.objects.texts[key] = f"text of {mark}"
    for name, volumes in state.applications.items():
        note = [f"{mark}-{name}", mark, str(cluster.machine.home / "private")]
        files = ask(cluster, name, write=note, volumes=[f"/v/{volume}" for volume in volumes])["files"]
        for volume in volumes:
            added = {file: text for file, text in files[volume].items() if file.partition(".")[0] == note[0]}
            require(len(added) == 3, KEPT, f"{name} cannot read what it wrote to {volume}: {files[volume]}")
            state.volumes[volume] |= added
    if state.has_registry:
        soon(lambda: _push(cluster, mark), DONE, f"the registry of {cluster.name} accepts a blob")
        state.blobs.add(mark)
