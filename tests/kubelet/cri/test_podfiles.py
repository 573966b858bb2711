"""The files that runtimes read for a pod."""

import json

from minik8s.kubelet.cri.native.seccomp import compile_profile
from minik8s.kubelet.cri.podfiles import read_profile


def test_a_seccomp_rule_applies_whatever_the_case_of_its_field_names(tmp_path):
    rule = {"names": ["mkdir"], "action": "SCMP_ACT_ERRNO", "args": [{"index": 1, "op": "SCMP_CMP_EQ", "value": 0}]}
    written = {"Names": ["mkdir"], "Action": "SCMP_ACT_ERRNO", "Args": [{"Index": 1, "Op": "SCMP_CMP_EQ", "Value": 0}]}
    (tmp_path / "p").write_text(json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "Syscalls": [written]}))
    expected = compile_profile({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}, "x86_64", 0)
    assert compile_profile(read_profile(str(tmp_path / "p")), "x86_64", 0) == expected
