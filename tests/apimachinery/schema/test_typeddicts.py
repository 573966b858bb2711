import shutil
import subprocess
import sys

from minik8s.apimachinery import v1
from minik8s.apimachinery.schema import _typeddicts

MISSPELT = """\
import v1

def node_name(pod: v1.Pod) -> str:
    return pod["spec"]["nodeNmae"]

node_name(dict[str, object]())
"""


def test_the_stub_matches_the_schemas():
    assert _typeddicts.STUB.read_text() == _typeddicts.render(), f"run: python -m {_typeddicts.__name__}"


def test_the_types_are_plain_dicts_at_run_time():
    assert v1.Pod is dict


def test_mypy_rejects_a_misspelt_field_and_accepts_a_plain_dict(tmp_path):
    shutil.copy(_typeddicts.STUB, tmp_path)
    command = [sys.executable, "-m", "mypy", "--no-site-packages", "-c", MISSPELT]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    assert 'has no key "nodeNmae"' in output
    assert "Found 1 error" in output
