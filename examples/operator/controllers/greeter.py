"""An operator that runs a Deployment for each Greeter, whose pods print the Greeter's text.

It needs the packages kopf and lightkube. ``python -m pytest`` in examples/operator runs it on a temporary cluster.

To run it on the cluster of $KUBECONFIG, give its webhooks a certificate. In examples/operator:

    kubectl apply -f deploy/crd.yaml
    export WEBHOOK_CERTIFICATE=tls.crt WEBHOOK_AUTHORITY=tls.crt WEBHOOK_KEY=tls.key
    openssl req -x509 -nodes -subj /CN=greeter -addext subjectAltName=IP:127.0.0.1 -out tls.crt -keyout tls.key
    python -m kopf run --standalone --all-namespaces -m controllers.greeter

A Greeter's pods run the image $GREETER_IMAGE, by default greeter-voice:1. This builds it:

    mk8s image build image -t greeter-voice:1 --from mk8s.local/host --to /voice --cmd /voice/say
"""

import os
import time
from collections.abc import Callable
from typing import Any

import kopf
import lightkube
from lightkube.codecs import from_dict
from lightkube.generic_resource import create_namespaced_resource
from lightkube.types import PatchType

Greeter = create_namespaced_resource("example.com", "v1", "Greeter", "greeters")


@kopf.on.startup()
def configure(settings: kopf.OperatorSettings, **_: Any) -> None:
    settings.posting.enabled = True
    settings.admission.managed = "greeters.example.com"
    settings.admission.server = kopf.WebhookServer(
        addr=os.environ.get("WEBHOOK_ADDRESS") or os.environ.get("MK8S_NODE_IP", "127.0.0.1"),
        certfile=os.environ["WEBHOOK_CERTIFICATE"],
        pkeyfile=os.environ["WEBHOOK_KEY"],
        cafile=os.environ["WEBHOOK_AUTHORITY"],
    )


# -- admission webhooks --


@kopf.on.mutate("greeters", operations={"CREATE"})
def complete(spec: kopf.Spec, patch: kopf.Patch, **_: Any) -> None:
    if "replicas" not in spec:
        patch.spec["replicas"] = 1


@kopf.on.validate("greeters")
def check(spec: kopf.Spec, **_: Any) -> None:
    if spec.get("text", "").isupper():
        raise kopf.AdmissionError("a greeter does not shout", code=422)


# -- reconciliation --


def deployment(name: str, text: str, replicas: int) -> dict[str, Any]:
    """Build the Deployment for one Greeter."""
    labels = {"greeter": name}
    container = {
        "name": "voice",
        "image": os.environ.get("GREETER_IMAGE", "greeter-voice:1"),
        "env": [{"name": "TEXT", "value": text}],
    }
    pod = {"terminationGracePeriodSeconds": 0, "containers": [container]}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "labels": labels},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod},
        },
    }


def ensure(manifest: dict[str, Any], namespace: str, owner: kopf.Body) -> None:
    """Create or update a Deployment in one idempotent write. The garbage collector deletes it with its owner."""
    kopf.adopt(manifest, owner=owner)
    lightkube.Client(field_manager="greeters").apply(from_dict(manifest), namespace=namespace, force=True)


def retrying(write: Callable[[], object]) -> None:
    """Repeat an idempotent write while the API server is overloaded or times out. kopf never retries ``on.event``."""
    for pause in (0.1, 0.2, 0.5, 1, 2, 5):
        try:
            write()
            return
        except lightkube.ApiError as error:
            if error.status.code not in (429, 500, 503, 504):
                raise
        time.sleep(pause)
    write()


@kopf.on.resume("greeters")
@kopf.on.create("greeters")
@kopf.on.update("greeters", field="spec")
def reconcile(name: str, namespace: str, spec: kopf.Spec, body: kopf.Body, **_: Any) -> None:
    retrying(lambda: ensure(deployment(name, spec["text"], spec["replicas"]), namespace, body))
    kopf.info(body, reason="Engaged", message=f"{spec['replicas']} pods say it")


@kopf.on.event("deployments", labels={"greeter": kopf.PRESENT})
def report(type: str, namespace: str, labels: kopf.Labels, status: kopf.Status, **_: Any) -> None:
    """Copy the Deployment's count of ready pods to the Greeter's status."""
    if type == "DELETED":
        return
    ready = {"status": {"ready": status.get("readyReplicas", 0)}}
    client = lightkube.Client(namespace=namespace)
    try:
        retrying(lambda: client.patch(Greeter.Status, labels["greeter"], ready, patch_type=PatchType.MERGE))
    except lightkube.ApiError as error:
        if error.status.code != 404:  # the Greeter was deleted first
            raise
