"""A cluster on an unfriendly machine, as root and as a plain user.

The machine has no ip, iptables or nft; a stub resolver and an HTTPS proxy listen on its loopback; its firewall drops everything
else that comes in or is forwarded. It is a network and a mount namespace, with one neighbour that plays the internet.
"""

import contextlib
import os
import re
import shutil
import subprocess
import urllib.request

import pytest

from tests.cluster.machines.lan import Lan
from tests.e2e import hostmocks
from tests.e2e.running import ROOT, Running, eventually
from tests.security.wires import inside, run
from tests.waiting import stretched

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("ip", "nft", "unshare", "kubectl", "curl")]

FIREWALL = """
table inet wall {
    chain input { type filter hook input priority 0; policy drop; iif lo accept; ct state established accept; }
    chain forward { type filter hook forward priority 0; policy drop; }
}
"""


def pod(name, image="mk8s.local/host", ports=(), **spec):
    serve = "hostname >/tmp/index.html; cd /tmp; exec python3 -m http.server 8080" if ports else "exec sleep 3600"
    container = {"name": "main", "image": image, "command": ["sh", "-c", serve], "ports": list(ports)}
    spec = {"terminationGracePeriodSeconds": 0, "restartPolicy": "Never", "containers": [container], **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def fetched(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=stretched(5)) as answer:
        return answer.read().decode()


@pytest.fixture(scope="module", params=["root", "user"])
def bare(request, tmp_path_factory):
    """Yield the running cluster, the output of ``up`` and the LAN. Tests run in the simulated host's network namespace."""
    folder = tmp_path_factory.mktemp("bare")
    with contextlib.ExitStack() as stack:
        lan = stack.enter_context(Lan("host", "world"))
        world, prefix = lan.addresses["world"], lan.on("host")
        (folder / "resolv.conf").write_text("nameserver 127.0.0.53\noptions edns0\nsearch .\n")
        run(*prefix, "mount", "--bind", str(folder / "resolv.conf"), "/etc/resolv.conf")
        for program in {os.path.realpath(found) for p in ("ip", "nft", "iptables") if (found := shutil.which(p))}:
            run(*prefix, "mount", "--bind", "/dev/null", program)
        with inside(lan.namespace("world")):
            stack.enter_context(hostmocks.registry(world, ["direct.test", "proxied.test"], folder / "ca.pem"))
            stack.enter_context(hostmocks.page(world, 80))
        stack.enter_context(inside(lan.namespace("host")))
        stack.enter_context(hostmocks.resolver("127.0.0.53", {"direct.test": world}))
        stack.enter_context(hostmocks.proxy(3128, (world, 443)))
        stack.enter_context(hostmocks.page("127.0.0.1", 8000))
        run("nft", FIREWALL)
        if request.param == "user":
            stays = ["unshare", "--user", "--map-user=1000", "--map-group=1000", "sh", "-c", "echo; exec cat"]
            user = stack.enter_context(
                subprocess.Popen([*prefix, *stays], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            )
            user.stdout.readline()
            prefix += ("nsenter", f"--target={user.pid}", "--user", "--preserve-credentials")
        variables = ("HTTPS_PROXY=http://127.0.0.1:3128", "NO_PROXY=direct.test", f"SSL_CERT_FILE={folder}/ca.pem")
        cluster = Running(folder / "home", "bare", (*prefix, "env", *variables))
        try:
            said = cluster.up("-f", str(ROOT / "examples" / "01-hello.yaml")).stdout
            cluster.apply(
                pod("cluster-first", ports=[{"containerPort": 8080, "hostPort": 8081}]),
                pod("default", dnsPolicy="Default"),
                pod("host-network", hostNetwork=True),
                pod("direct", "direct.test/app:1"),
                pod("proxied", "proxied.test/app:1"),
            )
            cluster.kubectl(
                "wait", "--for=condition=Ready", "--timeout=50s", "pod", "cluster-first", "default", "host-network"
            )
            yield cluster, said, lan
        finally:
            cluster.down("--purge")
        assert "mk8s" not in run("nft", "list", "ruleset") + run("ip", "link")


def curl(cluster, name, url):
    return cluster.kubectl("exec", name, "--", "curl", "-sS", "--max-time", "10", url)


def test_up_asks_for_no_program_and_the_first_example_works(bare):
    cluster, said, _ = bare
    assert not re.search("iptables|NetworkPolicies", said)
    assert cluster.spec.proxy_mode.name == "nftables"
    assert "Hello from hello-" in fetched(re.search(r"answers at (http://\S+)", said.rpartition("Ready")[2])[1])


def test_pods_have_their_own_ports_and_reach_services_by_name(bare):
    cluster, _, _ = bare
    node = cluster.spec.node_address("node-1")
    assert "Hello from hello-" in curl(cluster, "cluster-first", "http://hello")
    eventually(lambda: curl(cluster, "default", f"http://{node}:8081") == "cluster-first\n", "the hostPort answers")


@pytest.mark.parametrize("name", ["cluster-first", "default", "host-network"])
def test_pods_resolve_and_reach_the_outside_with_the_hosts_address(bare, name):
    cluster, _, lan = bare
    assert curl(cluster, name, "http://direct.test/") == lan.addresses["host"]


@pytest.mark.parametrize("name", ["direct", "proxied"])
def test_images_are_pulled_by_name_and_through_the_loopback_proxy(bare, name):
    cluster, _, _ = bare

    def events():
        found = cluster.get("events", f"--field-selector=involvedObject.name={name}")["items"]
        return [event["message"] for event in found if "pulled" in event["message"] or "to pull" in event["message"]]

    assert "Successfully pulled" in eventually(events, "the pull has ended")[0]


def test_the_rest_of_the_machines_loopback_stays_private(bare):
    cluster, _, _ = bare
    for name, url in (("host-network", "127.0.0.1:8000"), ("default", f"{cluster.spec.node_address('node-1')}:3128")):
        done = cluster.kubectl_run("exec", name, "--", "curl", "-s", "--max-time", "10", url, check=False)
        assert done.returncode == 7, f"{name} was not refused at {url}"


def test_a_load_balancer_answers(bare):
    cluster, _, _ = bare
    spec = {"type": "LoadBalancer", "selector": {"app": "hello"}, "ports": [{"port": 8090, "targetPort": 8080}]}
    cluster.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "balanced"}, "spec": spec})
    ip = eventually(lambda: cluster.get("service", "balanced")["status"]["loadBalancer"]["ingress"][0]["ip"], "an IP")
    eventually(lambda: "Hello from hello-" in fetched(f"http://{ip}:8090/"), "it leads to the pod")
