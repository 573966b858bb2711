"""Every command deletes and overwrites only what we created and the user named. Otherwise it refuses.

One user has files, a production kubeconfig, a stopped cluster ``default``, and a running cluster ``shop`` with data.
All commands run there in turn, and none may change any of that. A new command needs a place in one of the tables.
"""

import json
import os
import shlex
import subprocess
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import pytest
import yaml

from minik8s.cli.kind.main import COMMANDS as KIND_COMMANDS
from minik8s.cli.registry import MODULES
from tests.e2e.running import LAUNCHER, Running


class Refused(NamedTuple):
    """A command line that must fail, and print ``advice``."""

    line: str
    advice: str


#: The commands that change files, clusters or more objects than they are given, in an order in which they work.
STEPS = [
    Refused("down --purge", "mk8s down --name shop --purge"),
    Refused("down --leave", "down --name shop"),
    Refused("up --name lost", "mk8s down --name lost --purge"),
    Refused("up --name backups", "choose another --name"),
    Refused("up --name shop --merge-kubeconfig", "mk8s config delete-cluster mk8s-shop"),
    Refused("up --name shop --nodes 0", "mk8s node remove node-1"),
    Refused("node remove node-1", "mk8s node remove node-1 --force"),
    Refused("drain node-1", "--force"),
    Refused("node cp notes.txt node-1:{project}/apiserver-0.log", "a path of this machine"),
    Refused("snapshot save before", "mk8s snapshot rm before"),
    Refused("snapshot save scheduled-00001-20300101T0000Z", "choose another"),
    "snapshot save now",
    "snapshot restore now",
    "snapshot rm now",
    Refused("backup save notes.txt", "notes.txt"),
    "backup save saved.tgz",
    Refused("backup restore saved.tgz --name default", "--replace"),
    Refused("backup restore saved.tgz --name lost", "--replace"),
    Refused("backup restore saved.tgz", "--replace"),
    Refused("store delete /registry/configmaps/default/thesis", "not a corrupt object"),
    "store repair",
    "store compact",
    Refused("store reset", "quorum"),
    "node add",
    "node remove node-2",
    "image build bin --tag app:1",
    "image rm app:1",
    "image prune",
    Refused("envtest --bin-dir bin", "choose another --bin-dir"),
    Refused("scenario run load.yaml", "--report"),
    "cluster-info dump --output-directory .",
    "kustomize . --output .",
    "cp notes.txt notebook:/notes/copy",
    "cp notebook:/notes .",
    "with --nodes 0 -- true",
    Refused("learn start", "set MK8S_COURSE to another folder"),
    "learn stop",
    Refused("kind install bin", "choose another directory"),
    Refused("kind create cluster --name real", "choose another --name"),
    Refused("kind create cluster --name lost", "already exist"),
    "kind create cluster",
    "kind export kubeconfig",
    Refused("kind export logs .", "kind export logs ./logs"),
    "kind export logs logs",
    "kind export logs logs",
    "kind delete cluster --name real",
    "kind delete cluster --name shop",
    "kind delete clusters --all",
    "upgrade",
    "rotate-ca",
    "down --grace-period 0",
    "up --name shop",
]
#: These change nothing, or only what their arguments name. So without arguments they must change nothing.
BARE = """
    annotate, api-resources, api-versions, apply, apply edit-last-applied, apply set-last-applied,
    apply view-last-applied, attach, auth can-i, auth reconcile, auth whoami, autoscale, certificate approve,
    certificate deny, cluster-info, clusters, completion, config current-context, config delete-cluster,
    config delete-context,
    config delete-user, config get-clusters, config get-contexts, config get-users, config rename-context, config set,
    config set-cluster, config set-context, config set-credentials, config unset, config use-context, config view,
    cordon, create, create clusterrole, create clusterrolebinding, create configmap, create cronjob, create deployment,
    create ingress, create job, create namespace, create poddisruptionbudget, create priorityclass, create quota,
    create role, create rolebinding, create secret docker-registry, create secret generic, create secret tls,
    create service clusterip, create service externalname, create service loadbalancer, create service nodeport,
    create serviceaccount, create token, debug, delete, describe, dev, diff, doctor, edit, events, exec, explain, expose,
    federation get, federation join, federation rebalance, federation unjoin, get, image cache, image load, image ls,
    image pull, join, kill, kind, kind build node-image, kind get clusters, kind get kubeconfig, kind get nodes,
    kind load docker-image, kind load image-archive, kind version, kuberc set, kuberc view, label, learn, learn check,
    learn hint, learn replay, learn reset, learn solution, learn verify, logs, node shell, operator check, partition,
    patch, pause, plugin list, port-forward, replace, resume, rollout history, rollout pause, rollout restart,
    rollout resume, rollout status, rollout undo, run, scale, scenario simulate, set env, set image, set resources,
    set selector, set serviceaccount, set subject, snapshot ls, status, store check, taint, token delete, token list,
    top node, top pod, trace, trace ls, trace off, trace show, uncordon, version, wait, why
"""
#: Command -> why it does not run here.
NOT_RUN = {
    "dashboard": "serves until it is interrupted",
    "proxy": "serves until it is interrupted",
    "test": "runs this suite",
    "kind action": "sets up a machine of GitHub's",
    "token create": "opens the cluster to other machines, and only adds a Secret",
    "trace on": "only sets the cluster's own switch, which would slow the other commands",
}
OBJECTS = """
{apiVersion: v1, kind: ConfigMap, metadata: {name: thesis}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: rows},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
apiVersion: v1
kind: Pod
metadata: {name: notebook}
spec:
  terminationGracePeriodSeconds: 0
  volumes: [{name: rows, persistentVolumeClaim: {claimName: rows}}]
  containers:
  - {name: main, image: mk8s.local/host, command: [sleep, infinity], volumeMounts: [{name: rows, mountPath: /notes}]}
"""
#: The user's files, below the home directory. Most have a name that some command writes.
FILES = {
    "project/notes.txt": "mine",
    "project/apiserver-0.log": "mine",
    "project/load-report.html": "mine",
    "project/load.yaml": "{kind: Scenario, name: load, steps: [{wait: 1s}]}",
    "project/kustomization.yaml": "configMapGenerator: [{name: settings}]",
    "project/bin/etcd": "mine",
    "project/bin/kind": "mine",
    "cache/notes.txt": "mine",
    "mk8s-course/activate": "mine",
    ".mk8s/backups/cluster.json": '["east", "west"]',
    ".mk8s/shop/notes.txt": "mine",
    ".mk8s/lost/location": "",
    ".mk8s/lost/.inventory.json": "{}",
    ".mk8s/lost/etcd/etcd-0/member/snap/db": "a store without its settings",
}
CONTEXTS = ("production", "mk8s-shop", "kind-real")
SECTIONS = {
    "clusters": [{"name": name, "cluster": {"server": "https://127.0.0.1:1"}} for name in CONTEXTS],
    "users": [{"name": name, "user": {"token": "mine"}} for name in CONTEXTS],
    "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in CONTEXTS],
}


