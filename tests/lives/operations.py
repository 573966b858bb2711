"""What a user does to a cluster. Each operation runs its commands, changes the model, and checks that it is done.

An operation first makes what it lacks, such as a backup to restore. So any sequence of them is a valid life.
"""

import base64
import contextlib
import copy
import hashlib
import json
import platform
import random
import shlex
import signal
from collections.abc import Callable
from dataclasses import dataclass

from tests.cluster.operations.stopped import flip_a_bit
from tests.kubelet.images.registry_server import tar_of
from tests.lives import advice, application, checks, faults, features, machines, surroundings
from tests.lives.client import CORE, NotYet, Refused
from tests.lives.guarantees import DONE, PURGED, UNTOUCHED, Late, require, soon
from tests.lives.model import OUTSIDE, Cluster, State

#: With these features, the store outlives this machine, and so does not go back with it.
_SHARED_STORE = "external control-plane"
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}


@dataclass(frozen=True)
class Operation:
    run: Callable
    #: The commands of ``mk8s`` that it stands for.
    commands: tuple
    weight: float = 1
    #: How many of its commands can get the step's fault.
    commands_with_faults: int = 1
    needs_it_running: bool = True
    #: A client writes meanwhile, and must lose nothing that was acknowledged.
    is_beside_a_client: bool = True
    restores: bool = False
    #: It is drawn only with all features of ``needs``, and with none of ``excludes``.
    needs: str = ""
    excludes: str = ""
    #: With this feature it is refused, which says nothing about the life's other features.
    refused_with: str = ""

    def fits(self, features):
        return features >= set(self.needs.split()) and features.isdisjoint(self.excludes.split())


OPERATIONS = {}


def operation(*commands, **options):
    def register(function):
        OPERATIONS[function.__name__.replace("_", "-")] = Operation(function, commands, **options)
        return function

    return register


def restoring(*commands, **options):
    return operation(*commands, is_beside_a_client=False, restores=True, **options)


def _choose(life, choices):
    return random.Random(life.step.number).choice(sorted(choices))


# -- starting and stopping --


def _has_started(life):
    cluster = life.cluster
    cluster.is_running = True
    local = set(cluster.state.nodes) - {"second"}
    if not life.step.fault and not (ready := checks.ready_nodes(cluster)) >= local:
        raise Late(DONE, f"up has returned, but of {sorted(local)} only {sorted(ready)} are Ready")


def _has_stopped(life):
    life.cluster.is_running = False
    running = life.cluster.processes()
    require(not running, DONE, f"the cluster is stopped, but {list(running)} still run")


def start(life):
    if not life.cluster.is_running:
        life.mk8s("up")
        _has_started(life)
        life.check()


def stop(life):
    if life.cluster.is_running:
        life.mk8s("down")
        _has_stopped(life)


def _config_flag(life, settings):
    return f"--config {life.write('cluster.yaml', settings)}" if settings else ""


def _build(life, tag, run):
    life.write("app/main.py", f"# {tag}")
    return run(f"image build app -t {tag} --from {application.HOST_IMAGE} --to /app")


@operation("up", "kind", needs_it_running=False, is_beside_a_client=False, weight=0)
def create(life):
    """Create the cluster with its applications. This is the first step of every life."""
    settings = features.merged(features.cluster_file(life.features, life.first.home), life.common_settings)
    state = State(features.node_names(life.features), settings, has_registry=life.has("registry"))
    cluster = Cluster("default" if life.has("default-name") else "shop", life.first, state)
    life.switch_to(cluster)
    with life.using(surroundings.PREVIOUS if life.has("previous") else life.checkout):
        _create(life, cluster)
    if life.has("previous"):  # its trial of wireguard-go may leave a socket
        for machine in (life.first, life.second):
            machines.sh("rm -f /run/wireguard/wg-[0-9]*.sock", machine.enter)
    life.created = cluster


