"""``docker compose up`` in a fresh clone brings up a cluster that recovers from crashes, and ``down`` leaves nothing of it.

The tests share one cluster, on an engine of their own, and run in order.
"""

import ipaddress
import json
import os
import re
import stat
import subprocess
import time
from collections.abc import Iterator
from functools import partial

import pytest

from minik8s.kubelet.network.namespaces import entered
from tests.addons.dashboard.browser import Browser, serving
from tests.e2e.compose_stack import IMAGE, MARKS, OWNER, PORT, PROJECT, Composed, compose_stack, container_of, run
from tests.e2e.running import APPLY, ROOT, config_map, deployment, eventually
from tests.waiting import holds

pytestmark = [*MARKS, pytest.mark.ordered]

#: Recovery takes seconds, and under a minute is promised. This allows for a machine that runs other tests too.
RECOVERY_SECONDS = 240
PAGE = "written before the crashes"
#: For each node, a Service and a pod that serves its volume.
PAGES = """
apiVersion: v1
kind: Service
metadata: {name: www-NODE}
spec: {selector: {page: NODE}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: page-NODE}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Pod
metadata: {name: page-NODE, labels: {page: NODE}}
spec:
  nodeSelector: {kubernetes.io/hostname: NODE}
  terminationGracePeriodSeconds: 1
  volumes: [{name: www, persistentVolumeClaim: {claimName: page-NODE}}]
  containers:
    - name: web
      image: mk8s.local/host
      command: [busybox, httpd, -f, -p, "8080", -h, /www]
      volumeMounts: [{name: www, mountPath: /www}]
"""
NODES = ("node-1", "node-2")


def pids_of(*containers):
    return run("docker", "inspect", "--format={{.State.Pid}}", *containers).split()


def admin_log_since_its_start():
    started = run("docker", "inspect", "--format={{.State.StartedAt}}", container_of("admin")).strip()
    return run("docker", "logs", f"--since={started}", container_of("admin"))


def curl(*arguments):
    return run("curl", "--silent", "--noproxy", "*", "--max-time", "5", *arguments, check=False)


@pytest.fixture(scope="module")
def composed(tmp_path_factory: pytest.TempPathFactory, busybox_image: str) -> Iterator[Composed]:
    with compose_stack(tmp_path_factory.mktemp("composed"), busybox_image) as stack:
        yield stack


@pytest.fixture(autouse=True)
def beside_the_engine(composed: Composed, request: pytest.FixtureRequest) -> Iterator[None]:
    """Run each test in the engine's network namespace, where the ports are published."""
    failures = request.session.testsfailed
    with entered(composed.engine.network):
        yield
    if request.session.testsfailed > failures:
        print(composed.compose("logs", "--no-color", "--tail", "10", check=False))
        print(*(composed.engine.folder / "log").read_text().splitlines()[-150:], sep="\n")


def test_first_up_builds_the_image_without_trying_to_pull_it(composed: Composed) -> None:
    assert "etcd-0" in composed.first_up
    assert "pull" not in composed.first_up.lower()


def test_up_returns_with_ready_nodes_and_a_kubeconfig(composed: Composed) -> None:
    composed.kubectl("wait", "--for=condition=Ready", "--timeout=0", "node/node-1", "node/node-2")
    assert "export KUBECONFIG=$PWD/kubeconfig" in admin_log_since_its_start()
    found = composed.kubeconfig.stat()
    assert (found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)) == (OWNER, OWNER, 0o600)
    assert len(composed.get("nodes")["items"]) == 2


def test_healthy_start_prints_no_warnings(composed: Composed) -> None:
    """On a busy machine, a component that has retried for five seconds says so."""
    warnings = re.findall(r"\| (?:[WEF]\d{4}|\S+ \S+ [WEC]) .*", composed.compose("logs", "--no-color"))
    assert [line for line in warnings if "; retrying after " not in line] == []


def test_commands_that_admin_prints_show_a_page(composed: Composed) -> None:
    apply, fetch, _ = (line.split() for line in admin_log_since_its_start().splitlines() if line.startswith("  "))
    output = composed.compose("exec", "-T", *apply[3:])
    assert f"{' '.join(apply)}\n```\n\n```text\n{output}```" in (ROOT / "README.md").read_text()
    assert "Hello" in curl(*fetch[1:])
    composed.inside("admin", "mk8s", "delete", "-f", apply[-1], "--wait=false")


