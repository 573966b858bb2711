"""The kubelet reads a node's files through its extraMounts."""

from pathlib import Path

import pytest

from minik8s.images import references
from minik8s.kubelet import nodeview
from minik8s.kubelet.container.security import _seccomp
from minik8s.kubelet.cri.native.imagestore import hosts
from minik8s.kubelet.kuberuntime.imagemanager import _node_auths
from minik8s.kubelet.manifests import sources
from tests.apiserver.harness import Pki


@pytest.fixture(params=["file", "directory"])
def mount(request, tmp_path):
    """Return a function that gives the node a file, by a mount of that file or of its directory."""
    mounts = {}

    def add(path, text):
        target = Path(path)
        source = tmp_path / str(len(mounts)) / ("source" if request.param == "file" else target.name)
        source.parent.mkdir()
        source.write_text(text)
        mounts.update({path: source} if request.param == "file" else {str(target.parent): source.parent})
        nodeview.configure(mounts, tmp_path / "root")
        return source

    yield add
    nodeview.configure({}, None)


def test_seccomp_profile(mount, tmp_path):
    source = mount("/var/lib/kubelet/seccomp/profiles/open.json", "{}")
    profiles = tmp_path / "root/seccomp"
    assert _seccomp({"type": "Localhost", "localhostProfile": "profiles/open.json"}, profiles) == f"localhost/{source}"
    assert _seccomp({"type": "Localhost", "localhostProfile": "own"}, profiles) == f"localhost/{profiles}/own"


def test_registry_mirror_and_its_ca(mount):
    mount("/etc/containerd/certs.d/registry.test/hosts.toml", '[host."https://mirror.test"]\nca = "/certs/ca.pem"')
    authority = mount("/certs/ca.pem", "")
    [mirror], _ = hosts.servers(references.parse("registry.test/web"))
    assert (mirror.url, mirror.authorities) == ("https://mirror.test/v2", (str(authority),))


def test_trusted_ca(mount, tmp_path):
    before = hosts.Endpoint("").tls().cert_store_stats()["x509"]
    mount("/etc/ssl/certs/company.pem", Pki(tmp_path / "pki").ca.read_text())
    _, server = hosts.servers(references.parse("registry.test/web"))
    assert server.tls().cert_store_stats()["x509"] == before + 1


def test_registry_logins(mount):
    mount("/var/lib/kubelet/config.json", '{"auths": {"registry.test": {"username": "u"}}}')
    assert _node_auths() == {"registry.test": {"username": "u"}}


def test_static_pods(mount, tmp_path):
    source = mount("/etc/kubernetes/manifests/web.yaml", "kind: Pod")
    assert sources.from_mounts(str(tmp_path / "manifests")) == {str(source): b"kind: Pod"}
