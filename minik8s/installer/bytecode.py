"""Compiles bytecode ahead, because many images forbid Python to do it later (``PYTHONDONTWRITEBYTECODE``).

The installer waits only for what a cluster's start imports. Background processes of low priority compile the rest.
"""

import os
import subprocess
from pathlib import Path

#: What a start imports, in two lists that take about the same time.
_IMPORTED_AT_START = (
    ("minik8s.apiserver",),
    (
        "minik8s.cluster.operations.lifecycle.up", "minik8s.cluster.supervisor", "minik8s.cli.cmd.apply",
        "minik8s.etcd_raft", "minik8s.kubelet", "minik8s.proxy", "cryptography.x509", "yaml",
    ),
)  # fmt: skip
_EXTRA_NICENESS = 10
_MAX_NICENESS = 19
_IMPORT = """
import importlib, sys
from minik8s.cluster.processes import zygote
for name in sys.argv[1:]:
    zygote.preload(name)
    if hasattr(sys.modules[name], "__path__"):
        zygote.import_ahead(name)
"""


def compile_in_background(python: Path, directories: list[Path]) -> "subprocess.Popen[bytes]":
    """Start compiling the directories. The process holds none of our streams, so no caller's pipe waits for it."""
    command = [str(python), "-I", "-m", "compileall", "-qq", "-x", "/site-packages/pip/", *map(str, directories)]
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    niceness = os.getpriority(os.PRIO_PROCESS, 0) + _EXTRA_NICENESS
    os.setpriority(os.PRIO_PROCESS, process.pid, min(niceness, _MAX_NICENESS))
    return process


def compile_start(python: Path) -> str:
    """Compile what a start imports, by importing it. Return the last line of an import's error, if there was one."""
    importers = [
        subprocess.Popen(
            [python, "-I", "-c", _IMPORT, *modules], stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True
        )
        for modules in _IMPORTED_AT_START
    ]
    errors = [importer.communicate()[1] for importer in importers]
    failed = [text for text, importer in zip(errors, importers, strict=True) if importer.returncode]
    return failed[0].strip().rpartition("\n")[2] if failed else ""