def _create(life, cluster):
    state = cluster.state
    settings = state.settings
    run = life.mk8s if life.has("joined") and life.step.number % 4 >= 2 else life.do  # the join then gets the fault
    if life.has("kind"):
        life.do(f"kind create cluster {_config_flag(life, settings)}", is_done=lambda: _is_usable(life, state.nodes))
    else:
        run(f"up {_config_flag(life, settings)} {shlex.join(features.flags(life.features))}")
    _has_started(life)
    if life.has("linked"):
        volumes = shlex.quote(str(cluster.home.node("node-1") / "local-volumes"))
        target = machines.FOLDER / "elsewhere" / life.new_mark()
        life.shell(f"mkdir {target}; rmdir {volumes} 2>/dev/null || true; ln -sT {target} {volumes}")
    image = application.HOST_IMAGE
    if life.has("built"):
        _build(life, image := "app:1", life.mk8s)
    volumes = ["data", *["shared"] * life.has("shared"), *["host"] * life.has("host-path")]
    application.deploy(cluster, "app", state.nodes[0], volumes, ["data"], image)
    if life.has("shared"):
        application.deploy(cluster, "peer", state.nodes[1], ["shared"], ["shared"], image)
    if life.has("ports", "published"):
        application.expose(cluster)
    if life.has("webhook"):
        application.deploy_webhook(cluster, state.nodes[0])
    if life.has("joined"):
        _join(life, life.do)
        application.deploy(cluster, "remote", "second", ["remote"], [], image)


def _is_usable(life, nodes):
    with contextlib.suppress(NotYet):
        return checks.ready_nodes(life.cluster) >= set(nodes)
    return False


def purge_command(life):
    name = life.cluster.name
    is_kinds = life.has("kind") and name == "shop" and len(life.marks) % 2
    return f"kind delete cluster --name {name}" if is_kinds else f"down --purge --name {name}"


@operation("down", weight=2)
def down(life):
    life.do(f"down {_choose(life, ['', '', '--grace-period 0'])}")
    if life.cluster.processes() and life.step.fault:  # the advice was to start it
        life.mk8s("down")
    _has_stopped(life)


@operation("up", needs_it_running=False, is_beside_a_client=False, weight=2)
def resume(life):
    stop(life)
    life.refused("status", "the cluster is stopped")
    life.do("up")
    _has_started(life)


@operation("up")
def up_again(life):
    before = _containers(life)
    life.do("up")
    _has_started(life)
    _require_same_containers(life, before)


@operation("up")
def crash(life):
    """Kill all of the cluster's own processes, and start it again."""
    faults.kill_supervision(life.cluster)
    for record in life.cluster.processes().values():
        record.kill(signal.SIGKILL)
    life.result.commands.append("# SIGKILL to each process that has a pid file")
    soon(lambda: not life.cluster.processes(), DONE, "the processes have died")
    life.refused("status", "no component runs")
    output = life.do("up")
    require(life.step.fault or "ended unexpectedly" in output, DONE, f"up does not tell of the crash:\n{output}")
    _has_started(life)


def _containers(life):
    pods = [pod for name in life.cluster.state.applications for pod in application.pods(life.cluster, name)]
    return {each.get("containerID") for pod in pods for each in pod["status"].get("containerStatuses", ())}


def _require_same_containers(life, before):
    if not life.step.fault:
        life.check()
        require(_containers(life) == before, DONE, "pods were restarted, though they should keep running")


@operation("upgrade", weight=1.5)
def upgrade(life):
    before = _containers(life)
    processes = life.cluster.processes()
    life.do("upgrade")
    now = life.cluster.processes()
    old = [name for name in now if name.startswith(("kubelet", "apiserver-0")) and now[name] == processes.get(name)]
    require(not old, DONE, f"the upgrade has not replaced {old}")
    _require_same_containers(life, before)


# -- settings --


