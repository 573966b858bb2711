"""A third-party DRA driver in a running cluster."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.testing import Cluster
from tests.e2e.running import ROOT
from tests.kubelet.cm.dra.driver import NAME

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl")]

CLASS = f"""
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {{name: lamps}}
spec:
  selectors: [{{cel: {{expression: 'device.driver == "{NAME}"'}}}}]
"""
TEMPLATE = f"""
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {{name: lamp}}
spec:
  spec:
    devices:
      requests:
      - name: bright
        exactly:
          deviceClassName: lamps
          selectors: [{{cel: {{expression: 'device.attributes["{NAME}"].watts > 40'}}}}]
"""
DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: readers}
spec:
  replicas: 3
  selector: {matchLabels: {app: reader}}
  template:
    metadata: {labels: {app: reader}}
    spec:
      terminationGracePeriodSeconds: 1
      resourceClaims: [{name: lamp, resourceClaimTemplateName: lamp}]
      containers:
      - name: c
        image: mk8s.local/host
        command: [sh, -c, "echo $LAMP_BRIGHT; test -c /dev/lamp && exec sleep 1000"]
        resources: {claims: [{name: lamp}]}
"""


@pytest.fixture
def start(cluster: Cluster, namespace: str) -> Iterator[Callable[[], subprocess.Popen[bytes]]]:
    """Yield a function that starts the driver. It offers three lamps, one of which fails the selector."""
    (node,) = cluster.nodes
    arguments = [str(cluster.kubeconfig), node, str(cluster.home.node(node)), "3"]
    drivers = []

    def started() -> subprocess.Popen[bytes]:
        drivers.append(subprocess.Popen([sys.executable, "-m", "tests.e2e.device_driver", *arguments], cwd=ROOT))
        return drivers[-1]

    try:
        yield started
        cluster.delete("deployment/readers")
        cluster.wait_until(lambda: not cluster.list("resourceclaims"), 60, "the claims are gone")
        assert not list(Path("/var/run/cdi").glob(f"{NAME}-*")), "nothing is prepared any more"
    finally:
        for driver in drivers:
            driver.kill()
            driver.wait()
        cluster.delete("deviceclass/lamps")
        cluster.delete(f"resourceslice/{node}-{NAME}")


def test_each_pod_has_a_device_of_its_own_and_the_last_waits_for_one(
    cluster: Cluster, start: Callable[[], subprocess.Popen[bytes]]
) -> None:
    driver = start()
    cluster.apply(CLASS, TEMPLATE, DEPLOYMENT)

    def pods(*, ready: bool) -> dict[str, Object]:
        found = cluster.list("pods", "app=reader")
        return {p["metadata"]["name"]: p for p in found if (p["status"]["phase"] == "Running") is ready}

    def lamps() -> list[str]:
        return sorted(cluster.logs(f"pod/{name}").strip() for name in pods(ready=True))

    cluster.wait_until(lambda: len(pods(ready=True)) == 2 and lamps() == ["lamp-1", "lamp-2"], 60)
    cluster.wait_until(lambda: any(pod["status"].get("conditions") for pod in pods(ready=False).values()), 60)
    ((waiting, pod),) = pods(ready=False).items()
    (condition,) = pod["status"]["conditions"]
    assert (condition["reason"], condition["message"].split(". ")[0]) == (
        "Unschedulable", "0/1 nodes are available: 1 cannot allocate all claims",
    )  # fmt: skip

    driver.kill()
    driver.wait()
    first = min(pods(ready=True))
    cluster.kubectl("delete", "pod", first, "--wait=false")
    assert waiting in pods(ready=False), "the device is not given back yet"
    start()

    def handed_on() -> bool:
        """Return whether the freed device went to the waiting pod or to a replacement."""
        return first not in pods(ready=True) and len(pods(ready=True)) == 2 and lamps() == ["lamp-1", "lamp-2"]

    cluster.wait_until(handed_on, 60)
