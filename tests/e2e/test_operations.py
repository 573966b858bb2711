"""Every operation on the runner may fail or be killed at every phase.

Afterwards a cluster with a volume and a fail-closed webhook serves as before, or does so once the command is repeated.
``--all`` runs a seeded sample, and ``--matrix`` or ``.ci/repeat`` every case. ``MK8S_OPERATION_FAULTS`` is another seed,
or ``all``.
"""

import contextlib
import itertools
import json
import os
import random
import subprocess
import sys
from base64 import b64encode

import pytest

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.operations.store import datadirs, rejoin, repair
from minik8s.cluster.planning.parts import Request
from tests.cluster.machines.lan import Lan
from tests.e2e.fault_scenarios import SCENARIOS
from tests.e2e.faultyphase import INJECTED
from tests.e2e.machines import OnLan
from tests.e2e.running import ROOT, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long, pytest.mark.timeout(900)]

LAUNCH = "directory,supervisor,addresses,network,relocate,certificates,nodes,processes"
#: Command -> its phases.
OPERATIONS = {
    "rotate-ca": "stop,revoke,keys,derive,start,tokens,machines,verify-workloads,verify-traffic",
    "snapshot restore saved": "write,verify-workloads",
    "backup restore {folder}/saved.tgz --replace": "unpack,derive,record-workloads,stop,set-aside,move-in,clean-up",
    "up --config {folder}/cluster.yaml": f"settings,end-faults,{LAUNCH},wait,verify-workloads",
    "up": f"{LAUNCH},wait",  # of the stopped cluster
    "upgrade": "supervisor,components,verify-workloads",
    **{name: phases for name, (_, phases) in SCENARIOS.items()},
}
#: In an existing cluster these find their work done, so only a new one gets faults there.
ONLY_WHEN_NEW = {"directory", "network", "relocate", "certificates", "nodes"}
CASES = [
    pytest.param(command, phase, fault, id=f"{command.split()[0]}-{phase}-{fault}")
    for command, phases in OPERATIONS.items()
    for phase in phases.split(",")
    if not (command.startswith("up") and phase in ONLY_WHEN_NEW)
    for fault in ("fail", "kill")
]
#: Ctrl-C takes the path of a failure, except that it leaves nothing of a new cluster. It is in every sample.
CTRL_C = pytest.param("create", "processes", "interrupt", id="create-processes-interrupt")
SEED = os.environ.get("MK8S_OPERATION_FAULTS", "41")
#: Only a rotation can lock the webhook out, so the sample always has one.
ROTATIONS = [case for case in CASES if case.id.startswith("rotate-ca")]
SAMPLE = [random.Random(SEED).choice(cases) for cases in (ROTATIONS, CASES[len(ROTATIONS) :])]
MARKED_CASES = [
    case if SEED == "all" or case in SAMPLE else pytest.param(*case.values, id=case.id, marks=pytest.mark.matrix)
    for case in CASES
]
WEBHOOK = """
import http.server, json, signal, ssl, sys
class Allow(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": True}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/tls/hook.crt", "/tls/hook.key")
server = http.server.ThreadingHTTPServer(("", 8443), Allow)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""
_limits = itertools.count(500)


def workload(tls):
    """Return a pod that keeps a file in a volume, and is the webhook that guards its own ConfigMaps."""
    container = {
        "name": "hook",
        "image": "mk8s.local/host",
        "command": ["python3", "-c", WEBHOOK],
        "readinessProbe": {"tcpSocket": {"port": 8443}, "periodSeconds": 1},
        "volumeMounts": [{"name": name, "mountPath": f"/{name}"} for name in ("tls", "data")],
    }
    volumes = [
        {"name": "tls", "secret": {"secretName": "hook"}},
        {"name": "data", "persistentVolumeClaim": {"claimName": "hook"}},
    ]
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    bodies = {
        "Secret": {"stringData": {name: (tls / name).read_text() for name in ("hook.crt", "hook.key")}},
        "PersistentVolumeClaim": {"spec": claim},
        "Service": {"spec": {"selector": {"app": "hook"}, "ports": [{"port": 443, "targetPort": 8443}]}},
        "Pod": {"spec": {"containers": [container], "volumes": volumes}},
    }
    metadata = {"name": "hook", "labels": {"app": "hook"}}
    return [{"apiVersion": "v1", "kind": kind, "metadata": metadata, **body} for kind, body in bodies.items()]


def registration(tls):
    client = {"service": {"namespace": "default", "name": "hook"}}
    client["caBundle"] = b64encode((tls / "ca.crt").read_bytes()).decode()
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"], "resources": ["configmaps"]}
    webhook = {"name": "hook.example.com", "clientConfig": client, "rules": [rule], "sideEffects": "None"}
    webhook["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": "default"}}
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "hook"},
        "webhooks": [webhook | {"admissionReviewVersions": ["v1"]}],
    }


@pytest.fixture(scope="module")
def lan():
    with Lan("operations", "second") as lan:
        yield lan


@pytest.fixture(scope="module")
def guarded(tmp_path_factory, lan):
    folder = tmp_path_factory.mktemp("operations")
    pki = Pki(folder)
    pki.authority("ca", "hook")
    pki.ensure(Request("hook", "hook", sans=("hook.default.svc",), server=True))
    cluster = OnLan(lan, "operations", folder / "home")
    try:
        cluster.up()
        eventually(lambda: cluster.apply(*workload(folder)), "the account default exists")
        cluster.kubectl("wait", "--for=condition=Ready", "pod/hook", "--timeout=5m", timeout=300)
        cluster.kubectl("exec", "hook", "--", "sh", "-c", "echo kept >/data/file")
        cluster.apply(registration(folder))
        cluster.mk8s("snapshot", "save", "saved", "--name", cluster.name)
        cluster.mk8s("backup", "save", str(folder / "saved.tgz"), "--name", cluster.name)
        yield cluster
    finally:
        cluster.down("--purge")


@pytest.fixture
def scenario(guarded, lan, command):
    """Yield the machine on which a command runs, and its arguments."""
    plain = contextlib.nullcontext((guarded, [word.format(folder=guarded.parent.parent) for word in command.split()]))
    with SCENARIOS[command][0](guarded, lan) if command in SCENARIOS else plain as (machine, arguments):
        yield machine, [*arguments, "--name", machine.name]


def assert_serves(cluster):
    eventually(lambda: cluster.kubectl("create", "configmap", "new", "--dry-run=server"), "the webhook answers", 180)
    read = eventually(lambda: cluster.kubectl("exec", "hook", "--", "cat", "/data/file"), "the pod runs", 180)
    assert read == "kept\n"
    eventually(cluster.healthy, "the cluster is healthy", 120)


def test_a_rotation_that_an_earlier_release_left_halfway_is_finished(guarded):
    """That release kept no journal, and deleted the CAs' ConfigMaps before it replaced the keys one by one."""
    guarded.down()
    contents = repair.newest_of_quorum(guarded.home)
    deleted = [key for key in contents.values if key.endswith(("/kube-root-ca.crt", "-apiserver-authentication"))]
    datadirs.rebuild(guarded.home, guarded.spec, contents.source, dict.fromkeys(deleted), rewinds=True)
    rejoin.replace_keys(guarded.home, ("ca",))

    guarded.mk8s("rotate-ca", "--name", guarded.name, timeout=600)

    assert_serves(guarded)
    assert guarded.get("configmap", "kube-root-ca.crt")["data"]["ca.crt"] == (guarded.home.pki / "ca.crt").read_text()


