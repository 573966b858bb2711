"""``mk8s`` in the container ``admin``, which is all that a user with Docker alone has."""

import os
import re
import subprocess
from functools import partial

import pytest

from tests.e2e.compose.journey import MARKS, Terminal, curl, in_admin
from tests.e2e.compose_stack import Composed, container_of, run
from tests.e2e.running import eventually
from tests.waiting import holds

pytestmark = MARKS


@pytest.mark.parametrize(
    ("command", "alternative"),
    [
        ("dev scheduler-0", "-f docker-compose.yml -f source.yml up -d"),
        ("upgrade", "up --build --wait"),
        ("down --name compose", "stop"),
        ("node remove node-2", "stop node-2 node-2-proxy"),
    ],
)
def test_admin_refuses_first_and_names_what_works_with_docker_alone(
    composed: Composed, command: str, alternative: str
) -> None:
    output = in_admin(command)
    assert output.startswith("error: this needs docker compose"), output
    assert output.endswith(f": docker compose {alternative}\nexit 1\n"), output


def test_node_add_in_admin_declares_the_node(composed: Composed) -> None:
    override = composed.folder / "docker-compose.override.yml"
    try:
        output = in_admin("node add")
        assert output.endswith("docker compose up -d\nnode/node-3 declared\nexit 0\n"), output
        assert "node-3-proxy" in override.read_text()
    finally:
        override.unlink(missing_ok=True)


def test_doctor_and_status_in_admin_describe_the_cluster_and_not_the_container(composed: Composed) -> None:
    def check() -> None:  # on a busy machine, a probe may time out
        output = in_admin("doctor && mk8s status")
        assert output.startswith("ok       Docker engine\nok       cluster compose\n"), output
        assert "\nok       NetworkPolicy: " in output
        assert "\nskipped  published port: ports are published on your machine" in output
        assert "\nthe machine was not checked" in output
        assert output.endswith("exit 0\n"), output
        assert "export KUBECONFIG=$PWD/kubeconfig " in output

    holds(check, 120, interval=1)


def test_dashboard_in_admin_answers_on_loopback_only_with_its_secret(composed: Composed) -> None:
    with Terminal(composed, "docker compose exec admin mk8s dashboard") as dashboard:
        dashboard.shows("http://127.0.0.1:18001/")
        try:
            address = re.search(r"http://127.0.0.1:18001/\S*", dashboard.output)[0]
            status = partial(curl, "--output", os.devnull, "--write-out", "%{http_code}")
            eventually(lambda: status(address) == status(f"{address}lib/vue.js") == "200", "the page is served")
            eventually(lambda: status("http://127.0.0.1:18001/") == "403", "the secret is required")
        finally:
            processes = run("docker", "top", container_of("admin"), "-o", "pid,args")
            composed.engine.kill(*re.findall(r"(?m)^ *(\d+) .*mk8s dashboard", processes))


def test_an_edit_runs_without_a_rebuild(composed: Composed) -> None:
    """And until then, commands say that the image is out of date, as they do after ``git pull``."""
    source = composed.folder / "scheduler/options.py"
    original = source.read_text()
    source.write_text(f"{original}print('edited')\n")
    index = composed.folder / ".git/index"
    index.parent.mkdir()
    index.touch()
    scheduler = ("run", "--rm", "--no-deps", "-T", "scheduler-0", "python", "-m", "minik8s.scheduler", "--help")
    try:
        assert composed.compose("-f", "docker-compose.yml", "-f", "source.yml", *scheduler).startswith("edited\n")
        eventually(lambda: "docker compose up --build --wait" in in_admin("version --client"), "the warning", 120)
    finally:
        source.write_text(original)
        index.unlink()
        index.parent.rmdir()
    eventually(lambda: "Warning" not in in_admin("version --client"), "the warning has gone", 120, interval=1)


def test_edit_opens_an_editor(composed: Composed) -> None:
    command = ["script", "-qefc", "docker compose exec admin mk8s edit namespace default", os.devnull]
    with subprocess.Popen(command, cwd=composed.folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as terminal:
        screen = b""
        while b"apiVersion" not in screen and (data := terminal.stdout.read1()):
            screen += data
        assert b"GNU nano" in screen
        assert b"no changes made" in terminal.communicate(b"\x18", timeout=120)[0]  # Ctrl-X
