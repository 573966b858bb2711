"""A cluster with a Service range of its own, and what ``up`` says when it is run again."""

import re
import shlex
from pathlib import Path

import pytest

from tests.e2e.running import LAUNCHER, Running, eventually, record

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.long, pytest.mark.binary("kubectl")]

CALL_API = "curl -sSf -m 20 --cacert /var/run/secrets/kubernetes.io/serviceaccount/ca.crt https://{}/version"


def test_chosen_range_is_served_and_kept_and_a_changed_proxy_is_applied_as_advised(mine: Running, monkeypatch) -> None:
    mine.up("--service-cidr", "172.20.8.0/22")
    mine.kubectl("run", "client", "--image=mk8s.local/host", "--", "sleep", "9999")
    for host in ("172.20.8.1", "kubernetes.default"):
        command = CALL_API.format(host).split()
        eventually(lambda: "gitVersion" in mine.kubectl("exec", "client", "--", *command), host)  # noqa: B023
    assert mine.get("-n", "kube-system", "service", "kube-dns")["spec"]["clusterIP"] == "172.20.8.10"

    refused = mine.up("--service-cidr", "172.21.0.0/16", check=False)
    assert refused.returncode
    assert "was made with the Service range 172.20.8.0/22" in refused.stderr

    monkeypatch.setenv("ALL_PROXY", "http://user:secret@127.0.0.1:9")
    again = mine.up()
    output = again.stdout + again.stderr
    assert "secret" not in output
    program, *arguments = shlex.split(re.search(r"ALL_PROXY .*pods: (.*)", output)[1])
    assert Path(program).name == LAUNCHER.name
    mine.mk8s(*arguments)
    assert b"ALL_PROXY=http://user" in Path(f"/proc/{record(mine.home, 'kubelet-node-1').pid}/environ").read_bytes()
    assert mine.get("pod", "client")["status"]["containerStatuses"][0]["restartCount"] == 0
    again = mine.up()
    assert "ALL_PROXY" not in again.stdout + again.stderr

    mine.down()
    for file in mine.home.path.glob("cluster.json*"):
        file.unlink()
    mine.up("--nodes", "1")
    assert mine.spec.service_cidr == "172.20.8.0/22", "a lost spec gets the range of the data"
