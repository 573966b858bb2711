"""Compares the clusters and the machines with the model."""

import base64
import contextlib
import hashlib
import http.client
import json
import os
import re
import tarfile
from pathlib import Path

import psutil
import yaml

from tests.lives import application
from tests.lives.client import Client, exchange
from tests.lives.guarantees import DONE, KEPT, PURGED, UNTOUCHED, NotYet, require, require_equal, soon
from tests.lives.machines import sh

PRIVATE = "the user's private text"
#: The policy of the chain FORWARD outlasts a cluster, as the manual says, and /run/docker is the engine's.
_SYSTEM_STATE = """
ip -o link | cut -d: -f2; ip -br -4 address; ip -4 route; ip rule; nft list tables | grep -vE ' (filter|nat|mangle|raw)$' || true
for save in iptables-save ip6tables-save; do $save | grep -v -e '^[#*]' -e '^COMMIT' -e '^:[A-Z]* ACCEPT' -e ^:FORWARD || true; done
findmnt --raw --noheadings --output TARGET | grep -E '^/(tmp|var/tmp|run|dev/shm)/'
find /run /dev/shm /var/tmp /tmp '(' -path /tmp/life -o -path /run/docker ')' -prune -o \\
    -xdev ! -type d ! -name '*lock' ! -path '/run/mount/*' -print
find /sys/fs/cgroup -mindepth 3 -type d
[ ! -e /run/docker.sock ] || curl --silent --unix-socket /run/docker.sock 'localhost/containers/json?all=1'
"""
#: What a home holds without a cluster: backups, the record of having had one, and discovery as kubectl caches it.
_LASTING_FILES = re.compile(r"mark-\d+\.tgz|\.kube/cache/.*|\.mk8s/\.homes|\.local/share/mk8s/images/.*lock")


def ready_nodes(cluster):
    return {
        node["metadata"]["name"]
        for node in cluster.api.get("/api/v1/nodes")["items"]
        if {"type": "Ready", "status": "True"}.items() <= _condition(node, "Ready").items()
    }


def _condition(node, kind):
    return next((each for each in node["status"].get("conditions", ()) if each["type"] == kind), {})


def objects(cluster, guarantee):
    expected = cluster.state.objects
    texts, counter = soon(
        lambda: (application.read_texts(cluster.api), application.read_counter(cluster.api)),
        guarantee,
        f"the API of {cluster.name} answers",
    )
    require_equal(texts, expected.texts, guarantee, f"the objects of {cluster.name} differ")
    low, high = expected.counter
    require(low <= counter <= high, guarantee, f"the counter of {cluster.name} is {counter}, expected {low} to {high}")


def contents(cluster, marks, guarantee=KEPT):
    """Check a running cluster's objects, nodes, volumes and registry. ``marks`` are all that the life has written."""
    state = cluster.state
    objects(cluster, guarantee)
    soon(lambda: ready_nodes(cluster) >= set(state.nodes), guarantee, f"{state.nodes} of {cluster.name} are Ready")
    for name, volumes in state.applications.items():
        answer = application.ask(cluster, name, guarantee)
        for volume in volumes:
            what = f"the volume {volume} differs, as {name} of {cluster.name} sees it"
            require_equal(answer["files"][volume], state.volumes[volume], guarantee, what)
        for volume, ledger in answer["ledgers"].items():
            require(application.is_whole(ledger), DONE, f"the volume {volume} is of no one moment: {ledger}")
    if state.has_webhook:
        trial = ("POST", f"{application.CORE}/configmaps?dryRun=All", {"metadata": {"name": "trial"}})
        soon(lambda: cluster.api.request(*trial), guarantee, f"the webhook of {cluster.name} admits a write")
    if state.has_registry:
        what = f"the registry of {cluster.name}"
        (blobs,) = soon(lambda: [application.read_blobs(cluster, marks)], guarantee, f"{what} answers")
        require(blobs == state.blobs, guarantee, f"{what} has {sorted(blobs)}, expected {sorted(state.blobs)}")


def answers_at(cluster, address, port, guarantee):
    """Check that a port of the machine leads to this cluster's ``app``, and not to a copy's."""

    def answer():
        return exchange(http.client.HTTPConnection(address, port, timeout=5), "POST", "/", "{}")[1]

    files = json.loads(soon(answer, guarantee, f"app of {cluster.name} answers at {address}:{port}"))["files"]
    require_equal(files["data"], cluster.state.volumes["data"], guarantee, f"{address}:{port} shows another volume")


