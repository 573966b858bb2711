"""The image runs without Compose, and on an older engine."""

import os
import re

import pytest

from minik8s.kubelet.network.namespaces import entered
from tests.e2e.compose.journey import MARKS, Terminal, assert_only_images_are_left, curl
from tests.e2e.compose_stack import IMAGE, PROJECT, Composed, run
from tests.e2e.private_engine import private_engine
from tests.e2e.running import ROOT, eventually
from tests.runner.pinned import OLDEST_SUITE, docker_path

pytestmark = MARKS


def test_the_image_alone_is_a_cluster_of_one_node(clone: Composed) -> None:
    with Terminal(clone, "docker run --privileged -p 127.0.0.1:6443:6443 mk8s.local/minik8s") as terminal:
        terminal.shows("docker stop")
        export, stop = re.findall(r"(?m)^  (docker .*)", terminal.output)
        clone.shell(export)
        clone.kubectl("apply", "-f", str(ROOT / "examples/01-hello.yaml"))
        clone.kubectl("rollout", "status", "deployment/hello", "--timeout=80s")
        clone.kubeconfig.unlink()
        assert clone.shell(f"docker exec {stop.split()[-1]} stat -f -c %T /var/lib/mk8s").strip() != "overlayfs"
        clone.shell(f"{stop} -t 60")  # for a busy machine
        assert terminal.process.wait(120) == 0
    clone.shell(f"docker rm --volumes {stop.split()[-1]}")


@pytest.mark.parametrize("user", ["0", "1000"])
def test_the_readmes_first_command_shows_its_page_in_an_unprivileged_container(clone: Composed, user: str) -> None:
    script = (
        "mkdir /tmp/www; echo mine >/tmp/www/index.html; mk8s up -f examples/01-hello.yaml; "
        "curl -sS http://127.0.0.1:30080/; cat /tmp/www/index.html"
    )
    options = [f"--user={user}", "--env=MK8S_HOME=/tmp/mk8s", f"--volume={ROOT}/examples:/examples:ro"]
    shown = clone.run("docker", "run", "--rm", *options, IMAGE, "sh", "-ec", f"exec 2>&1; {script}")
    assert "containers are plain processes" in shown
    assert "service hello answers at http://127.0.0.1:30080/" in shown
    assert re.search(r"<h1>Hello from hello-.*\nmine$", shown.strip()), shown


def test_the_course_keeps_the_learners_files_on_the_host(clone: Composed, tmp_path) -> None:
    start = 'docker run -d --privileged --name course -v "$HOME/mk8s-course:/root/mk8s-course" mk8s.local/minik8s'
    clone.shell(f"HOME={tmp_path}; mkdir -p ~/mk8s-course; {start}")
    try:
        typed = "mk8s learn start && kubectl version --client; exit\n"
        run("script", "-qec", "docker exec -it course bash", os.devnull, stdin=typed, timeout=600)
    finally:
        clone.shell("docker rm --force --volumes course")
    assert list(tmp_path.glob("mk8s-course/**/hello.yaml"))


@pytest.fixture(scope="module")
def oldest_engine() -> None:
    """Download it before the test enters the engine's network, which has no route out."""
    docker_path(OLDEST_SUITE)


@pytest.mark.usefixtures("oldest_engine")
def test_small_stack_on_the_oldest_engine(clone: Composed) -> None:
    """That is Docker 20.10 in Debian 12, with the classic image store."""
    with private_engine(suite=OLDEST_SUITE) as engine, entered(engine.network):
        stack = Composed(clone.folder, engine)
        clone.shell(f"docker save {IMAGE} | docker --host={engine.host} load")
        stack.shell("docker compose -f docker-compose.yml -f small.yml up --wait")
        stack.shell("docker compose exec admin mk8s apply -f examples/01-hello.yaml")
        eventually(lambda: "Hello" in curl("http://127.0.0.1:30080/"), "the page", 240, interval=0.5)
        anonymous = [name for name in stack.shell("docker volume ls -q").split() if not name.startswith(PROJECT)]
        assert not anonymous, stack.run("docker", "ps", "--all", f"--filter=volume={anonymous[0]}")
        stack.shell("docker compose run --rm pki")
        stack.check_logs()
        stack.shell("docker compose kill")
        eventually(lambda: not stack.shell("docker ps --quiet"), "nothing runs", 240, interval=0.5)
        stack.shell("docker compose down")
        assert re.search(r"Local Volumes +[1-9]", stack.shell("docker system df"))
        assert "Local Volumes space usage" in stack.shell("docker system df -v")
        stack.shell("docker compose down --volumes")
        assert_only_images_are_left(stack)
