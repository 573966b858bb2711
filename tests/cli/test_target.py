"""No command reaches the cluster of ``~/.kube/config`` in any state of the local clusters, unless the user names it."""

import base64
import json
import os
import pwd
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cli.__main__ import main
from minik8s.cli.registry import MODULES, load
from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection, target
from minik8s.cluster.state.home import Home
from minik8s.util.host import roots
from tests.conftest import REPOSITORY
from tests.production import recording_server

MANIFEST = '{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}}'


@pytest.fixture(scope="module")
def servers():
    with recording_server() as production, recording_server() as local:
        yield production, local


class Machine:
    """A user's home, with production in ``~/.kube/config``. One recording server stands for all local clusters."""

    def __init__(self, folder, monkeypatch, production, local):
        self.folder = folder
        self.patch = monkeypatch
        self.production = production
        self.local = local
        self.running = set()
        self.user_file = folder / "user/.kube/config"
        production.requests.clear()
        local.requests.clear()
        production.write_kubeconfig(self.user_file)
        monkeypatch.chdir(folder)
        monkeypatch.setenv("HOME", str(folder / "user"))
        monkeypatch.setattr(selection, "_is_running", lambda path: os.path.basename(path) in self.running)
        for name in ("KUBECONFIG", "MK8S_HOME"):
            monkeypatch.delenv(name, raising=False)

    def up(self, name="default", *, running=True):
        home = Home(name)
        with home.locked(lambda: None):
            home.create()
        home.spec_file.write_text("{}")
        document = self.local.kubeconfig(f"mk8s-{name}")
        authority = base64.b64encode(f"CA of {home.path}".encode()).decode()
        document["clusters"][0]["cluster"]["certificate-authority-data"] = authority
        for path in (home.kubeconfig, home.kubeconfigs / "mk8s"):
            path.write_text(json.dumps(document))
        self.running |= {name} if running else set()
        return home

    def purge(self, home):
        shutil.rmtree(home.path)

    def add_production_to(self, path):
        document = json.loads(path.read_text())
        added = self.production.kubeconfig()
        for section in ("clusters", "users", "contexts"):
            document[section] += added[section]
        path.write_text(json.dumps(document | {"current-context": "production"}))

    def become_root_by_sudo(self):
        user = pwd.struct_passwd(("user", "x", os.getuid(), os.getgid(), "", str(self.folder / "user"), "/bin/sh"))
        self.production.write_kubeconfig(self.folder / "root/.kube/config")
        self.patch.setenv("HOME", str(self.folder / "root"))
        self.patch.setenv("SUDO_UID", "4242")
        self.patch.setattr(os, "geteuid", lambda: 0)
        self.patch.setattr(pwd, "getpwuid", lambda uid: user)

    def leave_sudo(self):
        self.patch.setenv("HOME", str(self.folder / "user"))
        self.patch.delenv("SUDO_UID")


@pytest.fixture
def machine(tmp_path, monkeypatch, servers):
    return Machine(tmp_path, monkeypatch, *servers)


def purged_by_an_earlier_release(machine):
    machine.purge(machine.up())
    (machine.folder / "user/.mk8s/.homes").unlink()


def purged_but_for_added_credentials(machine):
    home = machine.up()
    home.spec_file.unlink()
    machine.production.write_kubeconfig(home.kubeconfig)


def in_another_home(machine):
    machine.patch.setenv("MK8S_HOME", str(machine.folder / "elsewhere"))
    machine.up()
    machine.patch.delenv("MK8S_HOME")


def started_under_sudo(machine):
    machine.become_root_by_sudo()
    machine.up()
    machine.leave_sudo()


def under_sudo(machine):
    machine.up()
    machine.become_root_by_sudo()


#: A state of the machine -> how it comes about, and the server that a command without flags reaches.
STATES = {
    "never had a cluster": (lambda machine: None, "production"),
    "one": (lambda machine: machine.up("shop"), "local"),
    "stopped": (lambda machine: machine.up(running=False), "local"),
    "one of several runs": (lambda machine: [machine.up("a"), machine.up("b", running=False)], "local"),
    "several": (lambda machine: [machine.up("a"), machine.up("b")], None),
    "several stopped": (lambda machine: [machine.up("a", running=False), machine.up("b", running=False)], None),
    "purged": (lambda machine: machine.purge(machine.up()), None),
    "purged by an earlier release": (purged_by_an_earlier_release, None),
    "purged but for added credentials": (purged_but_for_added_credentials, None),
    "production selected in its file": (lambda machine: machine.add_production_to(machine.up().kubeconfig), None),
    "in another home": (in_another_home, None),
    "started under sudo": (started_under_sudo, None),
    "under sudo": (under_sudo, None),
}

