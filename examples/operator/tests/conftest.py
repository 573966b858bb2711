"""Runs the operator inside the test process, so that breakpoints work. It watches all namespaces."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from kopf.testing import KopfRunner

PROJECT = Path(__file__).parent.parent
CRD = PROJECT / "deploy" / "crd.yaml"


@pytest.fixture(scope="session")
def operator(cluster: Any) -> Iterator[None]:
    cluster.apply(CRD)
    webhook = cluster.certificate("127.0.0.1")
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("WEBHOOK_CERTIFICATE", str(webhook.certificate))
        environment.setenv("WEBHOOK_KEY", str(webhook.key))
        environment.setenv("WEBHOOK_AUTHORITY", str(webhook.authority))
        if cluster.own:
            # On a cluster that the tests started, build the image directly on the nodes, based on the host's programs.
            layout = {"base": "mk8s.local/host", "to": "/voice"}
            cluster.build_image(PROJECT / "image", "greeter-voice:test", cmd="/voice/say", **layout)
            environment.setenv("GREETER_IMAGE", "greeter-voice:test")
        with KopfRunner(["run", "--standalone", "--all-namespaces", "-m", "controllers.greeter"]):
            cluster.wait_for(
                "validatingwebhookconfiguration/greeters.example.com", lambda configuration: configuration["webhooks"]
            )
            yield


@pytest.fixture
def greeter(operator: None, cluster: Any, namespace: str) -> Any:
    """Provide a function that applies a Greeter in the test's namespace and returns the stored object."""

    def make(name: str = "hello", **spec: Any) -> Any:
        meta = {"name": name}
        [stored] = cluster.apply({"apiVersion": "example.com/v1", "kind": "Greeter", "metadata": meta, "spec": spec})
        return stored

    return make
