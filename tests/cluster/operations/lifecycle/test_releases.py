"""A release is downloaded once, verified, and never replaced by another."""

import hashlib
import io
import shutil
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import releases
from minik8s.cluster.operations.lifecycle.up import UpOptions, request, up
from minik8s.cluster.progress import Progress

QUIET = Progress(quiet=True)
SCHEDULER = f"v1.31.4/bin/{releases.target()}/kube-scheduler"


def publish(binary, version):
    binary.parent.mkdir(parents=True, exist_ok=True)
    binary.write_text(f"#!/bin/sh\necho Kubernetes {version}\n")
    binary.with_suffix(".sha256").write_text(hashlib.sha256(binary.read_bytes()).hexdigest())


@pytest.fixture
def site(tmp_path, monkeypatch):
    """The directory of a download site that has v1.31.4."""
    folder = tmp_path / "site"
    for name in ("kube-apiserver", "kube-scheduler", "kube-controller-manager"):
        publish((folder / SCHEDULER).with_name(name), "v1.31.4")
    (folder / "stable-1.31.txt").write_text("v1.31.4\n")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder)) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setenv("MK8S_KUBERNETES_MIRROR", f"http://me:secret@127.0.0.1:{server.server_port}/")
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
        monkeypatch.setenv("MK8S_HOME", str(tmp_path / "home"))
        yield folder
        server.shutdown()


def test_a_minor_version_is_its_latest_patch_which_then_needs_no_site(site):
    folder = releases.download("1.31", ["kube-scheduler"], QUIET)
    assert (folder / "kube-scheduler").read_bytes() == (site / SCHEDULER).read_bytes()
    shutil.rmtree(site)
    assert releases.download("v1.31.4", ["kube-scheduler"], QUIET) == folder


@pytest.mark.parametrize(
    ("damage", "complaint"),
    [
        (lambda site: (site / SCHEDULER).write_text("cut short"), "has the SHA-256"),
        (lambda site: (site / f"{SCHEDULER}.sha256").unlink(), "answers 404"),
        (lambda site: publish(site / SCHEDULER, "v1.31.40"), "is 'Kubernetes v1.31.40', not v1.31.4"),
        (lambda site: (site / "stable-1.31.txt").write_text("v1.32.0"), "as the latest release of v1.31"),
    ],
)
def test_a_wrong_download_is_not_cached(site, tmp_path, damage, complaint):
    damage(site)
    with pytest.raises(ClusterError, match=complaint) as failure:
        releases.download("1.31", ["kube-scheduler"], QUIET)
    assert "secret" not in str(failure.value)
    assert not list(tmp_path.glob("cache/**/*kube-scheduler*"))


@pytest.mark.linux
@pytest.mark.parametrize(
    ("version", "complaint"),
    [
        ("1.31.3", "cannot get Kubernetes v1.31.3"),
        ("v1.20.15", "too old for minik8s's nodes: name 1.21 or later"),
        ("1.21.0", "cannot get Kubernetes v1.21.0"),
        ("../1.31", "is no Kubernetes"),
        ("", "is no"),
        (1.3, "a string"),
    ],
)
def test_up_creates_nothing_for_a_version_that_cannot_be_had(site, tmp_path, version, complaint):
    with pytest.raises(ClusterError, match=complaint):
        up(UpOptions(kubernetes_version=version), QUIET)
    assert not (tmp_path / "home/default").exists()


@pytest.mark.linux
def test_a_version_selects_the_control_plane_and_names_the_nodes_version(site):
    options = UpOptions(kubernetes_version="1.31", upstream={"scheduler": ""})
    output = io.StringIO()
    options = request.completed(options, None, Progress(output))
    binaries = {component: path.partition("v1.31.4/")[2] for component, path in options.upstream.items()}
    assert binaries == {"apiserver": "kube-apiserver", "controllers": "kube-controller-manager", "scheduler": ""}
    assert f"upstream's v1.31.4; minik8s's nodes are {releases.VERSION}" in output.getvalue()
