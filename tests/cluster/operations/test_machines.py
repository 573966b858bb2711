"""How many control planes ``mk8s status`` says may fail."""

import pytest

from minik8s.cluster.operations.machines import CONTROL_PLANE, Machine, spare


@pytest.mark.parametrize(
    ("planes", "expected"),
    [
        (["up"], 0),
        (["up", "up"], 0),
        (["up", "up", "up"], 1),
        (["up", "up", "down"], 0),
        (["up", "up", "learner"], 0),
        (["up", "up", "up", "up"], 1),
        (["up", "up", "up", "up", "up"], 2),
        (["up", "up", "up", "up", "down"], 1),
        (["up up up", "up", "up"], 0),  # the majority is on one machine
        (["", "", ""], 2),  # an external etcd
    ],
)
def test_the_count_holds_whichever_control_planes_fail(planes: list[str], expected: int) -> None:
    machines = [Machine("worker", "worker", "", True, [])]
    for number, states in enumerate(planes):
        members = {f"etcd-{number}-{index}": state for index, state in enumerate(states.split())}
        machines.append(Machine(f"cp{number}", CONTROL_PLANE, "", states != "down", [], members))
    assert spare(machines, " ".join(planes).split()) == expected
