"""The boot units of releases up to 0.3.0 give up after one failed start."""

import os

from minik8s.cluster.processes import boot
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def is_needed(home: Home, stored: Spec | None) -> bool:
    if not (boot.BOOTED.is_dir() and os.path.exists(boot.unit(home))):
        return False
    content = os.fsdecode(boot.unit(home).read_bytes())
    return content.startswith(boot.HEADER) and "\nRestart=" not in content


def run(home: Home, stored: Spec | None, progress: Progress) -> None:
    """Make the unit retry, and keep the rest of it."""
    content = os.fsdecode(boot.unit(home).read_bytes())
    boot.write(home, content.replace("\n[Service]\n", f"\n{boot.RETRY}", 1))
    progress.done(f"{boot.unit(home)} now tries again if the start fails")
