"""Answers that differ between Docker's versions, or for a user's own service."""

import contextlib
from pathlib import Path
from types import SimpleNamespace

import pytest

from minik8s.cluster.providers.compose import disk
from minik8s.cluster.providers.compose.project import PROJECT, SOCKET, Project


def test_a_service_may_have_no_command_and_no_variables(monkeypatch):
    config = {"Cmd": None, "Env": None, "Image": "image", "Labels": {f"{PROJECT}.config_files": "a.yml"}}
    own = {"Name": "/own", "Created": "1", "Config": config}
    admin = own | {"HostConfig": {"Binds": None}, "Mounts": [{"Destination": SOCKET, "Source": SOCKET}]}
    admin["Config"] = config | {"Cmd": ["--http-port=81"]}
    monkeypatch.setattr(Project, "name", "project")
    monkeypatch.setattr(Project, "containers", lambda _self: {"admin": admin, "own": own})
    project = Project("unix:///unused", Path("/unused"), {})
    assert project.variables["MK8S_HTTP_PORT"] == "81"
    assert project.commands()["own"] == []


@pytest.mark.parametrize("answer", [{"LayersSize": 5}, {"ImageUsage": {"TotalSize": 5}}])
def test_the_size_of_images_is_read_before_and_after_api_1_53(answer):
    response = SimpleNamespace(raise_for_status=lambda: None, json=lambda: answer)
    api = SimpleNamespace(base_url="", api_version="", timeout=1, get=lambda *_, **__: response)
    assert disk._images_size(SimpleNamespace(engine=lambda: contextlib.nullcontext(api))) == 5
