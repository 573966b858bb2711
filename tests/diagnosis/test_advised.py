"""A rule advises an edit or a command only if a test follows that advice, and sees the fault go."""

from minik8s.diagnosis.rules.table import RULES, Role
from tests.diagnosis.commands import REMEDIES
from tests.diagnosis.edits import REAL, SIMULATED

#: The last three have tests of their own in test_remedies.py.
FOLLOWED = {
    name.split()[0] for name in (*REMEDIES, *SIMULATED, *REAL, "wrong_target", "bad_certificate", "component_stopped")
}
#: Their advice says where to look, or passes on what a component says. So does that of every symptom.
POINTERS = {
    *("bad_condition", "component_not_ready", "connection_fails", "credential_refused", "lease_expired"),
    *("namespace_content", "no_eligible_node", "node_not_ready", "not_propagated", "not_provisioned", "not_resized"),
    *("obstacle_reported", "outside_unreachable", "run_missed", "untrusted_server"),
}
#: Their remedy is on the machine, or in minik8s itself, and no test here follows it. Add none.
ON_THE_MACHINE = {
    *("clock_skew", "component_fails", "disk_full", "firewall_blocks", "host_not_resolved", "locked_out"),
    *("machine_firewall", "machine_not_listening", "no_route_to_cluster", "node_pressure", "not_published"),
    "switches_user",
}


def test_a_rule_without_a_test_that_follows_it_gives_no_advice():
    advising = {name for name, rule in RULES.items() if rule.advice and rule.role is Role.CAUSE}
    assert advising - FOLLOWED == POINTERS | ON_THE_MACHINE


def test_every_followed_name_is_a_rule():
    assert RULES.keys() >= FOLLOWED