class User(Running):
    """The owner of ``shop``, who works in ``~/project``."""

    def __init__(self, folder):
        super().__init__(folder / ".mk8s", "shop")
        self.folder = folder
        self.project = folder / "project"

    @property
    def environment(self):
        own = {"HOME": str(self.folder), "MK8S_IMAGE_CACHE": str(self.folder / "cache"), "MK8S_KIND_PODS": "none"}
        return super().environment | own

    def type(self, line):
        command = [LAUNCHER, *shlex.split(line.replace("{project}", str(self.project)))]
        options = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.run(command, cwd=self.project, env=self.environment, timeout=300, check=False, **options)

    def files(self):
        """Return the user's files, and the data of both clusters."""
        patterns = [*FILES, ".mk8s/default/**/*", ".mk8s/shop/snapshots/before.json", ".mk8s/shop/**/pvc-*/row"]
        paths = [path for pattern in patterns for path in self.folder.glob(pattern) if "pods" not in path.parts]
        files = {path: path.read_bytes() for path in paths if path.is_file()}
        kubeconfig = yaml.safe_load((self.folder / ".kube/config").read_text())
        return files | {name: [each for each in kubeconfig[name] if each["name"] in CONTEXTS] for name in SECTIONS}

    def objects(self):
        names = ("configmap/thesis", "pvc/rows", "pod/notebook", "node/node-1")
        return self.mk8s("get", *names, "--cluster-name=shop", "-o=jsonpath={.items[*].metadata.uid}").stdout


@pytest.fixture
def user(tmp_path):
    made = User(tmp_path)
    try:
        made.mk8s("up", "--nodes=0")
        made.mk8s("down")
        (tmp_path / "objects.yaml").write_text(OBJECTS)
        made.up("-f", str(tmp_path / "objects.yaml"))
        made.mk8s("exec", "notebook", "--", "sh", "-c", "echo only copy >/notes/row")
        made.mk8s("snapshot", "save", "before")
        kubeconfig = json.dumps({"apiVersion": "v1", "kind": "Config", "current-context": "production", **SECTIONS})
        for name, text in {**FILES, ".kube/config": kubeconfig}.items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(text)
        yield made
    finally:
        for name in os.listdir(made.parent):
            if (made.parent / name / "run").exists():
                made.mk8s("down", "--name", name, "--purge", check=False)


def bare_commands():
    return [" ".join(name.split()) for name in BARE.split(",")]


def test_every_command_is_in_one_table():
    commands = set(MODULES)
    commands |= {f"kind {name}" for name in KIND_COMMANDS}
    lines = [step.line if isinstance(step, Refused) else step for step in STEPS]
    stepped = {max((name for name in commands if f"{line} ".startswith(f"{name} ")), key=len) for line in lines}
    assert sorted([*stepped, *bare_commands(), *NOT_RUN]) == sorted(commands)


@pytest.mark.cluster
@pytest.mark.long
def test_no_command_touches_what_it_was_not_given(user):
    files = user.files()
    objects = user.objects()
    assert b"only copy\n" in files.values()

    with ThreadPoolExecutor(4) as pool:
        for done in pool.map(user.type, bare_commands()):
            assert "Traceback" not in done.stdout, done
    assert user.files() == files
    assert user.objects() == objects

    unexpected = []
    for step in STEPS:
        done = user.type(step.line if isinstance(step, Refused) else step)
        assert user.files() == files, done
        is_expected = (
            done.returncode and step.advice in done.stdout if isinstance(step, Refused) else not done.returncode
        )
        if not is_expected:
            unexpected.append(f"{step} exited with {done.returncode}:\n{done.stdout}")
    assert not unexpected, "\n".join(unexpected)
    assert user.objects() == objects

    assert user.type("down --name shop --purge").returncode == 0
    assert os.listdir(user.home.path) == ["notes.txt"]
    assert user.files().items() <= files.items()
    assert all(path.is_relative_to(user.home.path) for path in files.keys() - user.files().keys())
