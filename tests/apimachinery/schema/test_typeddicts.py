import re
import shutil
import subprocess
import sys
import tomllib

from minik8s.apimachinery import v1
from minik8s.apimachinery.schema import typeddicts
from tests.conftest import REPOSITORY

MISSPELT = """\
from collections.abc import Mapping
from typing import Any, TypeVar

import v1

T = TypeVar("T", bound=Mapping[str, Any])

def use(pod: v1.Pod, node: v1.Node) -> v1.Pod:
    print(pod["spec"]["nodeName"], pod["spec"]["nodeNmae"])
    print((pod.get("status") or {}).get("phase"), (pod.get("status") or {}).get("pahse"))
    print("labels" in pod["metadata"], "lables" not in pod["metadata"])
    use(node, node)
    return {**pod, "status": {"podIP": "", "podPI": ""}}

def generic(obj: dict[str, Any], old: Mapping[str, Any], same: T) -> int:
    print(obj["mteadata"], old.get("staus"), "sepc" in obj, same["knid"], obj["data"], old["rules"])
    metadata = obj["metadata"]
    metadata["resourceVerison"] = metadata["continue"]
    print(metadata.get("finalisers"), (old.get("metadata") or {}).get("nmae"), "uuid" in same["metadata"])
    generic(metadata, metadata, same)
    return metadata["name"]
"""

#: Stands in for the module of that name, which would bring the whole package into the check.
RULES = """\
import v1

class Field:
    def __init__(self, name: str) -> None: ...

class Table:
    def __init__(self, *entries: Field) -> None: ...

PAIRS = (("containers", 1), ("initContainres", 2))
Table(Field("hostPort"), Field("protocl"))
Table(Field("hostPort"), Field("ports"))
print(Field("status.replicas"), Field("status.replicsa"))

def unchanged(spec: v1.PodSpec, *fields: str) -> bool:
    return any(spec.get(field) for field in fields)

def rule(pod: v1.Pod, old: v1.Pod | None, either: v1.Probe | v1.LifecycleHandler, computed: str) -> None:
    spec = pod.setdefault("spec", {})
    spec.setdefault("dnsPolciy", "")
    print([spec.get(field) for field, _ in PAIRS], [name in spec for name in ("os", "so")])
    print((old or {}).get("status"), (old or {}).get("stauts"), either.get("sleep"), either.get("slepe"))
    print(unchanged(spec, "os.name", "nodeSelector.any", "os.nmae", "replicas"), spec.get(computed))
"""


def test_the_stub_matches_the_schemas():
    assert typeddicts.STUB.read_text() == typeddicts.render(), f"run: python -m {typeddicts.__name__}"


def test_the_types_are_plain_dicts_at_run_time():
    assert v1.Pod is dict


def test_mypy_rejects_misspelt_fields_and_an_object_of_another_kind(tmp_path):
    shutil.copy(typeddicts.STUB, tmp_path)
    (plugin,) = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["mypy"]["plugins"]
    (tmp_path / "mypy.ini").write_text(f"[mypy]\nexplicit_package_bases = true\nplugins = {REPOSITORY / plugin}\n")
    sources = {"misspelt.py": MISSPELT, "minik8s/api/validation/rules.py": RULES}
    (tmp_path / "minik8s/api/validation").mkdir(parents=True)
    for name, source in sources.items():
        (tmp_path / name).write_text(source)
    command = [sys.executable, "-I", "-m", "mypy", "--no-site-packages", *sources]
    lines = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout.splitlines()
    output, rules = ("\n".join(line for line in lines if re.match(rf"{name}:\d+: error", line)) for name in sources)

    misspelt = "nodeNmae pahse lables podPI mteadata staus sepc knid resourceVerison finalisers nmae uuid"
    assert re.findall(r'key "(\w+)"', output) == misspelt.split(), lines
    assert 'got "str", expected "int"' in output
    assert 'incompatible type "Node"; expected "Pod"' in output
    assert output.count(": error") == 14

    misspelt = "protocl status.replicsa dnsPolciy initContainres so stauts slepe slepe os.nmae replicas"
    assert re.findall(r'key "([\w.]+)"', rules) == misspelt.split(), rules
    assert "No API type has all of hostPort, ports" in rules
    assert "key must be a string literal" in rules
    assert rules.count(": error") == 13
