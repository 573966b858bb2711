"""The front door on arm64 with pages of 16 KiB. Emulation is slow, so one cluster shows several things."""

import json
import re

import pytest

from tests.guest import vm
from tests.guest.architectures import ARM64


@pytest.fixture(scope="module")
def guest():
    with vm.running(ARM64) as guest:
        assert guest.run("uname -m; getconf PAGESIZE").stdout.split() == ["aarch64", "16384"]
        yield guest


def nginx(name, seccomp):
    container = {"name": "main", "image": "nginx", "readinessProbe": {"httpGet": {"port": 80}, "periodSeconds": 1}}
    spec = {"containers": [container], "securityContext": {"seccompProfile": {"type": seccomp}}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def run_the_first_example(guest, account, options=""):
    output = account.mk8s(f"up {options} -f examples/01-hello.yaml", timeout=3600)
    print(output)
    page = re.search(r"service hello answers at (\S+)", output)[1]
    assert "Hello from hello-" in guest.run(f"curl -sS {page}").stdout


@pytest.mark.parametrize("account", ["root", "user"], indirect=True)
def test_example_pull_exec_and_seccomp(guest, account):
    print(account.mk8s("doctor"))  # it exits with 1 if pods cannot run
    run_the_first_example(guest, account)

    # Of the index's platforms, only the image for arm64 has nginx.
    pods = [nginx("filtered", "RuntimeDefault"), nginx("unconfined", "Unconfined")]
    account.mk8s("apply -f -", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
    account.mk8s("wait --for=condition=Ready pod/filtered pod/unconfined --timeout=5m", timeout=3600)
    assert account.mk8s("exec -i filtered -- sh", stdin="uname -m") == "aarch64\n"

    refusal = account.mk8s("exec filtered -- unshare --user true", check=False)
    assert "unshare failed: Operation not permitted" in refusal
    assert account.mk8s("exec unconfined -- unshare --user echo allowed") == "allowed\n"


@pytest.mark.parametrize("account", ["user"], indirect=True)
def test_example_on_docker(guest, account):
    run_the_first_example(guest, account, "--runtime docker")
    assert "mk8s_" in guest.run("docker ps --format {{.Names}}").stdout
