"""A copy of a cluster starts no second writer on a volume of its original."""

import json
import shutil

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.operations.rewrites import sharedvolumes
from minik8s.cluster.operations.store import datadirs
from minik8s.cluster.planning import apibalancer
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import origin
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Origin
from tests.cluster.operations.stopped import stopped_cluster

CLAIM = {"persistentVolumeClaim": {"claimName": "c"}}
NFS = {"server": "nas", "path": "/books"}
PROVISIONED = {"annotations": {"pv.kubernetes.io/provisioned-by": "minik8s.io/local"}}


def stored(source, volume=None, *, read_only=False, phase="Running", metadata=None, kind="pods"):
    container = {"volumeMounts": [{"name": "v", "readOnly": read_only}]}
    spec = {"containers": [container], "volumes": [{"name": "v", **source}]}
    if kind == "cronjobs":
        spec = {"jobTemplate": {"spec": {"template": {"spec": spec}}}}
    objects = {
        f"{kind}/ns/p": {"metadata": {"name": "p", "namespace": "ns"}, "spec": spec, "status": {"phase": phase}},
        "persistentvolumeclaims/ns/c": {"spec": {"volumeName": "books"}},
        "persistentvolumes/books": {"metadata": metadata or {}, "spec": volume or {}},
    }
    return {f"/registry/{key}": json.dumps(obj).encode() for key, obj in objects.items()}


def host_path(path, **more):
    return {"hostPath": {"path": str(path), **more}}


@pytest.mark.parametrize(
    ("values", "place"),
    [
        (stored(host_path("/usr")), "/usr"),
        (stored(host_path("/usr"), kind="cronjobs"), "/usr"),
        (stored({"nfs": NFS}), "nas:/books"),
        (stored(CLAIM, host_path("/usr")), "volume books (/usr)"),
        (stored(CLAIM, {"local": {"path": "/usr"}}), "volume books (/usr)"),
        (stored(CLAIM, {"nfs": NFS}), "volume books (nas:/books)"),
        (stored(CLAIM, {"csi": {"driver": "disks"}}), "volume books (of disks)"),
        (stored(host_path("/mounted/db")), "/home/me/data/db"),
        (stored(host_path("/shown/db")), ""),
        (stored(host_path("/usr"), read_only=True), ""),
        (stored(host_path("/usr"), phase="Succeeded"), ""),
        (stored(host_path("/var/log")), ""),
        (stored(host_path("/not/on/this/machine")), ""),
        (stored({"emptyDir": {}}), ""),
        (stored(CLAIM, host_path("/etc/ssl")), ""),  # in the original's directory, so it moves
        (stored(CLAIM, {"local": {"path": "/usr/node-1/local-volumes/books"}}, metadata=PROVISIONED), ""),
        (stored(CLAIM, {"local": {"path": "/usr/lib"}}, metadata=PROVISIONED), ""),  # on a machine that joined
    ],
)
def test_which_volumes_a_copy_would_share(tmp_path, values, place):
    spec = Spec("demo")
    spec.config.flags = {"kubelet-node-1": ["--node-mounts=/mounted=/home/me/data,/shown=/home/me/data:ro"]}
    try:
        sharedvolumes.refuse_second_writers(values, spec, Home("demo", tmp_path), "/etc", "the original")
    except ClusterError as error:
        found = str(error).splitlines()[1].partition(" ns/p writes to ")[2]
    else:
        found = ""
    assert found == place


def test_a_copy_is_refused_for_as_long_as_its_original_exists(tmp_path):
    original = stopped_cluster(tmp_path / "home")
    datadirs.rebuild(original, Spec.load(original), None, stored(CLAIM, host_path(tmp_path)), rewinds=False)
    copy = Home("trial", original.path.parent)
    shutil.copytree(original.path, copy.path, symlinks=True)
    for _ in range(2):
        with pytest.raises(ClusterError, match="pod ns/p writes to volume books"):
            relocation.claim(copy, Spec.load(copy), Progress(quiet=True))
    shutil.rmtree(original.path)
    relocation.claim(copy, Spec.load(copy), Progress(quiet=True))
    assert not origin.former(copy.path)


def test_a_copy_does_not_use_the_load_balancer_of_its_original(tmp_path):
    original = stopped_cluster(tmp_path / "home")
    spec = Spec.load(original)
    spec.config.machines = True
    spec.ports |= Origin.extra_ports
    spec.save(original)
    apibalancer.servers_file(original).write_text("192.0.2.7:6443\n")
    copy = Home("trial", original.path.parent)
    shutil.copytree(original.path, copy.path, symlinks=True)

    relocation.claim(copy, Spec.load(copy), Progress(quiet=True))

    assert not Spec.load(copy).ports.keys() & Origin.extra_ports.keys()
    assert not apibalancer.servers_file(copy).exists()


def test_a_renamed_cluster_leaves_no_lock_of_its_former_name(tmp_path):
    former = stopped_cluster(tmp_path / "home")
    with former.locked(print):
        pass
    moved = Home("other", former.path.parent)
    former.path.rename(moved.path)
    lock = former.path.with_name(f".{former.name}.lock")
    assert lock.exists()

    relocation.claim(moved, Spec.load(moved), Progress(quiet=True))

    assert not lock.exists()