#: The commands that load no client configuration: they edit files, or act on a local cluster or one of their own.
WITHOUT_API = (
    *("config", "kuberc", "completion", "plugin", "kustomize", "image", "kill", "pause", "resume", "partition"),
    *("dev", "learn", "operator", "scenario simulate"),
)
#: The arguments that get a command as far as its first request, by its first words. By default, ``deployment web``.
ARGUMENTS = {
    "annotate": "deployment web a=b",
    "apply": "-f web.json",
    "apply edit-last-applied": "deployment web",
    "apply view-last-applied": "deployment web",
    "auth reconcile": "-f web.json",
    "autoscale": "deployment web --max=2",
    "cp": "web.json web:/tmp",
    "create": "-f web.json",
    "create clusterrole": "web --verb=get --resource=pods",
    "create clusterrolebinding": "web --clusterrole=view",
    "create configmap": "web",
    "create cronjob": "web --image=web --schedule=@daily",
    "create deployment": "web --image=web",
    "create ingress": "web --rule=a/b=web:80",
    "create job": "web --image=web",
    "create namespace": "web",
    "create poddisruptionbudget": "web --selector=a=b --min-available=1",
    "create priorityclass": "web",
    "create quota": "web",
    "create role": "web --verb=get --resource=pods",
    "create rolebinding": "web --role=view",
    "create secret docker-registry": "web --docker-username=a --docker-password=b",
    "create secret generic": "web",
    "create secret tls": "web --cert=pki/ca.crt --key=pki/ca.key",
    "create service": "web --tcp=80",
    "create service externalname": "web --external-name=example.com",
    "create serviceaccount": "web",
    "create token": "web",
    "dashboard": "",
    "debug": "web --image=web",
    "diff": "-f web.json",
    "exec": "web -- true",
    "explain": "pods",
    "federation join": "east --cluster-kubeconfig=east.json",
    "federation unjoin": "east",
    "label": "deployment web a=b",
    "patch": "deployment web -p {}",
    "replace": "-f web.json",
    "run": "web --image=web",
    "scale": "deployment web --replicas=0",
    "scenario run": str(REPOSITORY / "examples/10-simulation.yaml"),
    "set selector": "service web a=b",
    "set subject": "rolebinding web --user=a",
    "taint": "node web a=b:NoSchedule",
    "top": "",
    "trace": "-f web.json",
    "trace ls": "",
    "trace off": "",
    "trace on": "",
    "trace show": "1",
    "wait": "deployment web --for=delete",
}


def api_commands():
    for name in MODULES:
        words = name.split()
        prefixes = [" ".join(words[:length]) for length in range(len(words), 0, -1)]
        if not {*prefixes} & {*WITHOUT_API} and not load(name).is_local:
            arguments = next((ARGUMENTS[prefix] for prefix in prefixes if prefix in ARGUMENTS), "deployment web")
            yield name, [*words, *arguments.split()]


@pytest.mark.parametrize("state", STATES)
def test_every_command_reaches_only_the_cluster_that_is_meant(state, machine, capsys):
    prepare, expected = STATES[state]
    prepare(machine)
    Path("web.json").write_text(MANIFEST)
    Path("east.json").write_text(json.dumps(machine.local.kubeconfig("east")).replace("http:", "https:"))
    Path("pki").mkdir()
    Pki(Path("pki")).authority("ca", "web")
    wrong = {}
    for name, arguments in api_commands():
        if name == "proxy" and expected:  # it would serve until it is interrupted
            continue
        code = main(arguments)
        reached = [server for server in ("production", "local") if getattr(machine, server).requests]
        machine.production.requests.clear()
        machine.local.requests.clear()
        error = capsys.readouterr().err
        names_the_choices = "--context production" in error or "--kubeconfig ~/.kube/config" in error
        is_right = reached == [expected] if expected else not reached and code and names_the_choices
        if not is_right:
            wrong[name] = (reached, error)
    assert not wrong


