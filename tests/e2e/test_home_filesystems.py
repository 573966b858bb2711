"""Images are pulled, built and run wherever the home directory lies. Where they cannot, ``up`` refuses to start."""

import contextlib
import json
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from tests.e2e.plain_user import SOMEBODY
from tests.e2e.running import ROOT, Running, eventually
from tests.kubelet.images import sharing
from tests.kubelet.images.filesystems import FUSE, LIST, LISTING, demanding_image, mounted

pytestmark = [pytest.mark.cluster, pytest.mark.root, pytest.mark.binary("busybox", "newuidmap", "setpriv", "unshare")]
each_user = pytest.mark.parametrize("user", ["root", "nobody"])


@contextlib.contextmanager
def at_home_on(kind, user):
    """Yield a cluster, for the block to start, of a user whose home directory is on a new file system."""
    with tempfile.TemporaryDirectory(prefix="mk8s-home-", dir="/var/tmp") as top, mounted(kind, Path(top, "h")) as home:
        Path(top).chmod(0o755)
        prefix = ["env", "-u", "MK8S_IMAGE_CACHE", "-u", "XDG_CACHE_HOME", "-u", "XDG_DATA_HOME"]
        if user == "nobody":
            shutil.chown(home, user)
            prefix += [
                f"BASE={sys.base_prefix}",
                f"CODE={ROOT}",
                "unshare",
                "-m",
                "sh",
                "-c",
                SOMEBODY,
                "sh",
                top,
                "env",
            ]
        cluster = Running(home / ".mk8s", "home", (*prefix, f"HOME={home}"))
        try:
            yield cluster
        finally:
            cluster.mk8s("down", "--name", cluster.name, "--purge")
        assert not cluster.home.path.exists()


def output(cluster, name, image, script):
    cluster.mk8s("run", name, "--restart=Never", f"--image={image}", "--", "sh", "-c", script)

    def has_ended():
        return cluster.kubectl("get", "pod", name, "-o=jsonpath={.status.phase}") in ("Succeeded", "Failed")

    eventually(has_ended, f"{name} has ended", 120, interval=0.5)
    return cluster.kubectl("logs", name).strip()


@each_user
@pytest.mark.parametrize("kind", ["overlayfs", "tmpfs", FUSE])
def test_pulled_and_built_images_run_without_advice(kind, user):
    with at_home_on(kind, user) as cluster, sharing.serving({"1": demanding_image()}) as registry:
        home = cluster.parent.parent
        base = f"localhost:{registry.port}/app:1"
        (home / "cluster.yaml").write_text(f"registries: ['localhost:{registry.port}']")
        (home / "source").mkdir()
        (home / "source/added").write_text("built")
        started = cluster.up("--config", str(home / "cluster.yaml"))
        assert "image" not in started.stdout + started.stderr
        assert output(cluster, "pulled", base, LIST) == LISTING
        cluster.mk8s("image", "build", str(home / "source"), "--tag=built:1", f"--from={base}", "--to=/app")
        script = f"{LIST}\nbusybox rm -r /srv && mkdir /srv && ls /srv && cat /app/added"
        assert output(cluster, "built", "built:1", script) == f"{LISTING}\nbuilt"
        assert not list(home.rglob(".mk8s-check-*"))


def test_an_oom_kill_says_that_written_files_count_where_they_are_kept_in_memory():
    with at_home_on("overlayfs", "root") as cluster:
        cluster.up()
        container = {"name": "writer", "resources": {"limits": {"memory": "16Mi"}}}
        overrides = ("--override-type=strategic", "--overrides", json.dumps({"spec": {"containers": [container]}}))
        write = ("dd", "if=/dev/zero", "of=/large", "bs=1M", "count=64")
        cluster.mk8s("run", "writer", "--restart=Never", "--image=mk8s.local/host", *overrides, "--", *write)
        cluster.kubectl("wait", "pod/writer", "--for=jsonpath={.status.phase}=Failed", "--timeout=120s")
        ended = cluster.kubectl("get", "pod", "writer", "-o=jsonpath={.status.containerStatuses[0].state.terminated}")
        assert json.loads(ended)["reason"] == "OOMKilled"
        assert "write to an emptyDir" in json.loads(ended)["message"]


@pytest.mark.binary("bindfs")
def test_a_file_system_without_owners_gets_a_new_cluster_only_on_request(monkeypatch):
    with at_home_on("fuse-without-owners", "root") as cluster:
        refused = cluster.mk8s("up", "--name", cluster.name, check=False)
        assert refused.returncode == 1
        assert "MK8S_ALLOW_UNSUPPORTED=1" in refused.stderr
        assert not cluster.home.path.exists()
        diagnosed = cluster.mk8s("doctor", check=False)
        with monkeypatch.context() as allowed:
            allowed.setenv("MK8S_ALLOW_UNSUPPORTED", "1")
            created = cluster.up()
        cluster.mk8s("down", "--name", cluster.name)
        for done in (refused, diagnosed, created, cluster.up()):
            assert "failed (files do not keep their owners)" in done.stdout + done.stderr
            assert "set MK8S_HOME to a directory on ext4" in done.stdout + done.stderr


@pytest.mark.parametrize(
    ("kind", "report"), [("overlayfs", "ok image storage"), ("ramfs", "failed (a layer cannot be unpacked")]
)
def test_doctor_tries_with_the_ids_of_a_plain_users_nodes(kind, report):
    with at_home_on(kind, "nobody") as cluster:
        assert report in " ".join(cluster.mk8s("doctor", check=False).stdout.split())
        assert list(cluster.parent.parent.iterdir()) == []
