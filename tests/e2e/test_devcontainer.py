"""The README's first command, the course and the tests work in ``.devcontainer``, as the reference CLI starts it."""

import json
import os
import shlex
import ssl
from pathlib import Path

import pytest

from tests.e2e.compose_stack import BASE, MARKS, OWNER, PROJECT, Composed, fresh_clone, run

pytestmark = [*MARKS, pytest.mark.binary("npm"), pytest.mark.xdist_group("devcontainer")]

#: The last version for Debian 12's Node.js.
CLI = "@devcontainers/cli@0.83.0"
WORKSPACE = f"/workspaces/{PROJECT}"


def download_in(clone: Composed, container: str, script: str) -> None:
    """Run a script among a container's files, but in this machine's network: the engine has no route out."""
    certificates = os.environ.get("SSL_CERT_FILE") or ssl.get_default_verify_paths().cafile
    for source, target in (("/etc/resolv.conf", "/etc/resolv.conf"), (certificates, "/tmp/certificates")):
        write = ("docker", f"--host={clone.engine.host}", "exec", "--interactive", container, "tee", target)
        run(*write, stdin=Path(source).read_text())
    variables = [f"{name}={value}" for name, value in os.environ.items() if name.lower().endswith("_proxy")]
    variables += [
        "SSL_CERT_FILE=/tmp/certificates",
        "PIP_CERT=/tmp/certificates",
        "PATH=/usr/local/bin:/usr/sbin:/usr/bin",
    ]
    pid = clone.run("docker", "inspect", "--format={{.State.Pid}}", container).strip()
    clone.engine.run_outside_its_network(
        "nsenter", f"--target={pid}", "--mount", "--pid", "env", "-i", *variables, "sh", "-ec", script
    )


@pytest.fixture(scope="module")
def terminal(tmp_path_factory: pytest.TempPathFactory):
    """A function that runs a script in the dev container, and returns what it shows."""
    folder = tmp_path_factory.mktemp("devcontainer")
    run("npm", "install", "--prefix", str(folder), "--no-audit", "--no-fund", "--ignore-scripts", CLI)
    cli = str(folder / "node_modules/.bin/devcontainer")
    with fresh_clone(folder) as clone:
        run("cp", "--archive", "tests", str(clone.folder))
        run("chown", "-R", f"{OWNER}:{OWNER}", str(clone.folder))
        # The CLI gives the container's user the ids of whoever runs it, but never root's.
        dockerfile = clone.folder / ".devcontainer/Dockerfile"
        dockerfile.write_text(dockerfile.read_text().replace("--uid 1000", f"--uid {OWNER}"))
        clone.run("docker", "run", "--detach", "--name=base", BASE, "sleep", "infinity")
        download_in(clone, "base", (clone.folder / ".devcontainer/install-packages.sh").read_text())
        clone.shell(f"docker commit base {BASE}; docker rm --force base")

        place = ("--workspace-folder=.", f"--user-data-folder={folder}/data")
        container = json.loads(clone.run(cli, "up", *place))["containerId"]
        install = f"cd {WORKSPACE} && MK8S_EXTRA=dev ./mk8s --help >/dev/null"
        download_in(clone, container, f"runuser --user dev -- sh -c {shlex.quote(install)}")
        yield lambda script: clone.run(cli, "exec", *place, "bash", "-ec", f"exec 2>&1 </dev/null\n{script}")


def test_the_first_command_serves_its_page_to_a_plain_user(terminal) -> None:
    assert terminal("id -un; pwd").split() == ["dev", WORKSPACE]
    shown = terminal("./mk8s up -f examples/01-hello.yaml")
    assert "service hello answers at http://127.0.0.1:30080/" in shown
    checks = " ".join(terminal("MK8S_DOCTOR_NETWORK=no mk8s doctor").split())
    for name in ("user namespaces", "node network", "subordinate ids", "image storage"):
        assert f"ok {name}" in checks
    assert "Hello" in terminal("curl --retry 10 --retry-all-errors http://127.0.0.1:30080/")
    terminal("mk8s down --purge")


def test_the_course_starts(terminal) -> None:
    terminal("mk8s learn start")
    assert "hello.yaml" in terminal("find ~/mk8s-course -name hello.yaml")
    terminal("mk8s learn stop")


def test_the_tests_run(terminal) -> None:
    files = "tests/apimachinery/test_duration.py tests/e2e/test_smoke.py"
    assert " passed" in terminal(f"./mk8s test -n 0 {files}")