def _current_file(life):
    """Return the cluster file with the nodes that the cluster has by now."""
    state = life.cluster.state
    settings = copy.deepcopy(state.settings)
    if "nodes" in settings:
        known = dict(zip(features.node_names(life.features), settings["nodes"], strict=True))
        added = {"role": "worker"} if life.has("kind") else {}
        settings["nodes"] = [known.get(name, added) | {"name": name} for name in state.nodes if name != "second"]
    return settings


def _accepts_node_port(cluster, port):
    spec = {"type": "NodePort", "ports": [{"port": 80, "nodePort": port}]}
    try:
        cluster.api.request("POST", f"{CORE}/services?dryRun=All", {"metadata": {"name": "trial"}, "spec": spec})
    except Refused as error:
        if error.code != 422:
            raise
        return False
    return True


def _check_settings(life):
    port = life.cluster.state.last_node_port
    found = soon(lambda: [_accepts_node_port(life.cluster, each) for each in (port, port + 1)], DONE, "a dry run")
    require(found == [True, False], DONE, f"the NodePorts should end at {port}; it and the next are accepted: {found}")


def _change_the_file(life, change):
    state = life.cluster.state
    state.settings = features.merged(state.settings, change)
    life.do(f"up {_config_flag(life, _current_file(life))}")
    _check_settings(life)


@operation("up", weight=2)
def configure(life):
    """Change a flag of the API server in the cluster file."""
    state = life.cluster.state
    state.last_node_port += 1
    _change_the_file(life, {"flags": {"apiserver": {"service-node-port-range": f"30000-{state.last_node_port}"}}})


@operation("up")
def switch_proxy(life):
    mode = life.cluster.state.settings.get("networking", {}).get("kubeProxyMode")
    _change_the_file(life, {"networking": {"kubeProxyMode": "iptables" if mode == "nftables" else "nftables"}})


@operation("up", needs="encryption", weight=2)
def rotate_key(life):
    """Put a new key first. The old ones stay, for the snapshots."""
    keys = json.loads((life.first.home / "encryption.yaml").read_text())
    key = {
        "name": life.new_mark(),
        "secret": base64.b64encode(hashlib.sha256(life.marks[-1].encode()).digest()).decode(),
    }
    keys["resources"][0]["providers"][0]["aescbc"]["keys"].insert(0, key)
    life.write("encryption.yaml", keys)
    _change_the_file(life, {})


@operation(
    "up",
    needs="root",
    excludes="listen kubeadm kind external",
    needs_it_running=False,
    is_beside_a_client=False,
    weight=0.7,
)
def move_subnet(life):
    stop(life)
    life.new_mark()
    life.do(f"up --subnet 10.{130 + len(life.marks)}.0.0/16")
    _has_started(life)


@operation("up", commands_with_faults=0, weight=0.5)
def misconfigure(life):
    settings = features.merged(_current_file(life), {"flags": {"apiserver": {"service-node-port-range": "many"}}})
    life.refused(f"up {_config_flag(life, settings)}", "the API server cannot start with that flag")
    _check_settings(life)


@operation("up", excludes="kubeadm kind joined published")
def switch_registry(life):
    state = life.cluster.state
    life.do("up --no-registry" if state.has_registry else "up --registry")
    state.has_registry = not state.has_registry


@operation("rotate-ca", weight=1.5)
def rotate_ca(life):
    old = life.cluster.api
    life.do("rotate-ca")
    new = life.cluster.api
    require(new.authority != old.authority, DONE, "the kubeconfig has the old CA")
    old.tls.load_verify_locations(cadata=new.authority)
    with contextlib.suppress(NotYet):
        require(not old.get("/api/v1/nodes"), DONE, "the old certificate still works")
    _join_again(life)


# -- objects and pods --


@operation("apply")
def apply(life):
    key = f"{_choose(life, ['secrets'] if life.has('webhook') else ['configmaps', 'secrets'])}/{life.new_mark()}"
    life.do(f"apply -f {life.write('object.yaml', application.text_object(key, 'applied'))}")
    life.cluster.state.objects.texts[key] = "applied"


