"""Runs a tutorial, and compares the output with the page."""

import os
import subprocess

from minik8s.checkout import ROOT
from tests.docs.output import examples

SEPARATOR = "-- end of block --"


def check_tutorial(name, clone, home):
    """Run a tutorial in the directory ``clone``, compare what it prints, and return that."""
    blocks = examples((ROOT / "docs/user/tutorials" / name).read_text())
    script = "".join(f"{block.commands}echo; echo '{SEPARATOR}'\n" for block in blocks)
    ours = ("KUBECONFIG", "COLUMNS")  # a shell does not export COLUMNS, but pytest's workers inherit it from readline
    inherited = {key: value for key, value in os.environ.items() if key not in ours and "PYTEST" not in key}
    options = {"cwd": clone, "env": {**inherited, "MK8S_HOME": str(home)}, "capture_output": True, "text": True}
    try:
        done = subprocess.run(["bash", "-ec", script], timeout=600, check=False, **options)
    finally:
        subprocess.run(["./mk8s", "down", "--purge"], check=False, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    for block, output in zip(blocks, done.stdout.split(SEPARATOR), strict=False):
        assert not block.missing(output), (
            f"{block.commands}printed:\n{output}\nstandard error of all blocks:\n{done.stderr}"
        )
    return done.stdout
