"""``disableDefaultCNI``: a DaemonSet installs a small network plugin, whose tunnel then carries the pods' packets."""

import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.plain_user import as_nobody
from tests.e2e.running import Running, eventually

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("kubectl", "ip", "/usr/lib/cni/bridge")]

CLUSTER = "{networking: {disableDefaultCNI: true, podSubnet: 10.231.0.0/16}, nodes: [{name: one}, {name: two}]}"
#: The directories of the plugin. Nothing in minik8s knows the name of the last.
DIRECTORIES = ("/etc/cni/net.d", "/opt/cni/bin", "/run/tiny")
#: Takes the node's range from a file, as flannel's does, and leaves the rest to the reference plugins.
PLUGIN = r"""#!/bin/sh
read range </run/tiny/range
for directory in $(echo "$CNI_PATH" | tr : ' '); do [ -x "$directory/bridge" ] && break; done
echo '{"cniVersion": "0.4.0", "name": "tiny", "type": "bridge", "isDefaultGateway": true,
       "ipam": {"type": "host-local", "subnet": "'$range'"}}' | "$directory/bridge"
"""
#: The nodes' addresses end in 11 and 12. Like Calico, this gives pods addresses outside the podCIDRs.
AGENT = """
own=${NODE_IP##*.}; peer=$((23 - own))
ip link add tiny type vxlan id 7 remote ${NODE_IP%.*}.$peer dstport 4790 dev eth0
ip address add 10.231.200.$own/24 dev tiny
ip link set tiny up
ip route add 10.231.$peer.0/24 via 10.231.200.$peer
echo 10.231.$own.0/24 >/host/run/tiny/range
printf %s "$PLUGIN" >/host/opt/cni/bin/tiny
chmod +x /host/opt/cni/bin/tiny
echo '{"cniVersion": "0.4.0", "name": "tiny", "type": "tiny"}' >/host/etc/cni/net.d/10-tiny.conf
exec sleep 9999
"""
GET = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1], timeout=20).read().decode())"


def daemon_set() -> dict[str, Any]:
    container = {
        "name": "agent",
        "image": "mk8s.local/host",
        "command": ["sh", "-ec", AGENT.replace("$(", "$$(")],
        "env": [
            {"name": "NODE_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}},
            {"name": "PLUGIN", "value": PLUGIN.replace("$(", "$$(")},
        ],
        "securityContext": {"capabilities": {"add": ["NET_ADMIN"]}},
        "volumeMounts": [{"name": f"v{n}", "mountPath": f"/host{path}"} for n, path in enumerate(DIRECTORIES)],
    }
    pod = {
        "hostNetwork": True,
        "tolerations": [{"operator": "Exists"}],
        "containers": [container],
        "volumes": [{"name": f"v{n}", "hostPath": {"path": path}} for n, path in enumerate(DIRECTORIES)],
    }
    labels = {"app": "tiny"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "tiny"}, "spec": spec}


def server(node: str) -> dict[str, Any]:
    """Return a pod that serves its node's ``/copied-in-test``."""
    container = {
        "name": "web",
        "image": "mk8s.local/host",
        "command": ["python3", "-m", "http.server", "--directory=/www", "8080"],
        "volumeMounts": [{"name": "www", "mountPath": "/www"}],
    }
    volume = {"name": "www", "hostPath": {"path": "/copied-in-test", "type": "Directory"}}
    spec = {"nodeName": node, "containers": [container], "volumes": [volume]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": node}, "spec": spec}


@pytest.fixture(params=["root", "rootless"])
def cluster(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Running]:
    if request.param == "rootless":
        with as_nobody("own-cni") as made:
            yield made
        return
    made = Running(tmp_path / "home", "own-cni")
    yield made
    made.mk8s("down", "--name", made.name, "--purge", "--grace-period=0", check=False)


def test_users_plugin_makes_nodes_ready_and_carries_their_packets(cluster: Running) -> None:
    folder = cluster.parent.parent
    (folder / "cluster.yaml").write_text(CLUSTER)
    started = cluster.up("--config", str(folder / "cluster.yaml"))
    assert "NotReady until a network plugin runs" in started.stdout + started.stderr
    nodes = cluster.get("nodes")["items"]
    assert {node["spec"]["podCIDR"] for node in nodes} == {"10.231.0.0/24", "10.231.1.0/24"}
    assert cluster.kubectl("get", "nodes").count("NotReady") == 2

    (folder / "www").mkdir()
    for node in ("one", "two"):
        (folder / "www" / "name").write_text(node)
        cluster.mk8s("node", "cp", str(folder / "www"), f"{node}:/copied-in-test/", "--name", cluster.name)
    cluster.apply(daemon_set(), server("one"), server("two"))
    cluster.kubectl("wait", "--for=condition=Ready", "nodes", "--all", "--timeout=300s", timeout=330)
    cluster.kubectl("wait", "--for=condition=Ready", "pod/one", "pod/two", "--timeout=300s", timeout=630)
    address = cluster.get("pod", "two")["status"]["podIP"]
    assert address.startswith("10.231.12.")

    ask = ("exec", "one", "--", "python3", "-c", GET, f"http://{address}:8080/name")
    eventually(lambda: cluster.kubectl(*ask).strip() == "two", "the pod on the other node answers")
    assert cluster.kubectl("get", "--raw", "/api/v1/namespaces/default/pods/two:8080/proxy/name") == "two"
    on_node = ("node", "shell", "one", "--name", cluster.name, "--")
    assert "dev tiny" in cluster.mk8s(*on_node, "ip", "route", "get", address).stdout
    cluster.mk8s(*on_node, "ip", "link", "delete", "tiny")
    for other_pod in (address, "10.231.0.9", "10.231.1.9"):
        assert "No route to host" in cluster.mk8s(*on_node, "ip", "route", "get", other_pod, check=False).stderr

    cluster.down()
    written = ("/etc/cni/net.d/10-tiny.conf", "/opt/cni/bin/tiny", "/run/tiny", "/var/lib/cni/networks/tiny")
    assert not list(filter(os.path.lexists, (*written, "/copied-in-test")))
