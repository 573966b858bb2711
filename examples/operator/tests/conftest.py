"""Runs the operator as if it were in the cluster, for all tests. It watches all namespaces."""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

PROJECT = Path(__file__).parent.parent
OPERATOR = [sys.executable, "-m", "kopf", "run", "--standalone", "-A", PROJECT / "controllers" / "greeter.py"]


@pytest.fixture(scope="session")
def operator(cluster: Any) -> Iterator[None]:
    cluster.apply(PROJECT / "deploy")
    webhook = cluster.certificate()
    variables = {
        "WEBHOOK_CERTIFICATE": str(webhook.certificate),
        "WEBHOOK_KEY": str(webhook.key),
        "WEBHOOK_AUTHORITY": str(webhook.authority),
    }
    if cluster.own:
        # On a cluster that the tests started, build the image directly on the nodes, based on the host's programs.
        layout = {"base": "mk8s.local/host", "to": "/voice"}
        cluster.build_image(PROJECT / "image", "greeter-voice:test", cmd="/voice/say", **layout)
        variables["GREETER_IMAGE"] = "greeter-voice:test"

    def has_webhooks() -> bool:
        kinds = ("mutatingwebhookconfiguration", "validatingwebhookconfiguration")
        return all(cluster.get(f"{kind}/greeters.example.com")["webhooks"] for kind in kinds)

    with cluster.run_program(OPERATOR, env=variables, ready=has_webhooks):
        yield


@pytest.fixture
def greeter(operator: None, cluster: Any, namespace: str) -> Any:
    """Provide a function that applies a Greeter in the test's namespace and returns the stored object."""

    def make(name: str = "hello", **spec: Any) -> Any:
        meta = {"name": name}
        [stored] = cluster.apply({"apiVersion": "example.com/v1", "kind": "Greeter", "metadata": meta, "spec": spec})
        return stored

    return make
