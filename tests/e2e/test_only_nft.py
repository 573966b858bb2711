"""Clusters on machines without iptables and ``nft``. The behaviour tests run on such a machine too."""

import contextlib
import re
import subprocess

import pytest

from minik8s.kubelet.network.namespaces import entered
from tests.cluster.machines.lan import Lan
from tests.e2e import clone, nftmachine
from tests.e2e.machines import OnLan, join_command, pod_on
from tests.e2e.running import ROOT, Running, eventually, node_port_service
from tests.security.wires import inside, run

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl", "curl"), *nftmachine.MARKS]

#: Answers with the address of its client.
MIRROR = """
import http.server, socket
class Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6
class Mirror(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.client_address[0].removeprefix("::ffff:").encode())
Server(("::", 8080), Mirror).serve_forever()
"""
#: What a reload of Debian's nftables.conf does, if that forwards nothing.
RELOAD = "flush ruleset; table inet filter { chain forward { type filter hook forward priority 0; policy drop; }; }"
CLOSE_INPUT = """table inet filter {
    chain input { type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept; }
}"""
DENY_ALL = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "NetworkPolicy",
    "metadata": {"name": "deny-all"},
    "spec": {"podSelector": {}},
}


def mirror(name, node, host_port=0):
    made = pod_on(node, name)
    [container] = made["spec"]["template"]["spec"]["containers"]
    container["command"] = ["python3", "-c", MIRROR]
    container["ports"] = [{"containerPort": 8080, "hostPort": host_port}]
    service = node_port_service(name)
    service["spec"]["ipFamilyPolicy"] = "PreferDualStack"
    return made, service


def deploy(cluster, nodes, host_port=0):
    """Run a mirror and its Service on each node, named after it. Return each pod's addresses."""
    cluster.apply(*(each for node in nodes for each in mirror(node, node, host_port)))
    cluster.kubectl("wait", "--for=condition=Available", "deployments", "--all", "--timeout=150s", timeout=180)
    pods = cluster.get("pods")["items"]
    return {pod["spec"]["nodeName"]: [each["ip"] for each in pod["status"]["podIPs"]] for pod in pods}


def ask(cluster, node, *arguments):
    """Return the answer that the pod on a node gets, or an empty string."""
    curl = ("curl", "--silent", "--globoff", "--noproxy", "*", "--max-time", "3", *arguments)
    return cluster.kubectl_run("exec", f"deployment/{node}", "--", *curl, check=False).stdout


def assert_sees(cluster, node, address, *arguments):
    eventually(lambda: ask(cluster, node, *arguments) == address, f"{arguments} answers {node} with {address}")


def assert_policy_holds(cluster, client, server):
    cluster.apply(DENY_ALL)
    eventually(lambda: not ask(cluster, client, f"http://{server}"), "the policy denies")
    cluster.kubectl("delete", "networkpolicy", "deny-all")
    eventually(lambda: ask(cluster, client, f"http://{server}"), "the policy is gone")


def nft(lan, name, *arguments):
    """Run our own ``nft`` in the network of a machine."""
    with inside(lan.namespace(name)):
        return run("nft", *arguments)


def rules(lan, name):
    """Return a machine's rules and the tables that have our names. The policy of FORWARD stays, as forwarding does."""
    lines = [line.strip() for line in nft(lan, name, "list", "ruleset").splitlines()]
    return [line for line in lines if re.search("mk8s|kube", line) or not re.match("table |chain |type |}|$", line)]


def containers(cluster):
    statuses = (each for pod in cluster.get("pods")["items"] for each in pod["status"]["containerStatuses"])
    return {each["containerID"]: each["state"] for each in statuses}


@contextlib.contextmanager
def nft_cluster(folder, **options):
    with nftmachine.machine(**options) as machine, entered(machine.network):
        cluster = Running(folder, "nft", machine.enter)
        try:
            yield cluster
        finally:
            cluster.down("--purge")
        assert not re.search("mk8s|minik8s|kube", run("nft", "list", "ruleset"))


