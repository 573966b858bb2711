"""The cluster commands on every provider. Compose is driven from an imitated Mac, which reaches only 127.0.0.1."""

import base64
import json
import os
import re
import subprocess
import sys

import pytest

from minik8s.util.host import statefile
from tests import macos
from tests.docs.tutorials import check_tutorial
from tests.e2e import compose_stack
from tests.testing.webhook import WEBHOOK
from tests.waiting import eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root]

#: The group whose packets may go only to the loopback.
MAC_GROUP = 23456
PROVIDERS = [
    pytest.param("--provider=supervisor", id="supervisor"),
    pytest.param("--layout=kubeadm", id="kubeadm", marks=pytest.mark.binary("iptables")),
    pytest.param("--provider=compose", id="compose", marks=compose_stack.MARKS),
]
KEEPER = """
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: keeper},
 spec: {terminationGracePeriodSeconds: 1, volumes: [{name: data, persistentVolumeClaim: {claimName: data}}],
        containers: [{name: main, image: mk8s.local/host, command: [sleep, "9999"],
                      volumeMounts: [{name: data, mountPath: /data}]}]}}
"""
#: The pause grows, since each attempt takes CPU from what it waits for.
RETRY = 'retry() { for pause in $(seq 30); do "$@" >out 2>&1 && cat out && return; sleep $pause; done; "$@"; }'
#: Keeps other tests from taking the subnet that a purge frees. A cluster in kubeadm's layout cannot move to another.
HOLD_SUBNET = (
    "mkdir held; touch held/cluster.json; for link in /run/mk8s-subnets/*; do"
    ' [ ! "$link" -ef home/default ] || ln -sfn "$PWD/held" "$link"; done'
)
#: Command -> a script that leaves a healthy cluster, and a pattern for its output.
COMMANDS = {
    "status": ("./mk8s status", r"\netcd-0 +\d+ +\S+ +ok .*\nscheduler +\d+ +\S+ +ok .*\nnode-1 +Ready"),
    "logs": ("./mk8s logs scheduler --tail=500", r"\nI\d{4} .*Successfully assigned default/keeper"),
    "kill": ("./mk8s kill scheduler; retry ./mk8s status", r"killed \(pid \d+\).*\nscheduler [^\n]* MB +1 "),
    "pause": (
        "./mk8s pause controllers; ./mk8s status || ./mk8s resume; retry ./mk8s status",
        r"\ncontrollers +\d+ +\S+ +paused.*controllers resumed",
    ),
    "node shell": ("echo in | ./mk8s node shell node-1 -- sh -c 'cat; exit 7' || echo $?", r"^in\n7\n$"),
    "node shell --service-account": (
        "WORD=kept retry ./mk8s node shell node-1 --service-account default/default -- sh -ec 'echo $WORD;"
        'cd /var/run/secrets/kubernetes.io/serviceaccount; curl -sS --cacert ca.crt -H "Authorization: Bearer $(cat token)"'
        " https://kubernetes.default/api/v1/nodes'; ./mk8s node shell node-1 -- kubectl get nodes -o name",
        r"^kept\n.*system:serviceaccount:default:default.* cannot list .*node/node-1\n",
    ),
    "node shell, terminated": (
        "./mk8s node shell node-1 -- sh -c 'trap \"echo ended; exit\" TERM; echo began; while :; do sleep 0.1; done' >said &"
        "retry grep began said; kill $!; wait $! || true; cat said",
        r"began\nended\n$",
    ),
    "node add, partition, node remove": (
        "./mk8s node add; ./mk8s partition node-2; ./mk8s status || ./mk8s partition --heal; retry ./mk8s status;"
        "./mk8s node remove node-2; ./mk8s get nodes -o name",
        r"node-2 added.*\nkubelet-node-2 [^\n]* partitioned.*reconnected.*\nnode-2 +Ready.*removed\nnode/node-1\n$",
    ),
    "image": (
        "mkdir app; touch app/file; ./mk8s image build app --tag app:1 >out; ./mk8s image ls; ./mk8s image rm app:1 >out",
        r"app:1",
    ),
    "store": ("./mk8s store check", r"is sound"),
    "backup, down": (
        "retry ./mk8s exec keeper -- sh -c 'echo kept >/data/file'; ./mk8s backup save saved.tgz;"
        f"{HOLD_SUBNET}; ./mk8s down --purge; ./mk8s backup restore saved.tgz --name other; ./mk8s up --name other;"
        "rm -r held; retry ./mk8s exec keeper -- cat /data/file",
        r"are copied: default/keeper\b.*is gone.*is restored.*restored workloads are ready.*\nkept\n$",
    ),
}
#: The journey has these on every deployment, but under Compose without ``mk8s`` on the host.
COMPOSE_COMMANDS = {
    "snapshot": (
        "./mk8s create configmap old; ./mk8s snapshot save one; ./mk8s delete configmap old;"
        "./mk8s snapshot restore one; ./mk8s snapshot ls; ./mk8s get configmap old -o name",
        r"\none\nconfigmap/old\n$",
    ),
    "upgrade": ("./mk8s upgrade; retry ./mk8s status", r"scheduler runs .*cluster \w+ runs "),
    "rotate-ca": (
        "cp home/default/kubeconfig leaked; ./mk8s rotate-ca; ./mk8s get nodes --kubeconfig leaked 2>&1 ||"
        "./mk8s get pod keeper -o name",
        r"CERTIFICATE_VERIFY_FAILED.*\npod/keeper\n$",
    ),
}


