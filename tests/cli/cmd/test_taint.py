"""Which taints ``mk8s taint`` removes."""

from types import SimpleNamespace

import pytest

from minik8s.cli.cmd.taint import _taints, _updated_taints
from minik8s.cli.util.errors import CliError

TAINTS, _ = _taints(["a=1:NoSchedule", "a:NoExecute", "b:NoSchedule"])
NODE = SimpleNamespace(name="node-1", obj={"spec": {"taints": TAINTS}})


@pytest.mark.parametrize(("word", "left"), [("a:NoSchedule-", TAINTS[1:]), ("a-", TAINTS[2:])])
def test_a_removal_takes_one_effect_or_all_of_a_key(word, left):
    assert _updated_taints(NODE, *_taints([word]), overwrite=False) == (left, "untainted")


def test_removing_an_absent_taint_is_an_error():
    with pytest.raises(CliError, match='taint "b:NoExecute" not found'):
        _updated_taints(NODE, *_taints(["b:NoExecute-"]), overwrite=False)
