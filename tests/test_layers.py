"""The picture in docs/design/architecture.md of who may import whom, held by import-linter (contracts in pyproject.toml)."""

import subprocess
import sys

from minik8s import checkout


def test_every_package_imports_only_what_lies_below_it(tmp_path):
    command = [
        sys.executable,
        "-c",
        "from importlinter.cli import lint_imports_command; lint_imports_command()",
        "--no-cache",
        f"--config={checkout.ROOT}/pyproject.toml",
    ]
    done = subprocess.run(command, cwd=checkout.link(tmp_path), capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
