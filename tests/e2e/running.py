"""A cluster driven through the ``./mk8s`` command line, and helpers that end-to-end tests share."""

import contextlib
import functools
import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.testing import Cluster
from tests import cleanlogs, waiting
from tests.kubectls import kubectl_of

ROOT = Path(__file__).resolve().parents[2]
LAUNCHER = ROOT / "mk8s"


#: :func:`tests.waiting.eventually` for conditions that run kubectl: it polls less often, and treats a failed command as false.
eventually = functools.partial(
    waiting.eventually,
    interval=0.1,
    ignoring=(subprocess.CalledProcessError, subprocess.TimeoutExpired, KeyError, IndexError, OSError),
)


def record(home: Home, process: str) -> pidfile.Record:
    cleanlogs.finish(home)
    found = pidfile.load(home.run / f"{process}.pid")
    assert found is not None, f"{process} has no pid file"
    return found


def run(cluster: Cluster, program: str, *arguments: str, **options: Any) -> subprocess.CompletedProcess[str]:
    """Run a kubectl binary or ``mk8s`` in the test's namespace."""
    command = [program, f"--namespace={cluster.namespace}", *arguments]
    return subprocess.run(
        command, env=cluster.environment, capture_output=True, text=True, timeout=60, check=False, **options
    )


@contextlib.contextmanager
def plain_user() -> Iterator[tuple[str, ...]]:
    """Yield a command prefix that enters one long-lived user namespace, so that all commands run as the same user."""
    stays = ["unshare", "--user", "--map-user=1000", "--map-group=1000", "sh", "-c", "echo; exec sleep infinity"]
    with subprocess.Popen(stays, stdout=subprocess.PIPE) as user:
        assert user.stdout
        user.stdout.readline()
        try:
            yield ("nsenter", f"--target={user.pid}", "--user", "--preserve-credentials")
        finally:
            user.kill()


class Running:
    """A cluster that a test controls through ``mk8s`` commands. ``prefix`` is prepended to each of them."""

    def __init__(self, parent: Path, name: str, prefix: tuple[str, ...] = ()) -> None:
        self.parent, self.name, self.prefix = parent, name, prefix
        self.home = Home(name, parent)
        self.kubectl_binary = kubectl_of("1.33") or shutil.which("kubectl") or "kubectl"

    @property
    def spec(self) -> Spec:
        return Spec.load(self.home)

    @property
    def environment(self) -> dict[str, str]:
        inherited = {k: v for k, v in os.environ.items() if k not in ("KUBECONFIG", "PYTHONPATH", "SUDO_UID")}
        return {**inherited, "MK8S_HOME": str(self.parent)}

    @cleanlogs.watching
    def mk8s(self, *arguments: str, check: bool = True, timeout: float = 180) -> subprocess.CompletedProcess[str]:
        done = subprocess.run(
            [*self.prefix, str(LAUNCHER), *arguments],
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
            stdin=subprocess.DEVNULL,
        )
        if check and done.returncode:
            raise AssertionError(
                f"mk8s {' '.join(arguments)} exited with {done.returncode}\n{done.stdout}{done.stderr}\n{self.logs()}"
            )
        return done

    def up(self, *flags: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.mk8s("up", "--name", self.name, *flags, check=check)

    def down(self, *flags: str) -> subprocess.CompletedProcess[str]:
        """Stop the cluster. Unless a flag says otherwise, pods are killed: many ignore SIGTERM."""
        return self.mk8s("down", "--name", self.name, "--grace-period=0", *flags)

    def status(self) -> dict[str, Any]:
        return json.loads(self.mk8s("status", "--name", self.name, "-o", "json", check=False).stdout)

    def healthy(self) -> bool:
        return bool(self.status()["healthy"])

    def assert_healthy(self) -> None:
        """Assert that the cluster is healthy now. Only a probe that a busy machine let time out is taken again."""

        def answered_status() -> dict[str, Any]:
            status = self.status()
            assert all(row["health"] != "no answer" for row in status["processes"]), status
            return status

        status = waiting.holds(answered_status)
        assert status["healthy"], status

    def kubectl(self, *arguments: str, **options: Any) -> str:
        return self.kubectl_run(*arguments, **options).stdout

    def kubectl_run(
        self, *arguments: str, stdin: str | None = None, check: bool = True, timeout: float = 60
    ) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [self.kubectl_binary, "--kubeconfig", str(self.home.kubeconfig), *arguments],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=check,
        )

    def get(self, *arguments: str) -> Any:
        return json.loads(self.kubectl("get", *arguments, "-o", "json"))

    def apply(self, *objects: dict[str, Any]) -> str:
        return self.kubectl(
            "apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        )

    def kill_supervision(self) -> None:
        """Kill the supervisor and its guard. The supervisor is stopped first, since each restarts the other."""
        self.record("supervisor").kill(signal.SIGSTOP)
        for name in ("guard", "supervisor"):
            self.record(name).kill(signal.SIGKILL)

    def record(self, process: str) -> pidfile.Record:
        return record(self.home, process)

    def logs(self, lines: int = 15) -> str:
        """Return the tail of every log, for a failed test's report."""
        parts = []
        for log in sorted(self.home.logs.glob("*.log")) if self.home.logs.is_dir() else []:
            tail = log.read_text(errors="replace").splitlines()[-lines:]
            parts.append("\n".join([f"--- {log.name}", *tail]))
        return "\n".join(parts)


#: A write that may be repeated: after a lost response, ``create`` would fail for ever.
APPLY = ("apply", "--server-side", "--validate=false", "-f", "-")


def config_map(name: str) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}})


def deployment(name: str, replicas: int = 2, image: str = "mk8s.local/host") -> dict[str, Any]:
    """Return a Deployment whose pods serve their own name on port 8080."""
    serve = (
        "cd ${TMPDIR:-/tmp}; mkdir -p www; cd www; echo $HOSTNAME > index.html; "
        "if command -v python3 >/dev/null; then exec python3 -m http.server 8080; fi; "
        "exec busybox httpd -f -p 8080"
    )
    container = {
        "name": "web",
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["/bin/sh", "-c", serve],
        "readinessProbe": {"httpGet": {"path": "/", "port": 8080}, "periodSeconds": 1},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name}},
                "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]},
            },
        },
    }


def node_port_service(name: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"type": "NodePort", "selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}]},
    }
