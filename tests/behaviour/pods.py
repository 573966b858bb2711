"""Runs commands in pods, with only the programs that ``mk8s.local/host`` has on every deployment."""

from typing import Any

from minik8s.testing import Cluster
from tests.clients.pods import pod


def http_get(host: str, port: int = 80, *, seconds: int = 3, host_header: str = "") -> tuple[str, ...]:
    """Return a command that prints the body of a server's index page, or fails."""
    request = rf"GET / HTTP/1.0\r\nHost: {host_header or host}\r\n\r\n"
    script = rf"exec 3<>/dev/tcp/{host}/{port} && printf '{request}' >&3 && sed '1,/^\r$/d' <&3"
    return ("timeout", str(seconds), "bash", "-c", script)


def output_of(cluster: Cluster, name: str, script: str, mounts: tuple[dict, ...] = (), **spec: Any) -> list[str]:
    """Run a script in a new pod on node-2, and return the words that it prints. It must succeed."""
    manifest = pod(name, f"set -e; {script}")
    manifest["spec"] |= {"restartPolicy": "Never", "nodeSelector": {"kubernetes.io/hostname": "node-2"}, **spec}
    manifest["spec"]["containers"][0]["volumeMounts"] = list(mounts)
    cluster.apply(manifest)
    ended = cluster.wait_for(f"pod/{name}", lambda found: found["status"]["phase"] in ("Succeeded", "Failed"), 120)
    output = cluster.logs(f"pod/{name}")
    assert ended["status"]["phase"] == "Succeeded", output
    return output.split()


def node_address(cluster: Cluster, node: str) -> str:
    addresses = cluster.get(f"node/{node}")["status"]["addresses"]
    return next(entry["address"] for entry in addresses if entry["type"] == "InternalIP")
