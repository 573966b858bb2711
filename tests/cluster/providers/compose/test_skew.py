"""A new ``mk8s`` runs the programs that a container's image has, which may be that of 0.7.0."""

import json
import re
import subprocess
import sys
from unittest.mock import Mock

import pytest

from minik8s.checkout import ROOT
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.edits import CommandEdits
from minik8s.cluster.providers.compose.stack import Stack


@pytest.fixture
def images(tmp_path):
    """The directory that Python imports from, by the prefix that the image's renamed modules have."""
    (tmp_path / "minik8s/cluster/providers").mkdir(parents=True)
    (tmp_path / "minik8s/cluster/providers/_probe.py").touch()
    return {"_": tmp_path, "": ROOT}


def python(image, script):
    return subprocess.check_output([sys.executable, "-S", "-c", script], cwd=image, env={})


def test_the_probe_and_the_purge_follow_the_image_of_admin_through_an_upgrade(images):
    admin = {"State": {"Status": "running"}, "HostConfig": {"PidMode": "host"}}
    admin["Mounts"] = [{"Destination": "/pods", "Source": "/volume"}]
    modules = []

    def execute(container, *command):
        if "-c" in command:
            return python(images[container["Id"]], command[-1])
        modules.append(command[command.index("-m") + 1])
        return b"[]"

    stack = Stack(Mock(containers=lambda: {"admin": admin}, execute=execute), "", is_clone=True)
    for prefix in images:
        admin["Id"] = prefix
        stack.probe({})
        stack.remove_pods("node-1")
        assert modules[-2:] == [f"minik8s.cluster.providers.{prefix}probe", f"minik8s.kubelet.{prefix}containerized"]


@pytest.mark.parametrize("prefix", ["_", ""], ids=["previous", "present"])
def test_edited_flags_are_validated_by_the_module_that_the_image_has(images, prefix):
    running = ["python", "-m", "minik8s.scheduler"]
    validations = []

    def compose(verb, *_, override="", quiet=False):
        if verb == "config":
            return json.dumps({"services": {"scheduler-0": {"command": [*running, "--v=4"]}}}).encode()
        command = json.loads(re.search(r"command: (\[.*\])", override)[1])
        return python(images[prefix], command[-1]) if "-c" in command else validations.append(command)

    project = Mock(compose=compose, commands=lambda: {"scheduler-0": running})
    edits = CommandEdits(project, {}, Progress(quiet=True), is_clone=False)
    assert edits.find()
    edits.validate()
    assert validations == [["python", "-m", f"minik8s.scheduler.{prefix}validate", "--v=4"]]
