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


def test_the_stub_matches_the_schemas():
    assert typeddicts.STUB.read_text() == typeddicts.render(), f"run: python -m {typeddicts.__name__}"


def test_the_types_are_plain_dicts_at_run_time():
    assert v1.Pod is dict


def test_mypy_rejects_misspelt_fields_and_an_object_of_another_kind(tmp_path):
    shutil.copy(typeddicts.STUB, tmp_path)
    (plugin,) = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["mypy"]["plugins"]
    (tmp_path / "mypy.ini").write_text(f"[mypy]\nplugins = {REPOSITORY / plugin}\n")
    command = [sys.executable, "-m", "mypy", "--no-site-packages", "-c", MISSPELT]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    misspelt = "nodeNmae pahse lables podPI mteadata staus sepc knid resourceVerison finalisers nmae uuid"
    assert re.findall(r'key "(\w+)"', output) == misspelt.split(), output
    assert 'got "str", expected "int"' in output
    assert 'incompatible type "Node"; expected "Pod"' in output
    assert "Found 14 errors" in output