@operation("delete")
def delete(life):
    """Delete an object, and the pods, whose successors must find the volumes."""
    texts = life.cluster.state.objects.texts
    key = _choose(life, texts)
    life.do(f"delete {key} --ignore-not-found")
    del texts[key]
    life.mk8s("delete pods -l app")


@operation("delete", weight=0.7)
def delete_claim(life):
    """Delete a claim. Its directory goes, and what its links lead to stays."""
    cluster = life.cluster
    name = life.new_mark()
    application.deploy(cluster, name, cluster.state.nodes[0], [name], [])
    application.write_everywhere(cluster, life.new_mark())
    volume = cluster.api.get(f"{CORE}/persistentvolumeclaims/{name}")["spec"]["volumeName"]
    life.do(f"delete deployment/{name} pvc/{name} --ignore-not-found")
    del cluster.state.applications[name], cluster.state.volumes[name]

    def is_gone():
        places = [*cluster.home.path.glob(f"nodes/*/local-volumes/{volume}")]
        return not places and not cluster.api.find(f"/api/v1/persistentvolumes/{volume}")

    soon(is_gone, DONE, "the claim's volume is deleted")


@operation("doctor", weight=0.5)
def doctor(life):
    life.do("doctor", is_named=False)


@operation("federation join", "federation unjoin", commands_with_faults=2, weight=0.7)
def federate(life):
    """Make the other cluster a member for a while. That changes none of the objects that the model knows there."""
    member = life.clusters[0].name

    def is_member():
        return member in life.attempt("get clusters --output name").output

    life.do(f"federation join {member}")
    require(is_member(), DONE, f"{member} is no member")
    life.do(f"federation unjoin {member}", is_done=lambda: not is_member())
    require(not is_member(), DONE, f"{member} is still a member")


@operation("drain", "uncordon", weight=0.5)
def drain(life):
    node = life.cluster.state.nodes[0]
    life.do(f"drain {node} --pod-selector app --ignore-daemonsets")
    left = [pod for pod in application.pods(life.cluster, "app") if pod["spec"].get("nodeName")]
    require(not left, DONE, "the drained node still has its pod")
    life.mk8s(f"uncordon {node}")


# -- snapshots --


def _save_snapshot(life, run):
    state = life.cluster.state
    name = life.new_mark()
    objects = copy.deepcopy(state.objects)
    run(f"snapshot save {name}", name)
    objects.counter = (objects.counter[0], state.objects.counter[1])
    state.snapshots[name] = objects
    return name


def _listed_snapshots(life):
    return {name for name in life.mk8s("snapshot ls").output.split() if name.startswith("mark-")}


def _a_snapshot(life):
    if not life.cluster.state.snapshots:
        _save_snapshot(life, lambda command, _: life.mk8s(command))
        application.write_everywhere(life.cluster, life.new_mark())
    return _choose(life, life.cluster.state.snapshots)


@operation("snapshot save", "snapshot ls", excludes="external")
def snapshot_save(life):
    _save_snapshot(life, lambda command, name: life.do(command, is_done=lambda: name in _listed_snapshots(life)))


@operation("snapshot rm", weight=0.5, excludes="external")
def snapshot_rm(life):
    name = _a_snapshot(life)
    life.do(f"snapshot rm {name}", is_done=lambda: name not in _listed_snapshots(life))
    del life.cluster.state.snapshots[name]


def _restore_snapshot(life, name):
    life.do(f"snapshot restore {name}")
    life.cluster.state.objects = copy.deepcopy(life.cluster.state.snapshots[name])


@restoring("snapshot restore", weight=1.5, excludes="external")
def snapshot_restore(life):
    _restore_snapshot(life, _a_snapshot(life))


@restoring("snapshot restore", commands_with_faults=2, excludes=_SHARED_STORE)
def snapshot_restore_stopped(life):
    name = _a_snapshot(life)
    stop(life)
    _restore_snapshot(life, name)
    life.do("up")
    _has_started(life)