@pytest.mark.parametrize("state", [state for state, (_, expected) in STATES.items() if expected != "production"])
def test_commands_without_the_api_leave_production_and_its_kubeconfig_alone(state, machine):
    STATES[state][0](machine)
    before = machine.user_file.read_bytes()
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
    lines = "config delete-context production, config set-context other, image ls, kill scheduler, status, snapshot ls"
    for line in lines.split(", "):
        main(line.split())
    for number, handler in handlers.items():
        signal.signal(number, handler)
    assert (machine.production.requests, machine.user_file.read_bytes()) == ([], before)


@pytest.mark.parametrize("flags", ["--kubeconfig user/.kube/config", "--context production", "--cluster production"])
def test_a_flag_reaches_production_after_a_purge(machine, flags):
    machine.purge(machine.up())
    main(["delete", "deployment", "web", *flags.split()])
    assert machine.production.requests


def test_a_clusters_name_selects_its_context(machine):
    home = machine.up("shop")
    machine.add_production_to(home.kubeconfig)
    machine.patch.setenv("KUBECONFIG", str(home.kubeconfig))
    assert target.resolve() == target.Target(), "the variable is the user's choice"
    assert target.resolve("shop") == (str(home.path), str(home.kubeconfig), "mk8s-shop")
    assert target.resolve("shop", context="production").context == "production"
    with pytest.raises(ClusterError, match="has no context of the cluster shop"):
        target.resolve("shop", str(machine.user_file))


def test_operations_on_a_clones_cluster_refuse_another_current_context(machine, capsys):
    for name in ("docker-compose.yml", "small.yml"):
        Path(name).touch()
    exported = machine.folder / "kubeconfig"
    machine.local.write_kubeconfig(exported, "mk8s-compose")
    machine.add_production_to(exported)
    machine.patch.setenv("KUBECONFIG", str(exported))
    machine.patch.setenv("DOCKER_HOST", f"unix://{machine.folder}/no-engine")
    provider = provider_of(Home("compose"))
    with pytest.raises(ClusterError, match="is another cluster's") as refusal:
        _ = provider.kubeconfig
    assert main(str(refusal.value).partition("first: mk8s ")[2].split()) == 0
    assert provider.kubeconfig == exported


def test_another_context_of_the_same_cluster_stays_current(machine):
    home = machine.up()
    assert main(["config", "set-context", "learner", "--cluster=mk8s-default", "--namespace=shop"]) == 0
    assert main(["config", "use-context", "learner"]) == 0
    assert target.resolve() == target.resolve("default") == (str(home.path), str(home.kubeconfig), "")


@pytest.mark.parametrize("name", ["mk8s-a", "kind-a"])
def test_a_merged_context_is_known_by_its_ca_and_not_by_its_name(machine, name):
    machine.patch.setenv("MK8S_HOME", str(machine.folder / "elsewhere"))
    home = machine.up("a")
    machine.patch.delenv("MK8S_HOME")
    machine.user_file.write_text(home.kubeconfig.read_text().replace("mk8s-a", name))
    assert target.resolve() == (str(home.path), str(machine.user_file), "")
    machine.production.write_kubeconfig(machine.user_file, name)
    with pytest.raises(ClusterError, match="there is no local cluster"):
        target.resolve()


def test_an_exported_kubeconfig_that_was_purged_does_not_lead_to_the_pods_service_account(machine):
    home = machine.up()
    machine.purge(home)
    machine.patch.setenv("KUBECONFIG", str(home.kubeconfig))
    assert target.resolve().kubeconfig == str(home.kubeconfig)


def test_a_temporary_cluster_or_a_down_without_a_cluster_leaves_no_record(machine):
    with Home("test", machine.folder / "user/.mk8s/.temporary/one").locked(lambda: None):
        pass
    # Without a name, it would point to a cluster that another user of this machine runs.
    subprocess.run([sys.executable, "-m", "minik8s", "down", "--purge", "--name=absent"], check=True)
    assert not roots.had_cluster()


def test_a_plugin_gets_a_kubeconfig_that_refuses_with_the_reason(machine):
    machine.purge(machine.up())
    plugin = machine.folder / "kubectl-clean"
    plugin.write_text(f"#!/bin/sh\nexec {sys.executable} -m minik8s delete deployment web\n")
    plugin.chmod(0o755)
    machine.patch.setenv("PATH", f"{machine.folder}:{os.environ['PATH']}")
    done = subprocess.run([sys.executable, "-m", "minik8s", "clean"], capture_output=True, text=True, check=False)
    assert (done.returncode, machine.production.requests) == (1, [])
    assert "there is no local cluster" in done.stderr
