"""The sample operator, with the bug that ``$PLANTED_BUG`` names, if any. ``kopf run`` loads this file."""

import contextlib
import os

import kopf
import lightkube
from lightkube.codecs import from_dict
from lightkube.resources.apps_v1 import Deployment
from lightkube.resources.core_v1 import ConfigMap

from controllers import greeter

BUG, correct = os.environ["PLANTED_BUG"], greeter.ensure


@kopf.on.startup()
def without_webhooks(settings, **_):
    """Registered webhooks would reject every Greeter while the operator is down."""
    settings.admission.managed = None


if BUG == "not-crash-safe":

    def ensure(made, namespace, owner):
        """Create the Deployment paused and then resume it; one that exists is taken for resumed."""
        kopf.adopt(made, owner=owner)
        client, name = lightkube.Client(namespace=namespace), made["metadata"]["name"]
        try:
            client.create(from_dict({**made, "spec": {**made["spec"], "paused": True}}))
        except lightkube.ApiError as error:
            if error.status.code != 409:
                raise
            client.patch(Deployment, name, {"spec": {"template": made["spec"]["template"]}})
        else:
            greeter.retrying(lambda: client.patch(Deployment, name, {"spec": {"paused": False}}))

    greeter.ensure = ensure

if BUG == "trusts-its-cache":
    cached = {}

    @kopf.on.event("deployments", labels={"greeter": kopf.PRESENT})
    def remember(namespace, name, spec, **_):
        cached[namespace, name] = spec["template"]["spec"]["containers"][0]["env"]

    def ensure(made, namespace, owner):
        """Skip the write if the cached Deployment looks right."""
        if (
            cached.get((namespace, made["metadata"]["name"]))
            != made["spec"]["template"]["spec"]["containers"][0]["env"]
        ):
            correct(made, namespace, owner)

    greeter.ensure = ensure

if BUG == "misses-a-deletion":

    def ensure(made, namespace, owner):
        """Set no owner, and rely on the event below."""
        lightkube.Client(field_manager="greeters").apply(from_dict(made), namespace=namespace, force=True)

    @kopf.on.event("greeters")
    def clean_up(type, namespace, name, **_):
        if type == "DELETED":
            with contextlib.suppress(lightkube.ApiError):
                greeter.retrying(lambda: lightkube.Client(namespace=namespace).delete(Deployment, name))

    greeter.ensure = ensure

if BUG == "duplicates":

    def ensure(made, namespace, owner):
        """Record the first rollout under a generated name, and repeat a create that timed out without looking."""
        correct(made, namespace, owner)
        client = lightkube.Client(namespace=namespace)
        record = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"generateName": "record-", "labels": {"a": "b"}},
        }
        kopf.append_owner_reference(record, owner=owner)
        if not list(client.list(ConfigMap, labels={"a": "b"})):
            greeter.retrying(lambda: client.create(from_dict(record)))

    greeter.ensure = ensure

if BUG == "swallows-errors":

    def ensure(made, namespace, owner):
        with contextlib.suppress(lightkube.ApiError):
            correct(made, namespace, owner)

    greeter.ensure = ensure

if BUG == "prunes-from-an-old-view":

    @kopf.on.startup()
    def prune(**_):
        """Delete the Deployments whose Greeter is gone, by a list that may come from a cache."""
        client = lightkube.Client(namespace="default")
        listed = client._client._client.get("/apis/example.com/v1/greeters?resourceVersion=0").json()["items"]
        for deployment in client.list(Deployment):
            if deployment.metadata.name not in {each["metadata"]["name"] for each in listed}:
                client.delete(Deployment, deployment.metadata.name)
