"""``apply``, ``diff`` and ``edit`` store what the file says."""

import json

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
