"""Specs for tests, written as ``cluster.json`` has them."""

from minik8s.cluster.state.spec import Spec


def stored_spec(name, **fields):
    return Spec.from_dict({"name": name, **fields})