def write_launcher(folder, *command):
    for name, module in (("mk8s", "minik8s"), ("pytest", "pytest")):
        (folder / name).write_text(f'#!/bin/sh\nexec {" ".join(command)} -P -m {module} "$@"\n')
        (folder / name).chmod(0o755)


def shell(folder, script):
    inherited = {name: value for name, value in os.environ.items() if name != "KUBECONFIG"}
    options = {"cwd": folder, "env": {**inherited, "MK8S_HOME": str(folder / "home")}, "stdin": subprocess.DEVNULL}
    process = subprocess.run(["bash", "-ec", f"{RETRY}\n{script}"], capture_output=True, text=True, **options)
    assert process.returncode == 0, process.stdout + process.stderr
    return process.stdout


@pytest.fixture(scope="module")
def mac(tmp_path_factory):
    """A clone whose ``./mk8s`` runs under the imitation of macOS, beside an engine of its own."""
    with compose_stack.fresh_clone(tmp_path_factory.mktemp("mac")) as clone:
        folder, engine = clone.folder, clone.engine
        enter = ["nsenter", f"--net={engine.network}"]
        rule = f"-t mangle -A OUTPUT -m owner --gid-owner {MAC_GROUP} ! -d 127.0.0.0/8 -j DROP"
        subprocess.run([*enter, "iptables", *rule.split()], check=True)
        paths = f"{folder}:{macos.environment()['PYTHONPATH']}"
        variables = [f"PYTHONPATH={paths}", *(f'{name}="{value}"' for name, value in engine.variables.items())]
        write_launcher(folder, *enter, f"setpriv --regid={MAC_GROUP} --clear-groups", "env", *variables, sys.executable)
        (folder / "beside").write_text(f'#!/bin/sh\nexec {" ".join([*enter, "env", *variables])} "$@"\n')
        (folder / "beside").chmod(0o755)
        yield folder


@pytest.fixture(scope="class", params=PROVIDERS)
def folder(request, tmp_path_factory):
    """A directory whose ``./mk8s`` has a running cluster, with a pod that has a volume."""
    if "compose" in request.param:
        folder = request.getfixturevalue("mac")
    else:
        folder = tmp_path_factory.mktemp("provider")
        write_launcher(folder, sys.executable)
    (folder / "keeper.yaml").write_text(f"---{KEEPER}")
    try:
        shell(folder, f"./mk8s up {request.param} -f keeper.yaml")
        yield folder
    finally:
        shell(folder, "./mk8s down --name default --purge; ./mk8s down --name other --purge")


