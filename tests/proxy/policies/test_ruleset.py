"""Golden transcripts: pods and policies in ``testdata/*.yaml``, what iptables-restore gets in ``*.rules`` beside it.

``UPDATE_GOLDEN=1 pytest tests/proxy`` writes them anew; then read the difference.
"""

import os
from pathlib import Path

import pytest
import yaml

from minik8s.apimachinery.meta import Object
from minik8s.proxy.policies.ruleset import SHARED, Chains, chains, removal_input, restore_input
from minik8s.proxy.policies.selection import Pod
from tests.proxy.policies.cluster import judged, policy, verdicts_on

DATA = Path(__file__).parent / "testdata"


def read(line: Object) -> Pod:
    namespace, name = line["name"].split("/")
    ports = tuple(
        ((port.partition("/")[0], port.partition("/")[2].lower()), n) for port, n in line.get("ports", {}).items()
    )
    return Pod(namespace, name, line["labels"], line["node"], line["ip"], ports)


@pytest.mark.parametrize("name", sorted(path.stem for path in DATA.glob("*.yaml")))
def test_policy_rules_match_the_golden_file(name: str) -> None:
    told = yaml.safe_load((DATA / f"{name}.yaml").read_text())
    found = verdicts_on("here", told["policies"], [*map(read, told["pods"])], told["namespaces"])
    text = restore_input(chains(found), (), hooks=SHARED)
    golden = DATA / f"{name}.rules"
    if os.environ.get("UPDATE_GOLDEN"):
        golden.write_text(text)
    assert text == golden.read_text()


def own(wanted: Chains) -> set[str]:
    return {name for name in wanted if name not in SHARED}


def test_pods_with_the_same_policies_share_a_chain() -> None:
    assert len(own(chains(judged(policy({"ingress": [{"from": [{"podSelector": {}}]}]}))))) == 2


def test_policy_change_writes_new_chains_and_deletes_unused_ones() -> None:
    before = chains(judged(policy({}, "x"), policy({"ingress": [{"ports": [{"port": 80}]}]}, "y")))
    after = chains(judged(policy({}, "x"), policy({"ingress": [{"ports": [{"port": 81}]}]}, "y")))
    new, old, (kept,) = own(after) - own(before), own(before) - own(after), own(before) & own(after)
    text = restore_input(after, before)
    assert (len(new), len(old)) == (2, 2)
    assert all(f":{name} " in text for name in new)
    assert all(f"-X {name}\n" in text for name in old)
    assert f":{kept} " not in text
    assert f":{kept} " in restore_input(after, before, whole=True)


def test_policy_change_re_evaluates_existing_connections() -> None:
    marks = [chains(judged(*some))["MK8S-POLICIES"][-1] for some in ([policy({})], [policy({})], [policy({}, "y")])]
    assert marks[0] == marks[1] != marks[2]


def test_ruleset_without_known_pods_drops_all_pod_traffic() -> None:
    nobody = chains({})
    assert nobody["MK8S-EGRESS"] == nobody["MK8S-INGRESS"] == ["-j DROP"]


def test_removal_deletes_only_policy_chains() -> None:
    assert removal_input({"FORWARD", "THEIRS", *SHARED, "MK8S-POD-X"}, jump=False).count("\n-X ") == len(SHARED) + 1


def test_pod_interface_name_is_configurable() -> None:
    first = chains({}, "cali+")["MK8S-POLICIES"]
    assert {"-i cali+ -j MK8S-EGRESS", "-o cali+ -j MK8S-INGRESS"} <= set(first)
