"""A plain user without subordinate ids runs real servers, follows the printed cures, and then gains such ids."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.e2e import servers
from tests.e2e.notes import CLAIM
from tests.e2e.plain_user import OWN_ETC
from tests.e2e.running import ROOT, Running, eventually

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.long,
    pytest.mark.root,
    pytest.mark.binary("unshare", "kubectl", "newuidmap", "busybox", "nginx", "pg_lsclusters", "redis-server"),
]

#: Holds a mount namespace with an /etc of its own, in which nobody has subordinate ids.
MACHINE = f"""{OWN_ETC}
: >/etc/subuid; : >/etc/subgid
echo; read end
"""
READY = {"nginx": "wget -qO- http://127.0.0.1/", "redis": "redis-cli ping", "postgres": "psql -c select"}
SECRET = {
    "apiVersion": "v1",
    "kind": "Secret",
    "metadata": {"name": "key", "namespace": "strict"},
    "stringData": {"key": "secret"},
}
STRICT = {
    "apiVersion": "v1",
    "kind": "Namespace",
    "metadata": {"name": "strict", "labels": {"pod-security.kubernetes.io/enforce": "restricted"}},
}
APP = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "app", "namespace": "strict"},
    "spec": {
        "terminationGracePeriodSeconds": 0,
        "securityContext": {"runAsNonRoot": True, "fsGroup": 2000, "seccompProfile": {"type": "RuntimeDefault"}},
        "volumes": [
            {"name": "key", "secret": {"secretName": "key", "defaultMode": 0o440}},
            {"name": "tmp", "emptyDir": {}},
        ],
        "containers": [
            {
                "name": "app",
                "image": "app:1",
                "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
                "resources": {"limits": {"memory": "100Mi"}},
                "readinessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1},
                "volumeMounts": [{"name": "key", "mountPath": "/key"}, {"name": "tmp", "mountPath": "/tmp"}],
            }
        ],
    },
}


@pytest.fixture
def machine():
    """Yield the default cluster of the user ``nobody``, and the prefix that runs a command as that machine's root."""
    with tempfile.TemporaryDirectory(prefix="mk8s-plain-", dir="/var/tmp") as home:
        shutil.chown(home, "nobody")
        environment = {**os.environ, "BASE": sys.base_prefix, "CODE": str(ROOT)}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        with subprocess.Popen(
            ["unshare", "--mount", "sh", "-c", MACHINE, "sh", home], env=environment, **pipes
        ) as holder:
            assert holder.stdout.readline()
            root = ("nsenter", f"--target={holder.pid}", "--mount", "env", f"HOME={home}", "USER=nobody")
            user = (*root, "setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
            cluster = Running(Path(home, "home"), "default", user)
            try:
                yield cluster, root
            finally:
                for log in cluster.home.path.glob("nodes/*/logs/pods/*/*/*.log"):  # shown if the test fails
                    print(log, log.read_text()[-1000:], sep="\n")
                cluster.down("--purge")
            assert not cluster.home.path.exists()


def server(name, user=None):
    container = {
        "name": name,
        "image": f"{name}:1",
        "securityContext": {"runAsUser": user},
        "startupProbe": {
            "exec": {"command": READY[name].split()},
            "periodSeconds": 1,
            "timeoutSeconds": 60,
            "failureThreshold": 300,
        },
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
    spec = {"containers": [container], "volumes": volumes}
    if name == "redis":
        spec["securityContext"] = {"fsGroup": 2000}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def replace(cluster, users):
    cluster.kubectl("delete", "pod", *users, timeout=180)
    cluster.apply(*(server(name, user) for name, user in users.items()))


def shell(cluster, pod, script):
    """Run a script in a pod until it succeeds, and return the words of its output."""
    namespace = "strict" if pod == "app" else "default"
    command = ("exec", "-n", namespace, pod, "--", "sh", "-ec", script)
    return eventually(lambda: cluster.kubectl_run(*command), f"{pod} runs: {script}", 180, interval=0.5).stdout.split()


def assert_data(cluster):
    assert shell(cluster, "postgres", "psql -Atc 'select word from notes'") == ["kept"]
    assert shell(cluster, "redis", "redis-cli -e get word; redis-cli -e save") == ["kept", "OK"]
    assert shell(cluster, "nginx", READY["nginx"]) == ["from", "nginx"]


def test_real_images_run_before_and_after_gaining_subordinate_ids(machine):
    cluster, root = machine
    archive = cluster.parent.parent / "images.tar"
    servers.write_images(archive)
    archive.chmod(0o644)
    cluster.up()
    cluster.mk8s("image", "load", str(archive))
    cluster.apply(STRICT, SECRET, *({**CLAIM, "metadata": {"name": name}} for name in READY), *map(server, READY))
    eventually(lambda: cluster.apply(APP), "the namespace has its service account")

    # An image with a USER needs no cure.
    cluster.kubectl("wait", "-n", "strict", "--for=condition=Ready", "pod/app", "--timeout=180s", timeout=200)
    look = "id -u; cat /key/key; echo; test -s /var/run/secrets/kubernetes.io/serviceaccount/token; cat /tmp/note"
    assert shell(cluster, "app", f"umask 077; echo kept >/tmp/note; {look}") == ["1001", "secret", "kept"]

    # The first cure: the user that the status and why name.
    users = {}
    for name in READY:

        def message(name=name):
            return cluster.get("pod", name)["status"]["containerStatuses"][0]["lastState"]["terminated"]["message"]

        def advice(name=name):
            return re.search(
                r"runAsUser:\s+(\d+).*doctor\s+--fix", cluster.mk8s("why", f"pod/{name}", check=False).stdout, re.DOTALL
            )

        status = eventually(message, f"{name} has failed", 180, interval=0.5)
        users[name] = int(eventually(advice, f"why names the user of {name}", 180)[1])
        assert f"runAsUser: {users[name]} (the image's user {name})" in status
    assert users == {"nginx": 101, "redis": 998, "postgres": 999}
    replace(cluster, users)
    shell(cluster, "postgres", "psql -c \"create table if not exists notes as select 'kept' as word\"")
    shell(cluster, "redis", "redis-cli -e set word kept")
    assert_data(cluster)

    # The second cure. Without a terminal, doctor prints the commands that it would give to sudo.
    assert "mk8s doctor --fix, then run mk8s down and mk8s up" in status
    printed = cluster.mk8s("doctor", "--fix", check=False)
    (command,) = set(re.findall(r"usermod --add-subuids \S+ --add-subgids \S+ \S+", printed.stdout + printed.stderr))
    subprocess.run([*root, "sh", "-c", command], check=True)
    cluster.mk8s("down")
    cluster.mk8s("up")

    assert shell(cluster, "app", f"{look}; id -G; stat -c %u /home/app /bin") == [
        "1001",
        "secret",
        "kept",
        "1001",
        "2000",
        "1001",
        "0",
    ]
    assert shell(cluster, "postgres", "psql -Atc 'select word from notes'; stat -c %u /data/base /bin") == [
        "kept",
        "999",
        "0",
    ]
    assert shell(cluster, "redis", "redis-cli -e get word; touch /data/new; stat -c %u:%g /data/new") == [
        "kept",
        "998:2000",
    ]

    # Now the images run as they are, on the same data.
    replace(cluster, dict.fromkeys(READY))
    assert_data(cluster)
    assert shell(cluster, "postgres", "id -u; stat -c %u /proc/1") == ["0", "999"]