class TestCommands:
    """A class, so that its last cluster does not run on beside those of the following tests."""

    @pytest.mark.parametrize("command", COMMANDS)
    def test_command_works(self, folder, command, request):
        assert_prints(folder, *COMMANDS[command])
        if request.node.callspec.id == "compose-status":
            assert_renewal_reaches_the_host(folder)
        if request.node.callspec.id == "compose-store":
            for script, pattern in COMPOSE_COMMANDS.values():
                assert_prints(folder, script, pattern)


def assert_prints(folder, script, pattern):
    output = shell(folder, script)
    assert re.search(pattern, output, re.DOTALL), output


def assert_renewal_reaches_the_host(folder):
    """Make the host's kubeconfig hold an earlier key than the cluster has, and type no command."""
    kubeconfig = folder / "home/default/kubeconfig"
    record = folder / "home/default/compose/credential-copies.json"
    current = kubeconfig.read_text()
    copies = json.loads(record.read_text())
    earlier_key = base64.b64encode(b"an earlier key").decode()
    kubeconfig.write_text(current.replace(copies["credentials"][-1], earlier_key))
    os.chown(kubeconfig, 0, 1234)
    assert str(kubeconfig) in copies["files"]
    copies["credentials"][-1] = earlier_key
    copies["files"] = [f"{folder}/no-directory/config", str(kubeconfig)]
    statefile.write(record, json.dumps(copies).encode())
    eventually(lambda: earlier_key not in record.read_text(), "the renewal", 180)
    assert kubeconfig.read_text() == current
    assert kubeconfig.stat().st_gid == 1234
    assert not (folder / "no-directory").exists()


TUTORIALS = [
    pytest.param("first-application.md", marks=compose_stack.MARKS),
    pytest.param("what-happens-when-you-apply.md", marks=[*compose_stack.MARKS, pytest.mark.matrix]),
    pytest.param("breaking-a-cluster.md", marks=[*compose_stack.MARKS, pytest.mark.matrix]),
]


@pytest.mark.parametrize("name", TUTORIALS)
def test_tutorial_runs_on_a_mac_with_docker(mac, name, tmp_path):
    assert "creating cluster default with Docker Compose" in check_tutorial(name, mac, tmp_path)


#: Distribution's image cannot be pulled here, so this stands in for it, with Debian's build of the program.
REGISTRY_IMAGE = f"""
FROM {compose_stack.BASE}
COPY docker-registry /bin/registry
RUN echo '{{version: 0.1, http: {{addr: ":5000"}}, storage: {{filesystem: {{rootdirectory: /var/lib/registry}}}}}}' >/config.yml
CMD ["/bin/registry", "serve", "/config.yml"]
"""
REGISTRY_SCRIPT = """
cp "$(command -v docker-registry)" registry/; ./beside docker build --quiet --tag=registry:3 registry
./mk8s up --provider=compose --registry 2>&1 | grep -e '--registry --open-registry' >out
./mk8s up --provider=compose --registry --open-registry; ./mk8s status; ./mk8s clusters
name=$(./mk8s get -n kube-public configmap local-registry-hosting -o yaml | grep -om1 'localhost:[0-9]*')
printf 'FROM scratch\\nCOPY --from=registry:3 /bin/busybox /\\n' | ./beside docker build --quiet --tag=$name/app:1 -
./beside docker push --quiet $name/app:1; ./beside docker rmi $name/app:1
./mk8s down; ./mk8s clusters; ./mk8s up
./mk8s run app --image=$name/app:1 --restart=Never -- /busybox wget -qO- http://$name/v2/_catalog
retry sh -c './mk8s logs app | grep repositories'
./mk8s backup save pushed.tgz 2>&1 | grep 'the registry and its contents are not in the backup' >out
./mk8s down; ./mk8s up --no-registry; ./mk8s status; ./mk8s get -n kube-public configmaps
"""


