"""``up`` refuses a binary that could not run, before it creates anything."""

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.upstream import checks
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec

#: Answers like an upstream component.
COMPONENT = """#!/bin/sh
case "$*" in
*--typo*) echo 'E0101 run.go:72] "command failed" err="unknown flag: --typo"' >&2; exit 1;;
*--version) echo Kubernetes v1.34.3;;
--help) printf 'Usage:\\n  kube-scheduler [flags]\\n';;
esac
"""


def preflight(folder, component, text=COMPONENT, mode=0o755, settings=(), **spec):
    binary = folder / "binary"
    if text is not None:
        binary.write_text(text)
        binary.chmod(mode)
    made = stored_spec("demo", settings={"upstream": {component: str(binary)}, **dict(settings)}, **spec)
    checks.preflight(made, Home("demo", folder))
    return made


def test_a_right_binary_passes_and_nothing_is_created(tmp_path):
    assert preflight(tmp_path, "scheduler").ports == {}
    assert [path.name for path in tmp_path.iterdir()] == ["binary"]


@pytest.mark.parametrize(
    ("component", "how", "complaint"),
    [
        ("scheduler", {"text": None}, "there is no such file"),
        ("scheduler", {"mode": 0o644}, "it is not executable"),
        ("scheduler", {"text": "no program"}, "no Kubernetes component: --version gives 'Exec format error'"),
        ("scheduler", {"text": "#!/bin/sh\necho other 1.0"}, "no Kubernetes component: --version gives 'other 1.0'"),
        ("controllers", {}, "it is kube-scheduler, not kube-controller-manager"),
        ("scheduler", {"settings": {"flags": {"scheduler": ["--typo=1"]}}}, "refuses its flags: unknown flag: --typo"),
        ("apiserver", {"settings": {"fault-injection": True}}, "fault injection is a part of minik8s's"),
        ("kubelet", {"rootless": True}, "it needs root"),
        ("proxy", {"bridged": False}, "it needs root"),
        ("proxy", {"iptables": False}, "iptables is missing"),
    ],
)
def test_a_binary_that_cannot_run_is_refused_with_the_way_back(tmp_path, component, how, complaint):
    with pytest.raises(ClusterError, match=f"(?s){complaint}.*--upstream {component}.*= selects"):
        preflight(tmp_path, component, **how)
