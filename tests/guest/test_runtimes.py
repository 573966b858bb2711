"""The main job on each runtime, as root and as a plain user: pull by name, run, reach through a Service, take down."""

import re

import pytest

SHORT = {("root", "native"), ("user", "native"), ("root", "docker")}
#: Run in the PostgreSQL pod, whose image has bash and psql.
CLIENT = r"""
exec 3<>/dev/tcp/nginx/80; printf 'GET / HTTP/1.0\r\n\r\n' >&3; head -n 1 <&3
exec 3<>/dev/tcp/redis/6379; printf 'PING\r\n' >&3; head -n 1 <&3
PGPASSWORD=secret psql -h postgres -U postgres -Atc "select 'answer ' || 6 * 7"
stat -c 'server runs as %u' /proc/1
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
    answers = account.mk8s("exec -i deployment/postgres -- bash -e", stdin=CLIENT).splitlines()
    assert answers == ["HTTP/1.1 200 OK", "+PONG", "answer 42", "server runs as 999"]
    assert '"GET / HTTP/1.0" 200' in account.mk8s("logs deployment/nginx")