# -- backups and copies --


def _save_backup(life, has_fault):
    cluster = life.cluster
    file = life.first.home / f"{life.new_mark()}.tgz"
    writers = cluster.state.applications if cluster.is_running else ()
    state = cluster.state.copy()
    for name in writers:
        application.ask(cluster, name, count=True)
    command = f"backup save {file.name}"
    life.do(command, is_done=file.exists) if has_fault else life.mk8s(command)
    state.objects.counter = (state.objects.counter[0], cluster.state.objects.counter[1])
    for name in writers:
        application.ask(cluster, name)
    checks.backup(file, cluster)
    life.keep(file)
    life.backups.append((file.name, cluster.name, state))


@operation("backup save", weight=3, excludes="external")
def backup_save(life):
    _save_backup(life, has_fault=True)


@operation("backup save", needs_it_running=False, is_beside_a_client=False, excludes="external")
def backup_save_stopped(life):
    stop(life)
    _save_backup(life, has_fault=True)


def _a_backup(life):
    """Return the file of one of the cluster's backups, and the state to which it restores."""
    cluster = life.cluster
    if not any(name == cluster.name for _, name, _ in life.backups):
        _save_backup(life, has_fault=False)
        if cluster.is_running:
            application.write_everywhere(cluster, life.new_mark())
    saved = {file: state for file, name, state in life.backups if name == cluster.name}
    file = _choose(life, saved)
    state = saved[file].copy()
    state.volumes |= {name: files for name, files in cluster.state.volumes.items() if name in OUTSIDE}
    if life.has("containerd", "docker"):
        state.images = set()
    return file, state


def _start_restored(life):
    life.do("up")
    _has_started(life)
    _check_settings(life)
    _join_again(life)


@restoring("backup restore", needs_it_running=False, commands_with_faults=2, weight=2, excludes=_SHARED_STORE)
def backup_replace(life):
    file, state = _a_backup(life)
    life.do(f"backup restore {file} --replace")
    life.cluster.state = state
    _start_restored(life)


@restoring("down", "backup restore", needs_it_running=False, commands_with_faults=3, weight=2, excludes=_SHARED_STORE)
def purge_and_restore(life):
    file, state = _a_backup(life)
    cluster = life.cluster
    life.do(purge_command(life), is_named=False)
    _has_stopped(life)
    if life.has("linked") and cluster.home.path.exists():  # the user's link is kept
        life.shell(f"find {shlex.quote(str(cluster.home.path))} -depth '(' -type l -o -type d ')' -delete")
    left = [str(path) for path in cluster.home.path.rglob("*")]
    require(not cluster.home.path.exists(), PURGED, f"the cluster's folder is left, with {left[:10]}")
    life.do(f"backup restore {file}", is_done=cluster.home.exists)
    cluster.state = state
    _start_restored(life)


def _new_copy(life, state):
    if "remote" in state.applications:
        del state.applications["remote"]
        state.nodes.remove("second")
    life.switch_to(Cluster(f"copy-{len(life.marks)}", life.first, state))
    life.new_mark()


def _start_copy(life, original):
    """Start a copy and write to it. The life then goes on with either cluster, and the other is a bystander."""
    trial = life.cluster
    if life.has("host-path"):
        life.refused("up", "the copy's pod would write to the original's hostPath")
        life.attempt("delete secret latest --request-timeout=2s")
    else:
        life.do("up")
        _has_started(life)
        life.check(DONE)
        application.write_everywhere(trial, life.new_mark())
        life.check()
    # The cluster file names the original's ports and machines.
    if life.has("host-path", "joined", "ports", "audit", "listen", "kind") or life.step.number % 3 == 0:
        life.mk8s(f"down --purge --name {trial.name}", is_named=False)
        life.clusters.remove(trial)
        trial.is_running = False
        life.check()
        life.switch_to(original)
    elif life.step.number % 3 == 1:
        life.switch_to(original)