@pytest.mark.binary("docker-registry")
@pytest.mark.parametrize("provider", [pytest.param("compose", marks=compose_stack.MARKS)])
def test_registry_has_one_name_on_a_mac_with_docker(mac, provider):
    (mac / "registry").mkdir()
    (mac / "registry/Dockerfile").write_text(REGISTRY_IMAGE)
    try:
        output = shell(mac, REGISTRY_SCRIPT)
    finally:
        shell(mac, "./mk8s down --name default --purge")
    assert re.search(r"\nregistry +\d+ +\S+ +ok ", output), output
    assert re.search(r"default +running +\d\S+ +[1-9]\S* MB.*default +stopped +\d\S+ +[1-9]\S* MB", output, re.DOTALL)
    after = output.partition('{"repositories":["app"]}')[2]
    assert "node-1" in after
    assert "registry" not in after
    assert "registry" not in shell(mac, "./beside docker volume ls --quiet")


USERS_TEST = """
import base64
from pathlib import Path

import pytest
from minik8s.kubeclient import ApiError

SAVE = 'printenv PEM >/tmp/pem; exec python -c "$0" /tmp/pem'

def test_api_server_calls_a_program_on_a_node(cluster, namespace):
    with pytest.raises(AssertionError, match="pass on_machine=True"):
        cluster.run_program([__file__], ready="never").__enter__()
    with cluster.run_program(["cat", __file__], ready="SAVE", on_machine=True):
        pass
    files = cluster.certificate()
    options = {"env": {"PEM": files.certificate.read_text() + files.key.read_text()}, "service_account": "default"}
    command = ["sh", "-c", SAVE, Path(__file__).with_name("webhook").read_text()]
    with cluster.run_program(command, ready="listens", **options) as server:
        client = {"url": server.output.split()[0], "caBundle": base64.b64encode(files.authority.read_bytes()).decode()}
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["podtemplates"]}
        hook = {"name": "a.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None"}
        kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
        cluster.apply({**kind, "metadata": {"name": "a"}, "webhooks": [{**hook, "clientConfig": client, "rules": [rule]}]})

        def is_refused():
            template = {"spec": {"containers": [{"name": "a", "image": "a"}]}}
            try:
                cluster.apply({"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"generateName": "a"}, "template": template})
            except ApiError as error:
                return error.message.endswith("not today")

        cluster.wait_until(is_refused, 120)
    cluster.wait_until(lambda: not cluster.list("secrets"), 120)

def test_pod_runs_in_docker(cluster):
    cluster.apply(Path(__file__).with_name("01-hello.yaml"))
    cluster.wait_for("deployment/hello", "Available", timeout=240)
    assert cluster.get("node/node-1")["status"]["nodeInfo"]["containerRuntimeVersion"].startswith("docker://")
    assert cluster.status().healthy
    [pod, *_] = cluster.list("pods")
    cluster.reboot("node-1")
    restarted = lambda found: found["status"]["containerStatuses"][0]["restartCount"]
    cluster.wait_for(f"pod/{pod['metadata']['name']}", restarted, timeout=240)
"""


@pytest.mark.parametrize("option", [pytest.param("--mk8s-provider=compose", marks=compose_stack.MARKS)])
def test_fixture_runs_real_pods_on_a_mac_with_docker(mac, option, tmp_path):
    (tmp_path / "test_user.py").write_text(USERS_TEST)
    (tmp_path / "webhook").write_text(WEBHOOK)
    assert "2 passed" in shell(tmp_path, f"cp {mac}/examples/01-hello.yaml .; {mac}/pytest {option}")
