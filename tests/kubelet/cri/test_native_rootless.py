"""The native runtime of an unprivileged user: a real one (nobody), in a process of its own."""

import os
from pathlib import Path

import orjson
import pytest

from tests.kubelet.cri.plain_user import as_nobody, interpreter
from tests.kubelet.cri.plain_user import home as home

pytestmark = [pytest.mark.root, pytest.mark.binary("setpriv"), pytest.mark.binary("unshare")]

REPOSITORY = Path(__file__).parents[3]
# A user namespace in which no further one may be made, and no capability is left: what a locked-down machine gives.
LOCKED = ["unshare", "--user", "--map-root-user", "sh", "-c"]
LOCK = 'echo 0 > /proc/sys/user/max_user_namespaces && exec setpriv --bounding-set=-all --inh-caps=-all "$@"'


def run(home: Path, wrapper: list[str], script: str) -> dict[str, object]:
    command = [*wrapper, interpreter(), str(home / "script.py"), str(home / "code"), str(home / "home"), script]
    done = as_nobody(command)
    assert done.returncode == 0, done.stderr
    return orjson.loads(done.stdout)


def test_rootless_containers_have_their_own_filesystem_and_pid_namespace(home: Path) -> None:
    script = (
        "id -u; hostname; cat /volume/file; echo; echo x > /written && cat /written; "
        f"ls -A {home}/home 2>/dev/null | wc -l; ps -e | wc -l; i=0; while [ $i -lt 100000 ]; do i=$((i+1)); done; echo done"
    )
    said = run(home, [], script)
    status = said["status"]
    assert isinstance(status, dict)
    assert status["RuntimeReady"] == [True, "not root: pods share the host's network and have no CPU or process limits"]
    assert status["NetworkReady"] == [True, ""]
    log = said["log"]
    assert isinstance(log, list)
    assert log[:5] == ["0", "mine", "from a volume", "x", "0"]
    assert int(log[5]) < 8
    assert (said["exec"], said["tty"], said["exit"], said["left"]) == (["hello\n", "", 3], "tty\r\n", 137, [])
    used = said["used"]
    assert isinstance(used, list)
    assert min(used) > 0, "processor time and memory are told by its processes"
    assert said["refused"] == "can't set `spec.hostUsers: false`, runtime does not support user namespaces"
    assert not os.path.exists("/written")


def test_without_user_namespaces_containers_are_plain_processes_and_status_reports_it(home: Path) -> None:
    script = "echo $GREETING; ls -A | wc -l; test -e /volume || echo no volumes; echo done"
    said = run(home, [*LOCKED, LOCK, "lock"], script)
    status = said["status"]
    assert isinstance(status, dict)
    ready, note = status["RuntimeReady"]
    assert ready is True
    assert "containers are plain processes without volumes" in note
    assert said["log"] == ["hello", "0", "no volumes", "done"]
    assert (said["exec"], said["tty"], said["exit"], said["left"]) == (["hello\n", "", 3], "tty\r\n", 143, [])
