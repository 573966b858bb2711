"""``apply``, ``diff`` and ``edit`` store what the file says."""

import json
from pathlib import Path

import pytest

from tests.cli.conftest import MK8S, Commands

UDP = {"name": "udp", "port": 53, "protocol": "UDP"}
TCP = {"name": "tcp", "port": 53}
PORTS = "jsonpath={range .spec.ports[*]}{.protocol}:{.targetPort} {end}"


def service(name: str, *ports: dict) -> dict:
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": {"ports": list(ports)}}


def test_apply_and_diff_tell_twin_ports_apart(commands: Commands):
    commands.apply(service("dns", UDP))
    changed = service("dns", UDP, {**TCP, "targetPort": 5353})
    difference = commands.run(MK8S, "diff", "-f", "-", stdin=json.dumps(changed)).stdout
    assert "\n+    protocol: TCP" in difference
    assert "\n-    protocol: UDP" not in difference
    commands.apply(changed)
    assert commands.mk8s("get", "service", "dns", "-o", PORTS) == "UDP:53 TCP:5353 "
    assert commands.apply(changed) == "service/dns unchanged\n"


def test_edit_changes_the_second_of_twin_ports(commands: Commands, monkeypatch):
    commands.apply(service("edited", UDP, {**TCP, "targetPort": 1000}))
    monkeypatch.setenv("KUBE_EDITOR", "perl -pi -e 's/targetPort: 1000/targetPort: 2000/'")
    commands.mk8s("edit", "service", "edited")
    assert commands.mk8s("get", "service", "edited", "-o", PORTS) == "UDP:53 TCP:2000 "


def test_edit_keeps_a_file_that_it_cannot_read(commands: Commands, monkeypatch):
    commands.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "latin"}, "data": {"a": "cafe"}})
    monkeypatch.setenv("KUBE_EDITOR", r"perl -pi -e 's/cafe/caf\xe9/'")
    error = commands.mk8s("edit", "configmap", "latin", ok=False)
    assert "byte 0xe9 is not valid UTF-8" in error
    kept = Path(error.split('"')[-2])
    assert b"a: caf\xe9" in kept.read_bytes()
    kept.unlink()
    assert commands.mk8s("get", "configmap", "latin", "-o", "jsonpath={.data.a}") == "cafe"


def test_an_object_is_not_dropped_for_its_items(commands: Commands):
    cart = {"apiVersion": "a.io/v1", "kind": "Cart", "metadata": {"name": "a"}, "items": []}
    assert "only the items of this Cart" in commands.mk8s("apply", "-f", "-", stdin=json.dumps(cart), ok=False)


@pytest.mark.parametrize(("text", "cause"), [("A=b#c\n", "would be cut at #"), ("A=b\nc\n", "line 2: expected NAME")])
def test_set_env_cuts_no_value_from_standard_input(commands: Commands, text: str, cause: str):
    assert cause in commands.mk8s("set", "env", "deployment/web", "-e", "-", stdin=text, ok=False)


def test_set_env_keeps_other_variables_of_one_name(commands: Commands):
    env = [{"name": name, "value": value} for name, value in ("A1", "B2", "A3")]
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i", "env": env}]}}
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template}
    commands.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "twice"}, "spec": spec})
    commands.mk8s("set", "env", "deployment/twice", "B=4")
    assert commands.mk8s("get", "deployment/twice", "-o", "jsonpath={.spec..env[*].value}") == "1 4 3"
