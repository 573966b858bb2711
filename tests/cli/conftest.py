import json
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests import forks, kubectls
from tests.apiserver.harness import REPOSITORY, ApiServer, Pki, Store
from tests.e2e.running import kubectl_of
from tests.waiting import stretched

#: The status that a scheduler and a kubelet would have written. The CLI tests run neither.
POD_STATUS: dict[str, Any] = {
    "phase": "Running",
    "podIP": "10.1.0.7",
    "podIPs": [{"ip": "10.1.0.7"}],
    "hostIP": "10.0.0.2",
    "startTime": "2026-01-02T03:04:05Z",
    "qosClass": "Burstable",
    "conditions": [{"type": "Ready", "status": "True"}, {"type": "PodScheduled", "status": "True"}],
    "containerStatuses": [
        {
            "name": "web",
            "image": "nginx:1.27",
            "imageID": "sha256:1",
            "containerID": "native://1",
            "ready": True,
            "started": True,
            "restartCount": 2,
            "state": {"running": {"startedAt": "2026-01-02T03:04:06Z"}},
            "lastState": {
                "terminated": {
                    "exitCode": 3,
                    "reason": "Error",
                    "startedAt": "2026-01-02T03:04:01Z",
                    "finishedAt": "2026-01-02T03:04:02Z",
                }
            },
        }
    ],
}


KUBECTL = shutil.which(kubectls.default()) or "kubectl"
#: mk8s is compared with kubectl 1.33. Debian has 1.32, and the comparisons say where that differs.
HAS_KUBECTL_1_33 = kubectl_of("1.33") is not None
#: For comparisons of flags and messages that differ between kubectl versions.
NEEDS_KNOWN_KUBECTL = pytest.mark.skipif(
    not HAS_KUBECTL_1_33 and not kubectl_of("1.32"), reason="needs kubectl 1.32 or 1.33"
)
MK8S = [sys.executable, "-m", "minik8s.cli"]


@dataclass
class Commands:
    """Runs ``mk8s`` and the real kubectl against the same API server."""

    server: ApiServer

    def run(self, program: list[str], *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        env = {**os.environ, "KUBECONFIG": str(self.server.kubeconfig), "PYTHONPATH": str(REPOSITORY), "TZ": "UTC"}
        env["KUBECACHEDIR"] = str(self.server.kubeconfig.with_name("cache"))
        return forks.run([*program, *words], input=stdin, env=env, timeout=stretched(60))

    def mk8s(self, *words: str, stdin: str = "", ok: bool = True) -> str:
        """Run mk8s and return its stdout. With ``ok=False``, expect exit code 1 and return its stderr."""
        done = self.run(MK8S, *words, stdin=stdin)
        assert done.returncode == (0 if ok else 1), f"mk8s {words}: {done.returncode}\n{done.stdout}{done.stderr}"
        return done.stdout if ok else done.stderr

    def kubectl(self, *words: str, stdin: str = "") -> str:
        done = self.run([KUBECTL], *words, stdin=stdin)
        assert done.returncode == 0, f"kubectl {words}: {done.stderr}"
        return done.stdout

    def outcome(self, program: list[str], *words: str, stdin: str = "") -> tuple[int, str, str]:
        """Run a program and return its exit code, stdout and stderr, with "mk8s" replaced by "kubectl" in stderr."""
        done = self.run(program, *words, stdin=stdin)
        return done.returncode, done.stdout, done.stderr.replace("mk8s ", "kubectl ").replace('"mk8s"', '"kubectl"')

    def apply(self, *objects: dict[str, Any]) -> str:
        return self.mk8s("apply", "-f", "-", stdin="\n---\n".join(json.dumps(o) for o in objects))


@pytest.fixture(scope="module")
def commands(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Commands]:
    folder: Path = tmp_path_factory.mktemp("cli")
    store = Store(folder / "store", "etcd_raft")
    # No controller makes the default service account here, so its admission would refuse every pod.
    both = "--service-cluster-ip-range=10.96.0.0/16,fd00:10:96::/112"
    server = ApiServer(folder, store, Pki(folder / "pki"), "--disable-admission-plugins=ServiceAccount", both)
    try:
        store.start()
        server.start()
        yield Commands(server)
    finally:
        server.stop()
        store.stop()