@restoring(
    "backup restore",
    needs_it_running=False,
    commands_with_faults=2,
    weight=2,
    excludes=_SHARED_STORE,
    refused_with="host-path",
)
def backup_copy(life):
    original = life.cluster
    file, state = _a_backup(life)
    _new_copy(life, state)
    life.do(f"backup restore {file}", is_done=life.cluster.home.exists)
    _start_copy(life, original)


@restoring("up", needs_it_running=False, excludes=f"no-subids {_SHARED_STORE}", refused_with="host-path")
def folder_copy(life):
    original = life.cluster
    stop(life)
    _new_copy(life, original.state.copy())
    life.result.commands.append(f"sudo cp -a ~/.mk8s/{original.name} ~/.mk8s/{life.cluster.name}")
    machines.sh(shlex.join(["cp", "-a", str(original.home.path), str(life.cluster.home.path)]))
    _start_copy(life, original)


@restoring("up", needs_it_running=False, excludes="joined")
def folder_move(life):
    cluster = life.cluster
    stop(life)
    name = f"moved-{len(life.marks)}"
    life.new_mark()
    life.shell(f"mv .mk8s/{cluster.name} .mk8s/{name}")
    cluster.name = name
    life.do("up")
    _has_started(life)


# -- the store --


@operation("store compact", "store check", excludes="external")
def store_compact(life):
    life.do("store compact")
    life.mk8s("store check")


@restoring("store repair", "store check", needs_it_running=False, excludes="kubeadm kind joined external")
def store_repair(life):
    """Lose a member's log, and do what ``store check`` says."""
    stop(life)
    member = life.cluster.home.etcd("etcd-1" if life.has("members") else "etcd-0")
    life.shell(f'for log in {shlex.quote(str(member))}/member/wal/*.wal; do : >"$log"; done')
    remedy = advice.remedy(life.refused("store check", "a member has lost its log").output)
    require(remedy, DONE, "store check names no repair")
    life.do(remedy.arguments, is_named=False)
    life.mk8s("up")
    _has_started(life)


@restoring("store delete", needs_it_running=False, excludes="kubeadm kind members external control-plane", weight=0.7)
def store_delete(life):
    """Damage one object on the disk, and delete it."""
    start(life)
    text = f"doomed {life.new_mark()}"
    soon(lambda: life.cluster.api.apply(application.text_object("configmaps/doomed", text)), DONE, "a write")
    stop(life)
    life.result.commands.append("# a quote of the ConfigMap doomed is overwritten in etcd/etcd-0/member/snap/db")
    flip_a_bit(life.cluster.home.etcd("etcd-0") / "member/snap/db", f'"{text}"'.encode())
    command = "store delete /registry/configmaps/default/doomed"
    require(command in life.refused("store check", "an object is corrupt").output, DONE, "store check names no key")
    life.do(command, is_done=lambda: not life.attempt("store check").code)
    life.mk8s("up")
    _has_started(life)


@operation("store reset", "store repair", is_beside_a_client=False, excludes="external", weight=0.7)
def store_reset(life):
    """Go on without the second control plane, and bring it back. While there is a quorum, that is refused."""
    life.refused("store reset", "the store has its quorum")
    if life.has("control-plane") and not life.has("members"):
        name = f"--name {life.cluster.name}"
        life.mk8s(f"down {name}", life.second, is_named=False)
        life.do("store reset", is_done=lambda: _is_usable(life, life.cluster.state.nodes[:1]))
        for command in ("store repair", "up"):
            life.mk8s(f"{command} {name}", life.second, is_named=False)


# -- nodes and machines --


def _node_names(life):
    nodes = soon(lambda: life.cluster.api.get("/api/v1/nodes"), DONE, "the API answers")["items"]
    return {node["metadata"]["name"] for node in nodes if "hollow" not in node["metadata"]["name"]}


def _local_nodes(life):
    return {name.removeprefix("kubelet-") for name in life.cluster.processes() if name.startswith("kubelet-")}


