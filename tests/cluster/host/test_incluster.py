"""A program's files on machines that differ from this one, each imitated in a mount namespace."""

import subprocess
import sys

import pytest

from minik8s.cluster.host.incluster import InCluster

ENTER = """
import os, sys
from minik8s.cluster.host import nsenter
from minik8s.cluster.host.incluster import InCluster
account = {"token": "ours"} if sys.argv[1] else {}
config = InCluster("https://10.0.0.1:6443", account=account, nameserver="10.96.0.10", namespace="shop",
                   machine_kubeconfig="/the/clusters")
nsenter.execute(["sh", "-c", sys.argv[2]], nsenter.enter({}, "node-1", config, os.environ), "node-1")
"""
OWN_FILES = "mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /etc; touch /etc/resolv.conf"
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"


def run(home, before, script, *, account="", after="", prefix=("unshare", "--mount")):
    """Run a script as the program, between two on the machine."""
    machine = f'{before}\n"$@"\n{after}'
    command = [*prefix, "sh", "-ec", machine, "sh", sys.executable, "-c", ENTER, account, script]
    variables = {"HOME": str(home), "PATH": "/usr/bin:/bin"}
    return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120)


@pytest.mark.root
@pytest.mark.parametrize(("account", "token"), [("", "none"), ("yes", "ours")])
def test_the_token_of_a_ci_jobs_pod_is_hidden_and_other_secrets_are_not(tmp_path, account, token):
    before = f"{OWN_FILES}; mkdir -p $(dirname {TOKEN}); echo theirs >{TOKEN}; echo password >/run/secrets/db"
    done = run(
        tmp_path, before, f"cat /run/secrets/db {TOKEN} || printf none; echo", account=account, after=f"cat {TOKEN}"
    )
    assert done.stdout.split() == ["password", token, "theirs"], done.stderr


@pytest.mark.root
def test_names_go_to_the_clusters_dns_also_after_systemd_resolved_has_replaced_its_file(tmp_path):
    before = f"""{OWN_FILES}; mkdir /run/resolve; echo search corp >/run/resolve/stub
        ln -sf ../run/resolve/stub /etc/resolv.conf; echo 'hosts: resolve [!UNAVAIL=return] dns' >/etc/nsswitch.conf"""
    script = "cd /run/resolve; echo new >new; mv new stub; cat /etc/resolv.conf /etc/nsswitch.conf"
    done = run(tmp_path, before, script, after="cat /etc/resolv.conf")
    assert (
        done.stdout == "nameserver 10.96.0.10\nsearch shop.svc.cluster.local svc.cluster.local cluster.local corp\n"
        "options ndots:5\nhosts: files dns\nnew\n"
    ), done.stderr


@pytest.mark.root
def test_without_namespaces_a_service_account_is_refused(tmp_path):
    prefix = ("unshare", "--user", "--map-root-user")
    before = "for kind in user mnt; do echo 0 >/proc/sys/user/max_${kind}_namespaces; done"
    assert run(tmp_path, before, "echo $KUBECONFIG", prefix=prefix).stdout == "/the/clusters\n"
    done = run(tmp_path, before, "echo ran", account="yes", prefix=prefix)
    assert done.stdout == ""
    assert "cannot get a service account's files" in done.stderr


@pytest.mark.parametrize(("inherited", "start"), [("", "127.0.0.1,"), (".corp", ".corp,127.0.0.1,")])
def test_no_http_proxy_gets_the_requests_for_the_cluster(inherited, start):
    config = InCluster("https://10.0.0.1:6443", networks=["10.96.0.0/16"])
    variables = config.environment("kubeconfig", {"no_proxy": inherited})
    assert variables["NO_PROXY"].startswith(start)
    assert {"10.0.0.1", ".svc", "10.96.0.0/16"} < set(variables["no_proxy"].split(","))
