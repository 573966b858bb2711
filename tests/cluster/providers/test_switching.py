"""What a switch between our components and upstream's removes."""

from unittest.mock import Mock

from minik8s.cluster.providers import switching
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def test_only_a_node_whose_kubelet_changes_loses_its_pods(tmp_path, monkeypatch):
    before = Spec("a", nodes=3)
    after = Spec("a", nodes=3)
    upstream = {"kubelet": ["node-1", "node-2"], "proxy": ["node-1", "node-3"]}
    monkeypatch.setattr(
        switching.selection, "nodes_with", lambda spec, name: upstream[name] if spec is after else ["node-1"]
    )
    machine = Mock()
    for name in ("teardown", "network", "Inventory", "_delete_nftables_tables"):
        monkeypatch.setattr(switching, name, getattr(machine, name))
    home = Home("a", tmp_path)
    home.create()
    switching.vacate_nodes(before, after, home, Mock())
    machine.teardown.start_removing_pods.assert_called_once_with(before, home, ["node-2"])
    machine.network.remove_node.assert_called_once_with(before, "node-2")
    machine._delete_nftables_tables.assert_called_once_with(before.namespace("node-3"))
