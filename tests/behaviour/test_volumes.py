"""Volumes, for which the kubelet and the container runtime must see the same files."""

from tests.behaviour.differences import OWN_FILES, UNSHARED_VOLUMES
from tests.behaviour.pods import output_of
from tests.clients.pods import pod
from tests.waiting import eventually


def mount(name, path="", **fields):
    return {"name": name, "mountPath": path or f"/{name}", **fields}


def test_host_path_and_claim_outlive_their_pod(cluster, namespace, differs, tmp_path):
    folder = tmp_path / "on-the-node"
    request = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    cluster.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": request})
    claim = {"name": "claim", "persistentVolumeClaim": {"claimName": "data"}}
    mounts = (mount("host"), mount("claim"))

    directory = {"name": "host", "hostPath": {"path": str(folder), "type": "DirectoryOrCreate"}}
    output_of(cluster, "writer", "echo one >/host/note; echo two >/claim/note", mounts, volumes=[directory, claim])
    file = {"name": "host", "hostPath": {"path": str(folder / "note"), "type": "File"}}  # the kubelet checks the type
    assert output_of(cluster, "reader", "cat /host /claim/note", mounts, volumes=[file, claim]) == ["one", "two"]
    assert (folder / "note").exists() != differs(OWN_FILES)


def test_a_read_write_many_claim_serves_pods_on_all_nodes(cluster, namespace, differs):
    request = {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Mi"}}}
    cluster.apply({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": request})
    claim = {"name": "claim", "persistentVolumeClaim": {"claimName": "data"}}
    if differs(UNSHARED_VOLUMES):
        waiting = pod("waiting", "true")
        waiting["spec"]["volumes"] = [claim]
        cluster.apply(waiting)
        eventually(lambda: "cannot mount a directory of" in cluster.kubectl("describe", "pvc/data"), "the event")
        return
    nodes = cluster.kubectl("get", "nodes", "-o", "jsonpath={.items[*].metadata.name}").split()
    assert len(nodes) > 1
    for count, node in enumerate(nodes, 1):
        fields = {"volumes": [claim], "nodeSelector": {"kubernetes.io/hostname": node}}
        script = f"echo {node} >>/claim/visits; cat /claim/visits"
        assert output_of(cluster, f"on-{count}", script, (mount("claim"),), **fields) == nodes[:count]


def test_secrets_tokens_and_memory_empty_dirs_are_on_tmpfs(cluster, namespace):
    cluster.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}, "stringData": {"word": "fish"}})
    volumes = [
        {"name": "secret", "secret": {"secretName": "key"}},
        {"name": "memory", "emptyDir": {"medium": "Memory", "sizeLimit": "2Mi"}},
    ]
    script = (
        "stat -f -c %T /secret /memory /var/run/secrets/kubernetes.io/serviceaccount; "
        "echo $(($(stat -f -c '%b * %S' /memory))); cat /secret/word"
    )
    output = output_of(cluster, "reader", script, (mount("secret"), mount("memory")), volumes=volumes)
    assert output == ["tmpfs", "tmpfs", "tmpfs", str(2 << 20), "fish"]


def test_sub_path_mounts_one_file_or_directory_of_a_volume(cluster, namespace):
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "config"}, "data": {"colour": "teal"}})
    volumes = [{"name": "config", "configMap": {"name": "config"}}, {"name": "whole", "emptyDir": {}}]
    mounts = (mount("config", subPath="colour"), mount("whole"), mount("whole", "/part", subPath="a/b"))
    script = "echo written >/part/note; cat /whole/a/b/note /config"
    assert output_of(cluster, "reader", script, mounts, volumes=volumes) == ["written", "teal"]