def in_admin(command: str) -> str:
    """Return all that ``mk8s`` prints in the admin container, and its exit code in a last line."""
    return run("docker", "exec", container_of("admin"), "sh", "-c", f"mk8s {command} 2>&1; echo exit $?")


@pytest.mark.parametrize(
    ("command", "alternative"),
    [
        ("dev scheduler-0", "-f docker-compose.yml -f source.yml up -d"),
        ("upgrade", "up -d --build"),
        ("down --name compose", "stop"),
        ("node remove node-2", "stop node-2 node-2-proxy"),
    ],
)
def test_admin_refuses_first_and_names_what_works_with_docker_alone(command: str, alternative: str) -> None:
    output = in_admin(command)
    assert output.startswith("error: this needs docker compose"), output
    assert output.endswith(f": docker compose {alternative}\nexit 1\n"), output


def test_node_add_in_admin_declares_the_node(composed: Composed) -> None:
    override = composed.folder / "docker-compose.override.yml"
    try:
        output = in_admin("node add")
        assert output.endswith("docker compose up -d\nnode/node-3 declared\nexit 0\n"), output
        assert "node-3-proxy" in override.read_text()
    finally:
        override.unlink(missing_ok=True)


def test_doctor_and_status_in_admin_describe_the_cluster_and_not_the_container() -> None:
    def check() -> None:  # on a busy machine, a probe may time out
        output = in_admin("doctor && mk8s status")
        assert output.startswith("ok       Docker engine\nok       cluster compose\n\nthe machine was not"), output
        assert output.endswith("exit 0\n"), output
        assert "export KUBECONFIG=$PWD/kubeconfig " in output

    holds(check, 120, interval=1)