@pytest.mark.long
@pytest.mark.parametrize("user", ["root", "plain-user"])
def test_dual_stack_cluster_has_its_whole_network(tmp_path, user):
    with nft_cluster(tmp_path, as_root=user == "root") as cluster:
        output = cluster.up("--nodes=2", "--config", str(ROOT / "tests/e2e/dual.yaml"))
        assert "iptables" not in output.stdout + output.stderr
        addresses = deploy(cluster, ["node-1", "node-2"], host_port=8081)
        spec = cluster.spec
        nodes = (spec.node_address("node-2"), f"[{spec.node_address6('node-2')}]")
        services = cluster.get("service", "node-2")["spec"]["clusterIPs"]
        for own, service, node in zip(addresses["node-1"], (services[0], f"[{services[1]}]"), nodes, strict=True):
            assert_sees(cluster, "node-1", own, f"http://{service}")
            masqueraded = spec.node_address6("node-1") if ":" in own else spec.node_address("node-1")
            assert_sees(cluster, "node-1", masqueraded, f"http://{node}:8081")
        assert_policy_holds(cluster, "node-1", "node-2")
        if user == "root":
            run("nft", f"{RELOAD}; {CLOSE_INPUT}")
            api = ("--insecure", "https://kubernetes.default/version")
            eventually(lambda: "gitVersion" in ask(cluster, "node-1", *api), "the supervisor restores the rules")
            eventually(cluster.healthy, "status finds all rules", interval=1)


@pytest.mark.long
@pytest.mark.parametrize("user", ["root", "plain-user"])
@pytest.mark.parametrize("has_nft", [False, True], ids=["userspace", "nft"])
def test_upgrade_takes_over_the_previous_releases_services(tmp_path, user, has_nft):
    clone.require_previous_release()
    folder = tmp_path / "clone"
    clone.copy_work_tree(folder)
    clone.Clone(folder).check_out_previous_release()
    hidden = tuple(name for name in nftmachine.PROGRAMS if not (has_nft and name == "nft"))
    with nft_cluster(tmp_path / "home", as_root=user == "root", hidden=hidden) as cluster:
        up = [*cluster.prefix, folder / "mk8s", "up", "--name", cluster.name, "--nodes=2"]
        subprocess.run(up, env=cluster.environment, check=True, timeout=300)
        addresses = deploy(cluster, ["node-1", "node-2"])
        client = eventually(lambda: ask(cluster, "node-1", "http://node-2"), "an answer")
        assert (client in addresses["node-1"]) == has_nft
        before = containers(cluster)

        cluster.mk8s("upgrade", "--name", cluster.name)
        assert containers(cluster) == before
        assert_sees(cluster, "node-1", addresses["node-1"][0], "http://node-2")
        assert_policy_holds(cluster, "node-1", "node-2")
        assert "packet filter" not in cluster.mk8s("status", "--name", cluster.name).stdout


@pytest.mark.long
@pytest.mark.parametrize(
    "token", [(), pytest.param(("--wireguard",), marks=pytest.mark.binary("wg"))], ids=["plain", "wg"]
)
def test_machines_join_survive_a_reload_and_leave_no_rule(tmp_path, token):
    with Lan("first", "near", "stranger", beyond="far") as lan, contextlib.ExitStack() as cleanup:
        first, near, stranger, far = (OnLan(lan, name, tmp_path / name) for name in lan.addresses)
        machines = (first, near, far)
        for machine in machines:
            run(*machine.prefix, "sh", "-c", "echo 0 >/proc/sys/net/ipv4/ip_forward")
            cleanup.callback(machine.down, "--purge")
        for machine in (first, far) if token else machines:  # once, a machine with iptables is among them
            nftmachine.hide_programs(machine.prefix)
        first.up("--listen", first.address, "--publish-services")
        command = join_command(first, *token)
        for machine in (near, far):
            machine.mk8s(*command, "--name", machine.name, "--node-name", machine.name)
        nodes = ["node-1", "near", "far"]
        addresses = deploy(first, nodes, host_port=8081)
        [port] = first.get("service", "node-1")["spec"]["ports"]

        def assert_connected():
            for client in nodes:
                for server in set(nodes) - {client}:
                    assert_sees(first, client, addresses[client][0], f"http://{server}")
            eventually(lambda: stranger.reaches(first.address, port["nodePort"], 3), "the published NodePort")
            eventually(lambda: stranger.reaches(far.address, port["nodePort"], 3), "a NodePort leads to another host")
            eventually(lambda: stranger.reaches(far.address, 8081, 3), "the hostPort")
            for node, machine in (("node-1", first), ("near", near)):
                assert_sees(first, node, machine.address, f"http://{far.address}:8081")

        assert_connected()
        assert_policy_holds(first, "near", "far")
        for node, machine in (("node-1", first), ("near", near), ("far", first)):
            stranger.run("ip", "route", "replace", addresses[node][0], "via", machine.address)
            assert not stranger.reaches(addresses[node][0], 8080, seconds=2), "who sets a route does not get in"

        for machine in machines:
            nft(lan, machine.name, RELOAD if machine.spec.nftables else "flush ruleset")
        assert_connected()

        cleanup.close()
        assert [rules(lan, machine.name) for machine in machines] == [[], [], []]
