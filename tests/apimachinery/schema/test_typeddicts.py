import re
import shutil
import subprocess
import sys
import tomllib

from minik8s.apimachinery import v1
from minik8s.apimachinery.schema import _typeddicts
from tests.conftest import REPOSITORY

MISSPELT = """\
import v1

def use(pod: v1.Pod, node: v1.Node) -> v1.Pod:
    print(pod["spec"]["nodeName"], pod["spec"]["nodeNmae"])
    print((pod.get("status") or {}).get("phase"), (pod.get("status") or {}).get("pahse"))
    print("labels" in pod["metadata"], "lables" not in pod["metadata"])
    use(node, node)
    return {**pod, "status": {"podIP": "", "podPI": ""}}
"""


def test_the_stub_matches_the_schemas():
    assert _typeddicts.STUB.read_text() == _typeddicts.render(), f"run: python -m {_typeddicts.__name__}"


def test_the_types_are_plain_dicts_at_run_time():
    assert v1.Pod is dict


def test_mypy_rejects_misspelt_fields_and_an_object_of_another_kind(tmp_path):
    shutil.copy(_typeddicts.STUB, tmp_path)
    (plugin,) = tomllib.loads((REPOSITORY / "pyproject.toml").read_text())["tool"]["mypy"]["plugins"]
    (tmp_path / "mypy.ini").write_text(f"[mypy]\nplugins = {REPOSITORY / plugin}\n")
    command = [sys.executable, "-m", "mypy", "--no-site-packages", "-c", MISSPELT]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    assert re.findall(r'key "(\w+)"', output) == ["nodeNmae", "pahse", "lables", "podPI"]
    assert 'incompatible type "Node"; expected "Pod"' in output
    assert "Found 5 errors" in output
