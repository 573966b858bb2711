"""Stored objects follow their cluster to another directory and subnet."""

from pathlib import Path

import orjson

from minik8s.cluster.operations.rewrites import localize
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

HOME = Home("demo", Path("/new"))
NODE = {"spec": {"podCIDR": "10.64.128.0/24", "podCIDRs": ["10.64.128.0/24", "fd00:10:64::/64"]}}


def changes(objects: dict[str, dict], slot: int, former: str = "") -> dict[str, dict]:
    values = {f"/registry/{key}": orjson.dumps(value) for key, value in objects.items()}
    changed = localize.changes(values, Spec("demo", slot=slot), HOME, former)
    return {key.removeprefix("/registry/"): orjson.loads(value) for key, value in changed.items()}


def volume(path: str, provisioner: str = "") -> dict:
    annotations = {"pv.kubernetes.io/provisioned-by": provisioner}
    return {"metadata": {"annotations": annotations}, "spec": {"local": {"path": path}}}


def test_addresses_move_to_the_new_subnet_except_those_that_the_user_wrote() -> None:
    objects = {
        "minions/node-1": NODE,
        "pods/default/web": {"spec": {"peer": "10.64.0.1"}, "status": {"podIP": "10.64.128.2"}},
        "configmaps/default/settings": {"data": {"peer": "10.64.0.1"}},
    }
    assert changes(objects, slot=0) == {}
    assert changes(objects, slot=3) == {
        "minions/node-1": {"spec": {"podCIDR": "10.67.128.0/24", "podCIDRs": ["10.67.128.0/24", "fd00:10:67::/64"]}},
        "pods/default/web": {"spec": {"peer": "10.64.0.1"}, "status": {"podIP": "10.67.128.2"}},
    }


def test_only_volumes_in_the_clusters_directory_move() -> None:
    objects = {
        "persistentvolumes/ours": volume("/older/demo/nodes/node-1/local-volumes/ours", "minik8s.io/local"),
        "persistentvolumes/joined": volume("/far/demo/nodes/worker/local-volumes/joined", "minik8s.io/local"),
        "persistentvolumes/inside": volume("/old/demo/data"),
        "persistentvolumes/outside": volume("/old/demo-data"),
    }
    assert {key: value["spec"]["local"]["path"] for key, value in changes(objects, 0, "/old/demo").items()} == {
        "persistentvolumes/ours": "/new/demo/nodes/node-1/local-volumes/ours",
        "persistentvolumes/inside": "/new/demo/data",
    }
