"""The operator and the custom object on which the command is tested."""

import sys
from pathlib import Path

HERE = Path(__file__).parent
OPERATOR = [sys.executable, "-P", str(HERE / "widgets.py")]


def widget(**spec):
    return {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "a"}, "spec": spec}