def _add_node(life, has_fault):
    before = _local_nodes(life)
    life.do("node add", is_done=lambda: _local_nodes(life) > before) if has_fault else life.mk8s("node add")
    added = _local_nodes(life) - before
    require(len(added) == 1, DONE, f"node add has added {sorted(added)}")
    life.cluster.state.nodes += added
    _has_started(life)


@operation("node add", weight=1.5)
def node_add(life):
    _add_node(life, has_fault=True)


@operation("node remove", weight=1.5)
def node_remove(life):
    """Remove a node that has no volume. That of the node with the volumes is refused."""
    nodes = life.cluster.state.nodes
    busy = {*nodes[: 2 if life.has("shared") else 1], "second"}
    if not set(nodes) - busy:
        _add_node(life, has_fault=False)
    life.refused(f"node remove {nodes[0]}", "the node has a volume's data")
    node = _choose(life, set(nodes) - busy)
    life.do(f"node remove {node}", is_done=lambda: node not in _node_names(life) | _local_nodes(life))
    require(node not in _node_names(life) | _local_nodes(life), DONE, f"{node} is still there")
    nodes.remove(node)


@operation("node cp", "node shell", needs="kubeadm", weight=0.5)
def node_cp(life):
    mark = life.new_mark()
    node = life.cluster.state.nodes[0]
    life.do(f"node cp {life.write('note', mark)} {node}:/opt/note")
    found = life.mk8s(f"node shell {node} -- cat /opt/note").output
    require(mark in found, DONE, f"the node's copy has {found!r}")


def _join(life, run):
    flags = "".join(f" --{name}" for name in ("control-plane", "wireguard") if life.has(name))
    command = life.mk8s(f"token create --print-join-command{flags}").output.rpartition("mk8s join")[2].splitlines()[0]
    run(f"join {command} --node-name second --name {life.cluster.name}", life.second, is_named=False)
    life.cluster.is_joined = True
    if "second" not in life.cluster.state.nodes:
        life.cluster.state.nodes.append("second")


def _join_again(life):
    if life.cluster.is_joined:
        _join(life, life.mk8s)


@operation("join", "token create", needs="joined", excludes="control-plane", weight=4)
def join(life):
    _join(life, life.do)


@operation("down", "up", needs="joined", commands_with_faults=2, weight=3)
def restart_machine(life):
    for command in ("down", "up"):
        life.do(f"{command} --name {life.cluster.name}", life.second, is_named=False)


@operation("down", "up", needs="joined", weight=3)
def leave(life):
    """Leave the cluster on the second machine, and come back with the commands that this prints."""
    second = life.second
    name = life.cluster.name
    earlier = set(second.clusters.glob(f".replaced/*/{name}"))
    life.do(
        f"down --leave --name {name}", second, is_named=False, is_done=lambda: not (second.clusters / name).exists()
    )
    (aside,) = set(second.clusters.glob(f".replaced/*/{name}")) - earlier
    soon(lambda: "second" not in _node_names(life), DONE, "the node has left")
    life.shell(f"mv -T {aside} {second.clusters / name}", second)
    for command in ["store repair"] * (life.has("control-plane") and not life.has("external")) + ["up"]:
        life.mk8s(f"{command} --name {name}", second, is_named=False)


@operation("token create", "token list", "token delete", needs="root listen", excludes="dual registry", weight=2)
def token(life):
    name = f"{len(life.marks):06}"
    life.new_mark()

    def exists():
        return name in life.mk8s("token list").output

    life.do(f"token create {name}.0123456789abcdef", is_done=exists)
    require(exists(), DONE, "the new token is not listed")
    life.mk8s(f"token delete {name}")
    require(not exists(), DONE, "the deleted token is listed")


# -- images --