def context_works(kubeconfig, context, cluster, guarantee):
    """Check that a context of the user's kubeconfig leads to the cluster, unless a purge has removed it."""
    if f"contexts/{context}" in kubeconfig_entries(kubeconfig):
        api = Client(kubeconfig.read_text(), context)
        (texts,) = soon(lambda: [application.read_texts(api)], guarantee, f"the user's context {context} works", 10)
        require_equal(texts, cluster.state.objects.texts, guarantee, f"the context {context} shows other objects")


def secrets_are_encrypted(cluster):
    plain = base64.b64encode(cluster.state.objects.texts.get("secrets/latest", PRIVATE).encode())
    for file in (cluster.home.path / "etcd").rglob("*"):
        if file.name == "db" or file.suffix == ".wal":
            with contextlib.suppress(FileNotFoundError):
                require(plain not in file.read_bytes(), DONE, f"a Secret is not encrypted in {file}")


def backup(file, cluster):
    """Check a backup's ledgers without restoring it, and that it has followed no pod's link to the user's files."""
    ledgers = {}
    require(file.stat().st_mode & 0o077 == 0, UNTOUCHED, f"other users can read {file.name}")
    with tarfile.open(file) as archive:
        for member in archive:
            if member.isfile() and member.size < 100:
                content = archive.extractfile(member).read()
                require(content != PRIVATE.encode(), UNTOUCHED, f"{file.name} has a private file as {member.name}")
                folder, _, page = member.name.rpartition("/ledger/")
                if folder:
                    ledgers.setdefault(folder, {})[page] = int.from_bytes(content)
    expected = {"data", "shared"} & cluster.state.volumes.keys()
    require(len(ledgers) == len(expected), DONE, f"{file.name} has the volumes {list(ledgers)}, expected {expected}")
    for folder, pages in ledgers.items():
        numbers = [number for _, number in sorted(pages.items())]
        require(application.is_whole(numbers), DONE, f"{file.name} has {folder} of no one moment: {numbers}")


def fingerprint(cluster):
    """Return what must stay as it is while commands name another cluster: its processes, or else its files."""
    if cluster.is_running:
        names = soon(lambda: cluster.api.get(f"{application.CORE}/configmaps"), UNTOUCHED, f"{cluster.name} answers")
        found = {f"configmap {item['metadata']['name']}": item["metadata"]["uid"] for item in names["items"]}
        return found | {f"process {name}": record.pid for name, record in cluster.processes().items()}
    paths = (folder / name for folder, _, names in cluster.home.path.walk() for name in names)
    return {str(path): (path.lstat().st_size, path.lstat().st_mtime_ns) for path in paths}


def describe(file):
    if not os.path.lexists(file):
        return "missing"
    status = file.lstat()
    return f"{hashlib.sha256(file.read_bytes()).hexdigest()[:12]}, {status.st_mode:o}, user {status.st_uid}"


def kubeconfig_entries(file):
    """Return the entries of a kubeconfig by kind and name."""
    document = yaml.safe_load(file.read_text()) or {}
    kinds = ("clusters", "users", "contexts")
    return {f"{kind}/{entry['name']}": entry for kind in kinds for entry in document.get(kind) or ()}


def system_state(machine):
    return set(sh(_SYSTEM_STATE, machine.enter).splitlines())


def processes():
    """Return the command line of each process in the sandbox."""
    found = {}
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):
            if process.status() != psutil.STATUS_ZOMBIE:
                found[process.pid] = " ".join(process.cmdline())[:200]
    return found


def no_process_is_left(before):
    def none_is_left():
        if left := [command for pid, command in processes().items() if pid not in before]:
            raise NotYet(left)
        return True

    soon(none_is_left, PURGED, "every process has ended", 10)


def nothing_is_left(machine, state_before, users_files):
    state = system_state(machine)
    changes = sorted(f"+ {line}" for line in state - state_before) + sorted(
        f"- {line}" for line in state_before - state
    )
    require(not changes, PURGED, f"the machine {machine.name} has changed:\n  " + "\n  ".join(changes[:20]))
    paths = {folder / name for folder, _, names in machine.home.walk() for name in names} - set(users_files)
    paths |= {folder for top in machine.clusters.glob("[!.]*/") for folder, inner, _ in top.walk() if not inner}
    names = sorted(str(path.relative_to(machine.home)) for path in paths)
    left = [name for name in names if not _LASTING_FILES.fullmatch(name) and Path(name).parts[0] != "site"]
    require(not left, PURGED, f"{len(left)} files are left on {machine.name}: {left[:10]}")
