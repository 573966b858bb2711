"""Every way to stream out of a pod delivers all of the data to a slow or pausing reader, and holds up the writer
instead of buffering. The sleeps here are the readers' behaviour, not waits.
"""

import contextlib
import hashlib
import http.client
import json
import re
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import IO, Any, NamedTuple

import pytest

from minik8s.testing.cluster import Cluster, KubectlError
from tests.behaviour import source
from tests.behaviour.differences import ABANDONED_EXECS, CUT_ATTACH, LOOPBACK_NODE_PORTS
from tests.behaviour.pods import node_address
from tests.waiting import eventually, stretched

MIB = 1 << 20
SIZE = 16 * MIB
#: Less than a log file's limit.
LOG_SIZE = 8 * MIB
#: More than all the sockets and queues on the way can hold: Linux gives each of up to six TCP connections 36 MiB.
UNBUFFERABLE_SIZE = 256 * MIB
#: Longer than kubectl's interval between pings, and than any runtime waits for the output of a process that has exited.
PAUSE_SECONDS = 6
#: After so many seconds, the ingress drops a client that reads nothing, and kubectl may give up a WebSocket.
STALL_TIMEOUT = 60
WITH_STALL_TIMEOUT = ("ingress", "exec-kubectl", "attach-kubectl", "port-forward-kubectl")

PROGRAM = ["python3", "-Sc", Path(source.__file__).read_text()]
_SPDY = ["KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false", "KUBECTL_PORT_FORWARD_WEBSOCKETS=false"]
CLIENTS = {
    "kubectl": ["kubectl"],
    "spdy": ["env", *_SPDY, "kubectl"],
    "mk8s": [str(Path(sys.executable).with_name("mk8s"))],
}

#: Opens a stream of the given name and size. Leaving the block without an exception requires a clean end.
Route = Callable[[str, int], contextlib.AbstractContextManager[IO[bytes]]]


class Writer(NamedTuple):
    written: int
    is_running: bool


class Vanished(Exception):
    """Raised by a reader that leaves without reading the rest."""


def manifests() -> list[dict[str, Any]]:
    def container(name: str, *arguments: str, **more: Any) -> dict[str, Any]:
        mounts = [{"name": "progress", "mountPath": str(source.PROGRESS)}]
        command = [*PROGRAM, *arguments]
        return {"name": name, "image": "mk8s.local/host", "command": command, "volumeMounts": mounts, **more}

    containers = [
        container("server", "serve", str(SIZE)),
        container("log", "write", "log", str(LOG_SIZE)),
        *(container(client, "write", stdin=True, stdinOnce=True) for client in CLIENTS),
    ]
    pod = {"containers": containers, "volumes": [{"name": "progress", "emptyDir": {}}], "restartPolicy": "Never"}
    pod |= {"terminationGracePeriodSeconds": 0}
    # The pod is not ready once a container has exited.
    service = {"type": "LoadBalancer", "selector": {"app": "source"}, "publishNotReadyAddresses": True}
    service |= {"ports": [{"port": 8093, "targetPort": source.PORT}]}
    backend = {"service": {"name": "source", "port": {"number": 8093}}}
    rule = {"host": "source.example", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}}
    metadata = {"name": "source", "labels": {"app": "source"}}
    return [
        {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod},
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": service},
        {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": {"rules": [rule]}},
    ]


@contextlib.contextmanager
def running(cluster: Cluster, client: str, *arguments: str) -> Iterator[Any]:
    command = [*CLIENTS[client], f"--namespace={cluster.namespace}", *arguments]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, env=cluster.environment, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def output(cluster: Cluster, client: str, *arguments: str, line: str = "") -> Iterator[IO[bytes]]:
    with running(cluster, client, *arguments) as process:
        process.stdin.write(line.encode())
        process.stdin.flush()
        yield process.stdout
        assert process.wait(stretched(30)) == 0


@contextlib.contextmanager
def download(address: str, prefix: str, name: str, size: int) -> Iterator[Any]:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=stretched(60))) as connection:
        host = {} if prefix else {"Host": "source.example"}
        connection.request("GET", f"{prefix}/{name}/{size}", headers=host)
        with connection.getresponse() as response:
            assert response.status == 200
            yield response


@pytest.fixture
def routes(cluster: Cluster, differs: Any) -> Iterator[dict[str, Route]]:
    with cluster.fresh_namespace("readers") as namespace, contextlib.ExitStack() as stack:
        cluster.apply(*manifests())
        cluster.wait_for("pod/source", has_written_its_log, timeout=120)

        def listening(client: str, *arguments: str) -> str:
            process = stack.enter_context(running(cluster, client, *arguments))
            return re.findall(r"127\.0\.0\.1:\d+", process.stdout.readline().decode())[0]

        def execute(client: str, name: str, size: int) -> Any:
            return output(cluster, client, "exec", "source", "-c", "server", "--", *PROGRAM, "write", name, str(size))

        def attach(client: str, name: str, size: int) -> Any:
            linger = 3 if differs(CUT_ATTACH) else 0
            return output(cluster, client, "attach", "-iq", "source", "-c", client, line=f"{name} {size} {linger}\n")

        found: dict[str, Route] = {}
        for client in CLIENTS:
            found[f"exec-{client}"] = partial(execute, client)
            found[f"attach-{client}"] = partial(attach, client)
            forwarded = listening(client, "port-forward", "source", f"0:{source.PORT}")
            found[f"port-forward-{client}"] = partial(download, forwarded, "")
        pod_proxy = f"/api/v1/namespaces/{namespace}/pods/source:{source.PORT}/proxy"
        found["pod-proxy"] = partial(download, listening("mk8s", "proxy", "--port=0"), pod_proxy)
        for name, address in external_addresses(cluster, differs(LOOPBACK_NODE_PORTS)).items():
            found[name] = partial(download, address, "")
            cluster.wait_until(partial(is_reachable, found[name]), timeout=60)
        yield found