def _check_images(life):
    listing = life.mk8s("image ls").output
    found = {mark for mark in life.marks if f"{mark}:1" in listing}
    expected = life.cluster.state.images
    is_right = found >= expected if life.has("docker") else found == expected  # all clusters share the engine's
    require(is_right, DONE, f"the images are {sorted(found)}, expected {sorted(expected)}")


def check_what_is_listed(life):
    """Check what only a command can show, which costs too much for every step."""
    state = life.cluster.state
    _check_settings(life)
    if life.has("encryption"):
        checks.secrets_are_encrypted(life.cluster)
    if state.images:
        _check_images(life)
    if any(step.operation.startswith("snapshot") for step in life.life.steps):
        found = _listed_snapshots(life)
        require(found == state.snapshots.keys(), DONE, f"the snapshots are {found}, expected {list(state.snapshots)}")


@operation("image build", "image ls")
def image_build(life):
    mark = life.new_mark()
    _build(life, f"{mark}:1", life.do)
    life.cluster.state.images.add(mark)
    _check_images(life)


def _load_image(life, run):
    mark = life.new_mark()
    layer = tar_of(("note", mark.encode()))
    rootfs = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}
    config = {"os": "linux", "architecture": _ARCHITECTURES[platform.machine()], "config": {}, "rootfs": rootfs}
    manifest = [{"Config": "config.json", "RepoTags": [f"{mark}:1"], "Layers": ["layer.tar"]}]
    files = {
        "layer.tar": layer,
        "config.json": json.dumps(config).encode(),
        "manifest.json": json.dumps(manifest).encode(),
    }
    file = life.first.home / f"{mark}.tar"
    file.write_bytes(tar_of(*files.items()))
    life.keep(file)
    run(
        f"{'kind load image-archive' if life.has('kind') and life.cluster.name == 'shop' else 'image load'} {file.name}"
    )
    life.cluster.state.images.add(mark)


@operation("image pull", excludes="containerd docker", weight=0.7)
def image_pull(life):
    mark = life.new_mark()
    life.do(f"image pull {surroundings.Registry().add(mark)}")
    life.cluster.state.images.add(mark)
    _check_images(life)


@operation("image load")
def image_load(life):
    _load_image(life, life.do)
    _check_images(life)


@operation("image rm", "image prune", commands_with_faults=2, weight=0.7)
def image_rm(life):
    images = life.cluster.state.images
    if not images:
        _load_image(life, life.mk8s)
    mark = _choose(life, images)
    life.do(f"image rm {mark}:1", is_done=lambda: f"{mark}:1" not in life.mk8s("image ls").output)
    images.remove(mark)
    life.do("image prune", is_named=False)
    _check_images(life)


# -- the commands that inject faults --


def _a_component(life):
    names = {"etcd-0", "apiserver-0", "controllers", f"kubelet-{life.cluster.state.nodes[0]}"}
    return _choose(life, names - {"etcd-0"} if life.has("external") else names)


@operation("kill", commands_with_faults=0)
def kill(life):
    life.mk8s(f"kill {_a_component(life)}")
    faults.await_restarts(life.cluster)


def _undo(life, command):
    """Run a command, and then the one with which ``status`` says to undo it."""
    life.mk8s(command)
    remedy = advice.remedy(problems := "\n".join(line for line in life.status() if "to undo" in line))
    require(remedy, DONE, f"after {command}, status says: {problems}")
    life.do(remedy.arguments, is_named=False)


@operation("pause", "resume", "status", weight=0.7)
def pause(life):
    _undo(life, f"pause {_a_component(life)}")


@operation("partition", excludes="kubeadm kind", weight=0.7)
def partition(life):
    _undo(life, f"partition {life.cluster.state.nodes[0]}")


@operation("with", weight=0.5)
def with_another(life):
    """Use a temporary cluster, which must leave this one alone."""
    before = life.cluster.processes()
    life.do(f"with --nodes 0 -- {life.checkout}/mk8s delete configmaps --all", is_named=False)
    require(life.step.fault or life.cluster.processes() == before, UNTOUCHED, "the cluster's processes have changed")
