"""``mk8s up --registry``: real tools push to the real Distribution, and one name leads to it from everywhere."""

import contextlib
import os
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

import httpx
import pytest
import yaml

from minik8s.util.linux import netns
from tests.e2e import private_crio
from tests.e2e.plain_user import as_nobody
from tests.e2e.running import Running, eventually, plain_user
from tests.ports import free_port

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.root,
    pytest.mark.binary("buildah", "busybox", "docker-registry", "kubectl", "skopeo", "unshare"),
]

SKOPEO = ("skopeo", "--insecure-policy", "copy", "--src-tls-verify=false", "--dest-tls-verify=false")


@contextlib.contextmanager
def cluster_of(user):
    if user == "nobody":
        with as_nobody("pushed") as cluster:
            yield cluster
        return
    become = plain_user() if user == "plain" else contextlib.nullcontext(())
    # The path of containerd's socket would be too long below pytest's directory.
    with become as prefix, tempfile.TemporaryDirectory(prefix="mk8s-registry-") as folder:
        # Distribution would take Podman's variable for a setting of its own.
        cluster = Running(Path(folder, "home"), "pushed", (*prefix, "env", "REGISTRY_AUTH_FILE=/nonexistent"))
        try:
            yield cluster
        finally:
            cluster.down("--purge")
        assert not cluster.home.path.exists()


def push_with_buildah(image, folder):
    context = folder / "context"
    context.mkdir()
    shutil.copy("/bin/busybox", context)
    (context / "Dockerfile").write_text('FROM scratch\nCOPY busybox /\nCMD ["/busybox", "echo", "built"]\n')
    buildah = ["buildah", f"--root={folder}/storage", f"--runroot={folder}/run", "--storage-driver=vfs"]
    subprocess.run([*buildah, "build", "--isolation=chroot", f"--tag={image}", str(context)], check=True)
    subprocess.run([*buildah, "push", "--tls-verify=false", image], check=True)


def pod(name, image, *command, **fields):
    container = {"name": "main", "image": image, "command": list(command), **fields}
    spec = {"containers": [container], "restartPolicy": "Never", "terminationGracePeriodSeconds": 0}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def output_of(cluster, manifest):
    name = manifest["metadata"]["name"]
    cluster.apply(manifest)

    def has_ended():
        status = cluster.get("pod", name)["status"]
        assert "ErrImagePull" not in str(status), status
        return status["phase"] in ("Succeeded", "Failed")

    eventually(has_ended, f"{name} ends", 180)
    output = cluster.kubectl("logs", name)
    assert cluster.get("pod", name)["status"]["phase"] == "Succeeded", output
    return output


def push_from_everywhere(cluster, folder):
    """Push from the machine, copy that image from a pod, and run the copy."""
    registry = cluster.spec.registry_address
    push_with_buildah(f"{registry}/app:1", folder)
    copy = (f"docker://{registry}/app:1", f"docker://{registry}/copy:1")
    output_of(cluster, pod("pusher", "mk8s.local/host", *SKOPEO, "--tmpdir=/tmp", *copy))
    assert output_of(cluster, pod("copy", f"{registry}/copy:1")) == "built\n"


def test_a_plain_users_registry_has_one_name_and_lasts_as_long_as_the_cluster(tmp_path):
    port = free_port()
    registry = f"localhost:{port}"
    catalog = f"http://{registry}/v2/_catalog"
    hosting = ("configmap", "local-registry-hosting", "--namespace=kube-public")
    with cluster_of("plain") as cluster:
        assert f"the registry answers at {registry}" in cluster.up("--registry", f"--registry-port={port}").stdout
        announced = yaml.safe_load(cluster.get(*hosting)["data"]["localRegistryHosting.v1"])
        assert announced == dict.fromkeys(("host", "hostFromContainerRuntime", "hostFromClusterNetwork"), registry)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.2", port))
        push_from_everywhere(cluster, tmp_path)
        bind = f"import socket; socket.create_server(('', {port})); print('mine')"
        owner = pod("owner", "mk8s.local/host", "python3", "-c", bind, ports=[{"containerPort": port}])
        assert output_of(cluster, owner) == "mine\n"

        cluster.down()
        with socket.create_server(("127.0.0.1", port)):
            assert f"the registry's port {port} is in use" in cluster.up(check=False).stderr
        cluster.up()
        assert httpx.get(catalog, trust_env=False).json() == {"repositories": ["app", "copy"]}


@pytest.mark.parametrize(
    ("user", "runtime"),
    [
        ("root", "native"),
        pytest.param("root", "containerd", marks=pytest.mark.binary("containerd", "ctr", "runc")),
        pytest.param("nobody", "containerd", marks=pytest.mark.binary("containerd", "ctr", "runc", "newuidmap")),
        pytest.param("root", "docker", marks=pytest.mark.docker),
    ],
)
def test_every_runtime_gains_and_loses_a_registry_while_its_pods_run(user, runtime, tmp_path):
    with cluster_of(user) as cluster:
        cluster.up("--runtime", runtime)
        cluster.apply(pod("earlier", "mk8s.local/host", "sleep", "3600"))
        cluster.kubectl("wait", "--for=condition=Ready", "pod/earlier", "--timeout=180s", timeout=200)
        cluster.up("--registry", f"--registry-port={free_port()}")
        push_from_everywhere(cluster, tmp_path)
        url = f"http://{cluster.spec.registry_address}/v2/_catalog"
        stranger = ["setpriv", "--reuid=4242", "--regid=4242", "--clear-groups", "curl", "-qs", "--noproxy", "*", url]
        assert "DENIED" in subprocess.check_output(stranger, text=True)
        eventually(lambda: "copy" in cluster.kubectl("exec", "earlier", "--", "curl", "-sS", url), "it reaches it")

        cluster.mk8s("upgrade")
        assert cluster.get("pod", "earlier")["status"]["phase"] == "Running", cluster.logs()
        eventually(lambda: "copy" in cluster.kubectl("exec", "earlier", "--", "curl", "-sS", url), "it still does")
        assert httpx.get(url, trust_env=False).is_success, "root is still told from other accounts"

        cluster.up("--no-registry")
        assert "local-registry-hosting" not in cluster.kubectl("get", "configmaps", "--namespace=kube-public")
        with pytest.raises(httpx.ConnectError):
            httpx.get(url, trust_env=False)


if private_crio.BINARY:  # no package has CRI-O

    def test_crio_pulls_from_the_registry_once_it_has_the_lines_that_up_prints(tmp_path, request):
        drop_in = Path(f"/etc/containers/registries.conf.d/mk8s-test-{os.getpid()}.conf")
        request.addfinalizer(lambda: drop_in.unlink(missing_ok=True))

        @contextlib.contextmanager
        def started():
            with private_crio.private_crio() as crio, netns.entered(crio.network):
                cluster = Running(crio.folder / "home", "pushed")
                try:
                    yield cluster, cluster.up("--container-runtime-endpoint", crio.endpoint, "--registry", check=False)
                finally:
                    cluster.mk8s("down", "--purge", f"--name={cluster.name}", check=False)

        with started() as (_, refused):
            assert "CRI-O would not pull from the registry" in refused.stderr
            drop_in.write_text(refused.stderr.partition("mk8s.conf:")[2])
        with started() as (cluster, result):
            assert result.returncode == 0, result.stderr
            push_from_everywhere(cluster, tmp_path)