def has_written_its_log(pod: dict[str, Any]) -> bool:
    states = [next(iter(status["state"])) for status in pod["status"]["containerStatuses"]]
    return sorted(states) == ["running"] * (len(states) - 1) + ["terminated"]


def external_addresses(cluster: Cluster, has_loopback_node_ports: bool) -> dict[str, str]:
    service, ingress = (
        cluster.wait_for(reference, lambda found: found["status"]["loadBalancer"]["ingress"], timeout=60)
        for reference in ("service/source", "ingress/source")
    )
    [port] = service["spec"]["ports"]
    node = "127.0.0.1" if has_loopback_node_ports else node_address(cluster, "node-1")
    gateway = ingress["status"]["loadBalancer"]["ingress"][0]
    return {
        "node-port": f"{node}:{port['nodePort']}",
        "load-balancer": f"{service['status']['loadBalancer']['ingress'][0]['ip']}:{port['port']}",
        "ingress": f"{gateway['ip']}:{gateway.get('ports', [{'port': 80}])[0]['port']}",
    }


def is_reachable(route: Route) -> bool:
    with contextlib.suppress(OSError, AssertionError), route("probe", 0) as stream:
        return stream.read() == b""
    return False


def checksum(size: int) -> str:
    return f"{size} {hashlib.sha1(b''.join(source.blocks(size))).hexdigest()}"


def delay(position: int, size: int) -> float:
    """Pause while the writer has most to go, and again when the rest is in the buffers on the way. Read that slowly."""
    last_pause = size - 6 * MIB
    if position in (source.BLOCK, last_pause):
        return PAUSE_SECONDS
    return 0.02 if position > last_pause else 0


def test_all_data_arrives(cluster: Cluster, routes: dict[str, Route]) -> None:
    sizes = dict.fromkeys(routes, SIZE)
    copy = ("cp", "--no-preserve", "-c", "server", f"source:{source.FILE.relative_to('/')}", "/proc/self/fd/1")
    # Over a WebSocket, kubectl 1.33 discards what arrives before it has set up its streams, and tar writes at once.
    for client in ("spdy", "mk8s"):
        routes[f"cp-{client}"] = lambda *_, client=client: output(cluster, client, *copy)
        sizes[f"cp-{client}"] = SIZE
    for client in ("kubectl", "mk8s"):
        routes[f"logs-{client}"] = lambda *_, client=client: output(cluster, client, "logs", "source", "-c", "log")
        sizes[f"logs-{client}"] = LOG_SIZE

    def read(name: str) -> str:
        digest = hashlib.sha1()
        position = 0
        with routes[name](name, sizes[name]) as stream:
            while data := stream.read(source.BLOCK):
                digest.update(data)
                position += len(data)
                time.sleep(delay(position, sizes[name]))
        return f"{position} {digest.hexdigest()}"

    with ThreadPoolExecutor(len(routes)) as pool:
        reads = {name: pool.submit(read, name) for name in routes}
    expected = {size: checksum(size) for size in (SIZE, LOG_SIZE)}
    received = {name: done.exception() or done.result() for name, done in reads.items()}
    assert received == {name: expected[size] for name, size in sizes.items()}


def test_a_stalled_reader_blocks_the_writer_until_it_vanishes(
    cluster: Cluster, routes: dict[str, Route], differs: Any
) -> None:
    history: list[dict[str, Writer]] = [{}]

    def in_pod(verb: str) -> str:
        return cluster.kubectl("exec", "source", "-c", "server", "--", *PROGRAM, verb)

    def writers() -> dict[str, Writer]:
        status = json.loads(in_pod("status"))
        history.append({name: Writer(*status[name]) for name in routes})
        return history[-1]

    def await_writers(condition: Callable[[dict[str, Writer]], bool], what: str) -> None:
        try:
            eventually(lambda: condition(writers()), what, 120, interval=0.5, ignoring=KubectlError)
        finally:
            print(*history[-2:], sep="\n")

    def still_running(found: dict[str, Writer]) -> set[str]:
        return {name for name, writer in found.items() if writer.is_running}

    with contextlib.suppress(Vanished), contextlib.ExitStack() as stack:
        began = {}
        for name, route in routes.items():
            began[name] = time.monotonic()
            stream = stack.enter_context(route(name, UNBUFFERABLE_SIZE))
            has_first_block = stream.read(source.BLOCK) == next(source.blocks(source.BLOCK))
            assert has_first_block, name
        await_writers(lambda found: found == history[-2], "no writer makes progress")
        timed_out = {name for name in WITH_STALL_TIMEOUT if time.monotonic() - began[name] >= STALL_TIMEOUT}
        assert routes.keys() - still_running(history[-1]) <= timed_out
        in_pod("finish")  # a container outlives an attached client, and kubectl port-forward reads on
        raise Vanished
    may_remain = {f"exec-{client}" for client in CLIENTS if differs(ABANDONED_EXECS)}
    await_writers(lambda found: still_running(found) <= may_remain, "the writers end")
