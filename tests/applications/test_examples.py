"""The examples, in which ``why`` finds nothing. Three are exercised through use, an upgrade and a power loss."""

import re
import threading
import urllib.error
import urllib.request
from typing import Any

import pytest

from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from minik8s.testing.clock import Clock
from tests.addons.ingress.objects import definition
from tests.conftest import REPOSITORY
from tests.findings import assert_no_finding
from tests.waiting import stretched

pytestmark = [pytest.mark.cluster(nodes=2), pytest.mark.root]

EXAMPLES = REPOSITORY / "examples"


def ask(url: str, said: str | None = None, host: str = "") -> str:
    """Send a GET, or a POST if ``said`` is given, and return the response body."""
    request = urllib.request.Request(url, said.encode() if said else None, {"Host": host} if host else {})
    with urllib.request.urlopen(request, timeout=stretched(15)) as answer:
        return str(answer.read().decode())


def distinct_lines(text: str) -> list[str]:
    """Return each line once. A POST is sent again if its reply is lost, and may then be stored twice."""
    return list(dict.fromkeys(text.splitlines()))


def lose_power(cluster: Cluster) -> None:
    for node in cluster.nodes:
        cluster.reboot(node)


@pytest.mark.parametrize("name", ["01-hello.yaml", "02-spread.yaml", "04-visits.yaml", "05-shop.yaml"])
def test_why_finds_nothing_in_an_example(cluster: Cluster, namespace: str, name: str) -> None:
    cluster.apply(EXAMPLES / name)
    assert_no_finding(cluster)


def test_why_finds_nothing_in_the_examples_with_custom_kinds(cluster: Cluster, namespace: str) -> None:
    kinds = [definition("GatewayClass", scope="Cluster"), definition("Gateway"), definition("HTTPRoute")]
    applied = cluster.apply(*kinds, definition("ReferenceGrant", "v1beta1"), EXAMPLES / "03-kind.yaml")
    try:
        cluster.apply(EXAMPLES / "05-shop.yaml", EXAMPLES / "06-gateway.yaml")
        assert_no_finding(cluster)
    finally:
        definitions = [each["metadata"]["name"] for each in applied if each["kind"] == "CustomResourceDefinition"]
        cluster.kubectl("delete", "crd", *definitions)


@pytest.mark.binary("redis-server")
def test_guestbook_keeps_its_entries_through_upgrade_and_power_loss(cluster: Cluster, namespace: str) -> None:
    assert cluster.own
    cluster.apply(EXAMPLES / "07-guestbook.yaml")
    page = f"http://{Spec.load(cluster.home).reached_at('node-1')}:30087/"

    def sign(entry: str, thanks: str) -> None:
        reply = cluster.wait_until(lambda: ask(page, entry), 60)
        guest = re.fullmatch(rf"{thanks}, guest (\d+)\n", reply)
        assert guest, reply
        line = int(guest[1]) - 1
        cluster.wait_until(lambda: ask(page).splitlines()[line] == entry, 60, f"the replicas have guest {guest[1]}")

    sign("Ada was here", "thank you")

    book: dict[str, Any] = cluster.get("configmap/guestbook")
    polite = book["data"]["page.py"].replace("thank you", "many thanks")
    changed: dict[str, Any] = {**book, "metadata": {"name": "guestbook"}, "data": {"page.py": polite}}
    cluster.apply(changed)
    # As upstream, a new pod gets the ConfigMap from its kubelet's cache, which may not have the change yet.
    for pod in cluster.list("pods", "app=guestbook"):
        read = ("exec", pod["metadata"]["name"], "--", "cat", "/app/page.py")
        cluster.wait_until(lambda read=read: cluster.kubectl(*read) == polite, 60, "the kubelet has the new page")
    cluster.kubectl("rollout", "restart", "deployment/guestbook")
    cluster.kubectl("rollout", "status", "deployment/guestbook", "--timeout=60s")
    # Until the last of the old pods is gone, one may still be asked.
    cluster.wait_until(lambda: len(cluster.list("pods", "app=guestbook")) == 2, 60, "only new pods are there")
    sign("Grace, too", "many thanks")

    lose_power(cluster)
    entries = ["Ada was here", "Grace, too"]
    cluster.wait_until(lambda: distinct_lines(ask(page)) == entries, 90, "nothing is lost")
    sign("and Edsger", "many thanks")
    assert distinct_lines(cluster.wait_until(lambda: ask(page), 60))[:2] == entries
    assert_no_finding(cluster)


@pytest.mark.binary("mariadbd")
def test_blog_keeps_its_posts_and_scales_under_load(cluster: Cluster, namespace: str) -> None:
    cluster.apply(EXAMPLES / "08-blog.yaml")
    entry = cluster.wait_for("ingress/blog", lambda found: found["status"]["loadBalancer"]["ingress"])
    page = f"http://{entry['status']['loadBalancer']['ingress'][0]['ip']}/"

    def blog(said: str | None = None) -> str:
        return ask(page, said, "blog.example")

    post = "Hello, wörld'; drop table posts"
    assert cluster.wait_until(lambda: blog(post), 90) == "posted\n"
    assert distinct_lines(cluster.wait_until(blog, 60)) == ["# My blog", post]

    over = threading.Event()

    def read() -> None:
        while not over.is_set():
            try:
                blog()
            except OSError:  # a pod that has just gone, or one that has too much to do
                over.wait(0.1)

    readers = [threading.Thread(target=read, daemon=True) for _ in range(3)]
    for reader in readers:
        reader.start()
    try:
        cluster.wait_for("deployment/blog", lambda found: found["status"]["readyReplicas"] > 1, timeout=120)
    finally:
        over.set()
        for reader in readers:
            reader.join()

    cluster.kubectl("set", "env", "deployment/blog", "TITLE=Our blog")
    cluster.kubectl("rollout", "status", "deployment/blog", "--timeout=60s")
    lose_power(cluster)
    cluster.wait_until(lambda: distinct_lines(blog()) == ["# Our blog", post], 90, "nothing is lost")
    assert_no_finding(cluster)


def test_indexed_job_results_are_reported_by_a_nightly_cronjob(cluster: Cluster, namespace: str, clock: Clock) -> None:
    cluster.apply(EXAMPLES / "09-primes.yaml")
    cluster.wait_for("pvc/results", lambda claim: claim["status"]["phase"] == "Bound", timeout=60)
    lose_power(cluster)  # in the middle of it
    cluster.wait_for("job/primes", "Complete", timeout=120)
    assert_no_finding(cluster)

    def next_report() -> str:
        """Advance the clock by a day, and return that night's report."""
        earlier = reports()
        clock.advance(days=1)
        newest = max(cluster.wait_until(lambda: reports() - earlier, 30, "it is night"))
        cluster.wait_for(f"job/{newest}", "Complete", timeout=60)
        return cluster.logs(f"job/{newest}")

    def reports() -> set[str]:
        return {job["metadata"]["name"] for job in cluster.list("jobs")} - {"primes"}

    assert next_report() == "9592 primes below 100000\n"
    report = cluster.get("cronjob/report")["spec"]
    [container] = report["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    container["command"][-1] = container["command"][-1].replace("primes below", "prime numbers below")
    changed = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "report"}, "spec": report}
    cluster.apply(changed)
    # The controller may hear of the change only after the next night has come.
    cluster.wait_until(lambda: next_report() == "9592 prime numbers below 100000\n", 120)
