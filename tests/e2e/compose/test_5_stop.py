"""However the stack is stopped, nothing of it keeps running."""

import re
import sys

from tests.e2e.compose.journey import MARKS, Terminal, assert_only_images_are_left, running_containers
from tests.e2e.compose.pages import await_recovery
from tests.e2e.compose_stack import PROJECT, Composed, container_of, run
from tests.e2e.running import eventually

pytestmark = MARKS


def test_stopped_node_stops_its_pods(composed: Composed, workloads: None) -> None:
    composed.kubectl("delete", "deployment", "web", "--ignore-not-found")
    page = ("docker", "ps", "--quiet", "--filter=name=mk8s_web_page-node-2")
    assert run(*page)
    composed.shell("docker compose stop node-2 node-2-proxy")
    assert not run(*page)


def test_second_ctrl_c_leaves_nothing_running_and_loses_no_data(composed: Composed, workloads: None) -> None:
    on_node = '--overrides={"spec": {"nodeName": "node-1"}}'
    composed.kubectl("run", "slow-to-stop", "--image=mk8s.local/host", on_node, "--", "sleep", "9999")
    eventually(lambda: composed.get("pod", "slow-to-stop")["status"]["phase"] == "Running", "it runs", 240, interval=1)
    with Terminal(composed, "docker compose up") as terminal:
        terminal.shows("pki-1 exited")
        stopped = ("docker", "ps", "--filter=status=exited", f"--filter=name=^{PROJECT}-", "--format={{.Names}}")
        eventually(lambda: run(*stopped).split() == [container_of("pki")], "all run again", 240, interval=1)
        terminal.ctrl_c()
        eventually(lambda: re.search(r"node-1-1 +Stopping", terminal.output), "a node stops its pods", 240)
        terminal.second_ctrl_c()
        terminal.process.wait(240)
    eventually(lambda: not running_containers(), "nothing runs", 240, interval=1)
    assert not composed.kubeconfig.exists()
    composed.shell("docker compose up -d && docker compose up --wait")
    composed.kubectl("delete", "pod", "slow-to-stop", "--grace-period=1", "--wait=false")
    await_recovery(composed)


def test_system_prune_leaves_the_pods_running(composed: Composed, workloads: None) -> None:
    """It removes the build cache too, so it comes after the last build."""
    pages = ("docker", "ps", "--quiet", "--filter=name=_page-node-")
    before = run(*pages)
    assert "Total reclaimed space" in composed.shell("echo y | docker system prune")
    assert run(*pages) == before
    await_recovery(composed)


def test_readme_kills_the_scheduler_of_the_default_stack(composed: Composed) -> None:
    home = f"MK8S_HOME={composed.folder.parent}/home"
    output = composed.shell(f"env -u KUBECONFIG PYTHONPATH=$PWD {home} {sys.executable} -P -m minik8s kill scheduler")
    assert re.findall(r"(\S+) killed", output) == ["scheduler-0", "scheduler-1"]


def test_a_renamed_clone_finds_its_cluster_by_the_old_name(composed: Composed) -> None:
    renamed = Composed(composed.folder.rename(composed.folder.with_name("store")), composed.engine)
    try:
        assert "Pool overlaps" in renamed.shell("docker compose up --wait", check=False)
        assert f"{PROJECT}_pki" in renamed.shell("docker volume ls --filter label=com.docker.compose.volume=pki")
        renamed.shell("docker compose -p store down --volumes")
        renamed.shell(f"echo COMPOSE_PROJECT_NAME={PROJECT} >renamed.env")
        assert "node/node-1" in renamed.shell("docker compose --env-file renamed.env exec admin mk8s get nodes -o name")
    finally:
        (renamed.folder / "renamed.env").unlink(missing_ok=True)
        renamed.folder.rename(composed.folder)


def test_down_leaves_nothing(composed: Composed, workloads: None) -> None:
    """Pods run when it comes, on both nodes, and so does a load balancer."""
    assert len(run("docker", "ps", "--quiet", "--filter=label=minik8s.io/root-dir").split()) >= 4
    composed.shell("docker compose down --volumes")
    assert_only_images_are_left(composed)