@pytest.mark.parametrize(("command", "phase", "fault"), [*MARKED_CASES, CTRL_C])
def test_the_cluster_serves_after_a_fault_or_after_the_command_is_repeated(
    guarded, lan, scenario, command, phase, fault
):
    folder = guarded.parent.parent
    flags = guarded.spec.config.flags
    (folder / "cluster.yaml").write_text(json.dumps({"flags": {"apiserver": {"max-requests-inflight": next(_limits)}}}))
    machine, arguments = scenario
    faulty = [
        *machine.prefix,
        sys.executable,
        "-m",
        "tests.e2e.faultyphase",
        fault,
        phase,
        OPERATIONS[command],
        *arguments,
    ]

    if command == "up":
        guarded.down()
    done = subprocess.run(faulty, cwd=ROOT, env=machine.environment, capture_output=True, text=True, check=False)

    assert INJECTED in done.stdout, done.stdout + done.stderr
    assert done.returncode
    assert "Traceback" not in done.stderr
    must_repeat = not machine.home.exists() or any("repeat it" in text for text in machine.status()["problems"])
    if fault == "interrupt":
        assert done.returncode == 130
        assert "interrupted" in done.stdout + done.stderr
        assert not machine.home.path.exists()
        assert subprocess.check_output(["ip", "netns", "pids", lan.namespace(machine.name)]) == b""
    elif fault == "fail" and not machine.home.path.exists():  # as before a join, or before the first process
        assert machine is not guarded
        assert command == "create" or "the changes were undone" in done.stderr
    elif fault == "fail":
        assert must_repeat == ("repeat the command" in done.stderr)
    if must_repeat:
        machine.mk8s(*arguments, timeout=600)
    elif command == "up":  # it is stopped as before or, if its store answered, runs with the advice to do this
        guarded.up()
    elif command.startswith("up"):
        assert guarded.spec.config.flags == flags
    is_restored = (
        command.startswith("backup") and fault == "kill" and phase not in ("unpack", "derive", "record-workloads")
    )
    if is_restored:  # and so stopped
        assert "the restored workloads are ready" in guarded.up().stdout
    assert_serves(guarded)
