"""The main job on each runtime, as root and as a plain user: pull by name, run, reach through a Service, take down."""

import re

import pytest

SHORT = {("root", "native"), ("user", "native")}
#: For the PostgreSQL image, which has bash and psql. Its arguments are the host and port of each server.
CLIENT = r"""
exec 3<>/dev/tcp/$1/$2; printf 'GET / HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3
exec 3<>/dev/tcp/$3/$4; printf 'PING\r\n' >&3; head -n 1 <&3
PGPASSWORD=secret psql -h $5 -p $6 -U postgres -Atc "select 'answer ' || 6 * 7"
"""


@pytest.mark.parametrize(
    ("account", "runtime"),
    [
        pytest.param(name, runtime, marks=[pytest.mark.short] if (name, runtime) in SHORT else [])
        for runtime in ("native", "docker", "containerd")
        for name in ("root", "user")
    ],
    indirect=["account"],
)
def test_official_images_run_behind_services(guest, account, runtime):
    guest.run("docker rmi --force nginx redis postgres")
    manifests = "-f examples/01-hello.yaml -f /usr/local/lib/guest/applications.yaml"
    output = account.mk8s(f"up --runtime {runtime} {manifests}")
    print(output)
    page = re.search(r"service hello answers at (\S+)", output)[1]
    assert "Hello from hello-" in guest.run(f"curl -sS {page}").stdout
    if runtime == "docker" and not account.is_root:  # pods are on the engine's bridge, without cluster DNS
        assert "cluster DNS" in output
        ports = "127.0.0.1 31001 127.0.0.1 31002 127.0.0.1 31003"
        answers = guest.run(f"docker run --rm -i --network host postgres bash -es {ports}", stdin=CLIENT).stdout
    else:
        answers = account.mk8s(
            "exec -i deployment/postgres -- bash -es nginx 80 redis 6379 postgres 5432", stdin=CLIENT
        )
    assert answers.splitlines() == ["HTTP/1.1 200 OK", "+PONG", "answer 42"]
    assert account.mk8s("exec deployment/postgres -- stat -c %u /proc/1") == "999\n"
    assert '"GET / HTTP/1.0" 200' in account.mk8s("logs deployment/nginx")
