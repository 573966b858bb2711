"""Tests of the choice between an external kustomize and the built-in builder, and of ``mk8s kustomize`` output."""

import os
import shlex
import subprocess
import sys

import pytest

from minik8s.cli import kustomize
from minik8s.cli.util.errors import CliError
from minik8s.testing import objects
from tests.cli.conftest import KUBECTL, MK8S
from tests.cli.kustomize.conftest import write
from tests.conftest import REPOSITORY


@pytest.fixture
def folder(tmp_path):
    generator = {"name": "builtin", "options": {"disableNameSuffixHash": True}}
    return str(write(tmp_path / "app", {"kustomization.yaml": {"configMapGenerator": [generator]}}))


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Append a shell script to a PATH that starts empty."""
    monkeypatch.setenv("PATH", str(tmp_path / "nothing"))
    monkeypatch.setenv("PYTHONPATH", str(REPOSITORY))
    monkeypatch.delenv("MK8S_KUSTOMIZE", raising=False)

    def install(name, script):
        directory = tmp_path / f"bin{os.environ['PATH'].count(':')}"
        write(directory, {name: f"#!/bin/sh\n{script}\n"})
        (directory / name).chmod(0o755)
        monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{directory}")
        return directory / name

    return install


def fake(version, build='echo "{kind: ConfigMap, metadata: {name: $1}}"'):
    """Return the script of a fake kustomize. By default it builds one object, named after the subcommand."""
    return f"if [ $1 = version ]; then echo '{version}'; else {build}; fi"


def built_by(folder):
    return kustomize.build(folder)[0]["metadata"]["name"]


def test_builder_preference_is_kustomize_then_kubectl_then_builtin(install, folder, monkeypatch):
    assert built_by(folder) == "builtin"
    install("kubectl", fake("Client Version: v1.34.3"))
    assert built_by(folder) == "kustomize"
    install("kustomize", fake("(devel)"))
    assert built_by(folder) == "build"
    monkeypatch.setenv("MK8S_KUSTOMIZE", "builtin")
    assert built_by(folder) == "builtin"
    monkeypatch.setenv("MK8S_KUSTOMIZE", "built-in")
    with pytest.raises(CliError, match="the only value is 'builtin'"):
        built_by(folder)


def test_a_program_that_is_too_old_is_skipped_with_a_warning(install, folder, capsys):
    install("kustomize", fake("{Version:kustomize/v3.8.7 GitCommit:ad09}"))
    old = install("kubectl", fake('Client Version: version.Info{Major:"1", Minor:"20", GitVersion:"v1.20.2"}'))
    assert built_by(folder) == "builtin"
    warnings = capsys.readouterr().err
    assert "version 3.8.7 is too old" in warnings
    assert f"not building with {old}: version 1.20.2 is too old" in warnings


def test_a_link_to_mk8s_is_skipped(install, folder):
    mk8s = install("mk8s", "exit 1")
    mk8s.with_name("kubectl").symlink_to(mk8s)
    assert built_by(folder) == "builtin"
    install("kubectl", fake("v1.34.3"))
    assert built_by(folder) == "kustomize"


def test_kubectl_wrapper_that_runs_mk8s_does_not_recurse(install, folder, tmp_path):
    # A second build would be the start of an endless recursion; the marker file ends it.
    marker = shlex.quote(str(tmp_path / "called"))
    once = f'[ -e {marker} ] && exit 9; : > {marker}; exec {shlex.join(MK8S)} "$@"'
    install("kubectl", fake("v1.37.0", once))
    assert built_by(folder) == "builtin"


@pytest.mark.parametrize(
    ("build", "message"),
    [
        ("echo 'error: no such base' >&2; exit 1", "^no such base$"),
        (
            "echo 'No version is set' >&2; exit 126",
            "(?s)kubectl kustomize failed with exit status 126.*No version is set",
        ),
        ("kill -9 $$", "failed with signal 9"),
        ("echo hello", "the output of .*kubectl kustomize: line 1: not a Kubernetes object"),
    ],
)
def test_external_build_failure_is_reported_without_fallback(install, folder, build, message):
    install("kubectl", fake("v1.34.3", build))
    with pytest.raises(CliError, match=message):
        kustomize.build(folder)


@pytest.mark.binary("kubectl")
def test_kubectl_builds_what_the_built_in_builder_refuses(install, tmp_path, capsys):
    install("kubectl", f'exec {shlex.quote(KUBECTL)} "$@"')
    files = {"a.yaml": "{kind: A, metadata: {name: a}}"}
    write(tmp_path, files | {"kustomization.yaml": {"bases": ["a.yaml"], "buildMetadata": ["originAnnotations"]}})
    [built] = kustomize.build(str(tmp_path))
    assert built["metadata"]["annotations"] == {"config.kubernetes.io/origin": "path: a.yaml\n"}
    assert "'bases' is deprecated" in capsys.readouterr().err


def test_objects_of_one_name_in_two_namespaces_get_a_file_each(install, tmp_path):
    made = [{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "a", "namespace": n}} for n in "bc"]
    made.append({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "b"}})
    write(tmp_path, {"kustomization.yaml": {"resources": ["a.yaml"]}, "a.yaml": tuple(made)})
    (tmp_path / "out").mkdir()
    subprocess.run(
        [sys.executable, "-m", "minik8s.cli", "kustomize", "-o", "out"], cwd=tmp_path, check=True, timeout=120
    )
    names = ["b_apps_v1_deployment_a.yaml", "c_apps_v1_deployment_a.yaml", "v1_namespace_b.yaml"]
    assert sorted(os.listdir(tmp_path / "out")) == names


def test_a_clusters_manifests_are_applied_in_order_with_k_for_kustomizations(folder):
    assert kustomize.apply_arguments(["a.yaml", "-", folder, "b.yaml"]) == [
        ["-f", "a.yaml", "-f", "-"],
        ["-k", folder],
        ["-f", "b.yaml"],
    ]


def test_the_pytest_plugin_builds_a_folder_with_a_kustomization(install, folder):
    assert objects.read(folder) == [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "builtin"}}]
    install("kubectl", fake("v1.34.3"))
    assert objects.read(folder) == [{"kind": "ConfigMap", "metadata": {"name": "kustomize"}}]