def test_dashboard_in_admin_answers_on_loopback_only_with_its_secret(composed: Composed) -> None:
    command = ["docker", "exec", container_of("admin"), "sh", "-c", "echo $$; exec mk8s dashboard"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as dashboard:
        pid = dashboard.stdout.readline().strip()
        try:
            address = next(line.strip() for line in dashboard.stdout if "http://127.0.0.1:18001/" in line)
            status = partial(curl, "--output", os.devnull, "--write-out", "%{http_code}")
            eventually(lambda: status(address) == status(f"{address}lib/vue.js") == "200", "the page is served")
            eventually(lambda: status("http://127.0.0.1:18001/") == "403", "the secret is required")
        finally:
            composed.engine.kill(pid)


def test_second_clone_of_the_manual_shares_no_address_or_port(composed: Composed) -> None:
    manual = (ROOT / "docs/user/compose.md").read_text()
    settings = re.search(r"```sh\n(COMPOSE_PROJECT_NAME.*?)```", manual, re.DOTALL)[1].split()
    second = run("env", *settings, *composed.compose_command, "config", folder=composed.folder)
    ports = partial(re.findall, r"published: (\S+)")
    assert "10.98.0." not in second
    assert len({*ports(second)} - {*ports(composed.compose("config"))}) == len(ports(second)) == 4


def test_an_edit_runs_without_a_rebuild(composed: Composed) -> None:
    with (composed.folder / "scheduler/options.py").open("a") as source:
        source.write("print('edited')\n")
    scheduler = ("run", "--rm", "--no-deps", "-T", "scheduler-0", "python", "-m", "minik8s.scheduler", "--help")
    assert composed.compose("-f", "docker-compose.yml", "-f", "source.yml", *scheduler).startswith("edited\n")


def test_no_component_can_read_the_keys_of_another(composed: Composed) -> None:
    def keys(service: str) -> set[str]:
        found = composed.inside(service, "find", "/pki", "-name", "*.key")
        return {line.removeprefix("/pki/") for line in found.split()}

    assert keys("etcd-0") == {"etcd/server.key", "etcd/peer.key"}
    assert keys("apiserver-1") == {
        "apiserver.key",
        "apiserver-etcd-client.key",
        "apiserver-kubelet-client.key",
        "front-proxy-client.key",
        "sa.key",
    }
    assert keys("controllers-0") == {
        "controller-manager.key",
        "controller-manager-server.key",
        "ca.key",
        "sa.key",
    }
    assert keys("scheduler-0") == {"scheduler.key", "scheduler-server.key"}
    assert keys("node-1") == {"kubelet.key", "kubelet-server.key", "proxy.key"}
    assert keys("node-2-proxy") == {"proxy.key"}
    # Nor through /proc/PID/root of somebody else's process: it sees its own alone.
    seen = composed.inside("node-2-proxy", "sh", "-c", "cat /proc/[0-9]*/cmdline")
    assert "minik8s.proxy" in seen
    assert "minik8s.kubelet" not in seen


@pytest.mark.binary("chromium", "chromedriver")
def test_dashboard_shows_the_replicated_control_plane(composed: Composed) -> None:
    with serving(os.environ, f"--kubeconfig={composed.kubeconfig}") as address, Browser() as browser:
        browser.open(address, "controlplane")
        browser.shows("3 of 3 up", "https://etcd-2:2379", "Leader", within="[aria-label='Raft members']")
        browser.shows("kube-scheduler kube-system Held scheduler-", within="[aria-label='Leader leases']")
        browser.shows("10.98.0.20:6443", "10.98.0.21:6443", "kubelet node-2 Ready", within="[aria-label=Processes]")
        assert browser.console() == []


def shop_answers() -> bool:
    ingress = ("--header", "Host: shop.example", "http://127.0.0.1:18080/")
    return "The shop" in curl(*ingress) and "apples" in curl("http://127.0.0.1:8080/api/prices")


@pytest.fixture(scope="module")
def workloads(composed: Composed) -> None:
    """The shop example, and on each node a page that exists only in a volume."""
    with entered(composed.engine.network):
        eventually(lambda: "Ready" in run("docker", "logs", container_of("admin")), "it is up", 240, interval=0.5)
        pages = "---".join(PAGES.replace("NODE", node) for node in NODES)
        composed.kubectl("apply", "-f", "-", "-f", str(ROOT / "examples/05-shop.yaml"), stdin=pages)
        for node in NODES:
            write = ("exec", f"page-{node}", "--", "sh", "-c", f"echo {PAGE} | tee /www/index.html")
            eventually(partial(composed.kubectl, *write, check=False), "the page is written", 240, interval=0.5)
        eventually(shop_answers, "the shop answers", 240, interval=0.5)


def test_ingress_and_load_balancer_answer_on_published_ports(composed: Composed, workloads: None) -> None:
    https = ("--insecure", "--resolve", "shop.example:18443:127.0.0.1", "https://shop.example:18443/api/prices")
    eventually(lambda: "apples" in curl(*https), "the Ingress answers over TLS")
    assert composed.get("service", "prices")["status"]["loadBalancer"]["ingress"][0]["ip"] == "127.0.0.1"
    ingress = eventually(lambda: composed.get("ingress", "shop")["status"]["loadBalancer"].get("ingress"), "its status")
    assert (ingress[0]["ip"], [port["port"] for port in ingress[0]["ports"]]) == ("127.0.0.1", [18080, 18443])
    published = run("docker", "ps", "--format={{.Ports}}").replace(",", " ").split()
    assert {port.partition(":")[0] for port in published} == {"127.0.0.1"}


def test_pods_have_a_name_for_the_machine(composed: Composed, workloads: None) -> None:
    gateway = run("docker", "network", "inspect", "bridge", "--format={{(index .IPAM.Config 0).Subnet}}")
    lookup = ("exec", "page-node-2", "--", "getent", "hosts", "host.minik8s.internal.")
    found = eventually(partial(composed.kubectl, *lookup, check=False), "the name resolves", 120, interval=0.5)
    assert ipaddress.ip_address(found.split()[0]) in ipaddress.ip_network(gateway.strip(), strict=False)


def test_load_balancer_on_a_taken_port_stays_pending_and_says_why(composed: Composed, workloads: None) -> None:
    composed.kubectl("create", "service", "loadbalancer", "second", "--tcp=8080")
    events = ("get", "events", "--field-selector=involvedObject.name=second")
    eventually(lambda: "cannot publish 8080/tcp" in composed.kubectl(*events), "the event", 120, interval=0.5)
    assert not composed.get("service", "second")["status"]["loadBalancer"]
    composed.kubectl("delete", "service", "second")
    eventually(shop_answers, "the first Service has kept the port")


def has_recovered(composed: Composed) -> bool:
    """Return whether each node's pod reads both pages through their Services' names, the API server reaches
    them too, and the shop answers from outside.
    """
    fetch = "; ".join(f"timeout 5 busybox wget -qO- http://www-{node}/" for node in NODES)
    for node in NODES:
        if composed.kubectl("exec", f"page-{node}", "--", "sh", "-c", fetch, check=False) != f"{PAGE}\n" * 2:
            return False
        proxy = f"/api/v1/namespaces/default/services/www-{node}:80/proxy/"
        if PAGE not in composed.kubectl("get", "--raw", proxy, "--request-timeout=5s", check=False):
            return False
    return shop_answers()


def await_recovery(composed: Composed) -> None:
    began = time.monotonic()
    eventually(partial(has_recovered, composed), "the pages answer again", RECOVERY_SECONDS, interval=1)
    print(f"recovered in {time.monotonic() - began:.0f} s")


def crash(composed: Composed, *containers: str) -> None:
    """Kill the containers' processes, and wait until the engine has noticed."""
    before = pids_of(*containers)
    composed.engine.kill(*before)
    eventually(lambda: not ({*before} - {"0"}) & {*pids_of(*containers)}, "they have ended", 240, interval=0.2)


def pods_of(composed: Composed) -> dict[str, tuple[str, str]]:
    pods = composed.get("pods", "-l", "page")["items"]
    return {
        p["metadata"]["name"]: (p["status"]["podIP"], p["status"]["containerStatuses"][0]["containerID"]) for p in pods
    }


def test_pods_keep_running_at_their_addresses_when_their_kubelet_crashes(composed: Composed, workloads: None) -> None:
    before = pods_of(composed)
    crash(composed, container_of("node-1"))
    await_recovery(composed)
    assert pods_of(composed) == before


def test_restart_of_admin_leaves_the_pods_alone(composed: Composed, workloads: None) -> None:
    sandboxes = ("docker", "ps", "--quiet", "--filter=name=k8s_POD_page")
    before = run(*sandboxes)
    composed.compose("restart", "admin")
    assert run(*sandboxes) == before
    await_recovery(composed)


@pytest.mark.parametrize("service", ["node-2-proxy", "ingress", "apiserver-lb"])
def test_recovers_from_the_crash_of(composed: Composed, workloads: None, service: str) -> None:
    crash(composed, container_of(service))
    await_recovery(composed)


def test_either_api_server_is_enough(composed: Composed, workloads: None) -> None:
    for service, take_down, bring_back in (("apiserver-0", "kill", "start"), ("apiserver-1", "pause", "unpause")):
        run("docker", take_down, container_of(service))
        try:
            await_recovery(composed)
            await_lease_renewals(composed)
        finally:
            run("docker", bring_back, container_of(service))


def await_lease_renewals(composed: Composed) -> None:
    def renewals() -> set[str]:
        return {lease["spec"]["renewTime"] for lease in composed.get("leases", "-n", "kube-node-lease")["items"]}

    before = renewals()
    eventually(lambda: not before & renewals(), "every node renews its Lease", 120, interval=0.5)


def test_ingress_outlives_a_partitioned_node_which_then_heals(composed: Composed, workloads: None) -> None:
    composed.kubectl("create", "ingress", "second-node", "--rule=second.example/*=www-node-2:80")
    run("docker", "network", "disconnect", f"{PROJECT}_cluster", container_of("node-1"))
    try:
        eventually(lambda: PAGE in curl("--header", "Host: second.example", "http://127.0.0.1:18080/"), "the Ingress")
    finally:
        run("docker", "network", "connect", f"{PROJECT}_cluster", container_of("node-1"))
    await_recovery(composed)


def test_recovers_from_compose_restart(composed: Composed, workloads: None) -> None:
    composed.compose("restart")
    await_recovery(composed)


def test_recovers_from_the_crash_of_all_containers(composed: Composed, workloads: None) -> None:
    """Except the pods', which the next test ends."""
    names = run("docker", "ps", "--format={{.Names}}", f"--filter=name=^{PROJECT}").split()
    crash(composed, *names)
    await_recovery(composed)


def is_refused() -> bool:
    """Return whether admin has met a rare fault of Docker: after a crash, it may never start a container again."""
    return "id already in use" in run("sh", "-c", 'docker logs "$0" 2>&1', container_of("admin"))


@pytest.mark.parametrize("signal", [pytest.param("TERM", marks=pytest.mark.matrix), "KILL"])
def test_recovers_from_a_restart_of_the_engine(composed: Composed, workloads: None, signal: str) -> None:
    eventually(lambda: "Ready" in admin_log_since_its_start(), "admin is up", RECOVERY_SECONDS, interval=0.5)
    composed.engine.stop(signal)
    composed.engine.start()
    if signal == "KILL":
        eventually(lambda: is_refused() or has_recovered(composed), "admin is back", RECOVERY_SECONDS, interval=1)
        if is_refused():
            composed.compose("up", "-d", "--force-recreate")  # as admin advises
    await_recovery(composed)


def test_a_manifest_runs_on_both_nodes_and_the_store_survives_the_loss_of_a_member(
    composed: Composed, busybox_image: str
) -> None:
    def leader(lease: str) -> str:
        """The service that leads: a holder is named after its container's host name."""
        return str(composed.get("lease", lease, "-n", "kube-system")["spec"]["holderIdentity"].partition("_")[0])

    composed.kubectl("apply", "-f", "-", stdin=json.dumps(deployment("web", 4, busybox_image)))
    eventually(lambda: composed.available("web", 4), "four replicas are available", 120)
    pods = composed.get("pods", "-l", "app=web")["items"]
    assert {p["spec"]["nodeName"] for p in pods} == {"node-1", "node-2"}
    assert len({p["status"]["podIP"] for p in pods}) == 4
    for pod in pods:
        found = composed.kubectl(
            "exec", pod["metadata"]["name"], "--", "nslookup", "kubernetes.default.svc.cluster.local"
        )
        assert "Address: 10.96.0.1\n" in found

    composed.compose("kill", "-s", "SIGKILL", "etcd-1")
    eventually(
        lambda: "serverside-applied" in composed.kubectl(*APPLY, stdin=config_map("without-a-member"), check=False),
        "a write with two of three members",
        30,
    )
    leaders = [leader("kube-controller-manager"), leader("kube-scheduler")]
    assert leaders[0].startswith("controllers-")
    assert leaders[1].startswith("scheduler-")
    composed.compose("kill", "-s", "SIGKILL", *leaders)
    composed.kubectl("scale", "deployment/web", "--replicas=2")
    eventually(lambda: composed.available("web", 2), "the other scheduler and controller manager lead now", 60)


def test_down_leaves_nothing(composed: Composed) -> None:
    """Pods run when it comes, on both nodes, and so does a load balancer."""
    labels = [f"label=com.docker.compose.project={PROJECT}", "label=minik8s.io/root-dir"]
    ours = f"/{PROJECT}_pods/"

    def containers() -> list[str]:
        found = run("docker", "ps", "--all", "--format", '{{.Label "minik8s.io/root-dir"}}', "--filter", labels[1])
        return [line for line in found.splitlines() if ours in line]

    assert len(containers()) >= 4
    composed.compose("down", "--volumes")
    assert run("docker", "ps", "--all", "--format={{.Names}}") == ""
    for kind in ("volume", "network"):
        assert run("docker", kind, "ls", "--quiet", "--filter", labels[0]) == ""
    assert not composed.kubeconfig.exists()


def test_the_image_alone_is_a_cluster_of_one_node(composed: Composed) -> None:
    """As ``--privileged``, but for what this machine's engine may itself not have."""
    # Docker 20.10 would ask for a capability that the machine may lack; later versions refuse to drop one that it lacks.
    is_old = run("docker", "version", "--format={{.Server.Version}}").startswith("20.")
    rights = [
        "--cap-add=ALL",
        *(["--cap-drop=SYS_RESOURCE"] if is_old else []),
        *(f"--security-opt={m}=unconfined" for m in ("seccomp", "apparmor")),
    ]
    container = run("docker", "run", "--detach", *rights, f"--publish=127.0.0.1:{PORT}:6443", IMAGE).strip()
    try:
        eventually(lambda: "The cluster is up" in run("docker", "logs", container), "it is up", 120)
        said = run("docker", "logs", container)
        command = next(line for line in said.splitlines() if "docker exec" in line)
        run("sh", "-c", command, folder=composed.folder)
        server = f"--server=https://127.0.0.1:{PORT}"
        composed.kubectl(server, "apply", "-f", str(ROOT / "examples/01-hello.yaml"))
        composed.kubectl(server, "rollout", "status", "deployment/hello", "--timeout=80s")
        run("docker", "stop", "--time=60", container)
        assert run("docker", "inspect", "--format={{.State.ExitCode}}", container) == "0\n"
    finally:
        run("docker", "rm", "--force", "--volumes", container, check=False)
