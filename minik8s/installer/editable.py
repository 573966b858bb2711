"""Registers the checkout in an environment, as ``pip install --editable`` would.

pip itself would install setuptools into a second environment to build these few files, and write into the checkout.
"""

import csv
import json
import os
import shlex
import shutil
from pathlib import Path
from typing import Any


def register(root: Path, venv: Path, site_packages: Path, project: dict[str, Any]) -> None:
    """Write the path file, the ``mk8s`` command, and the metadata that holds the version and pytest's entry points."""
    info = site_packages / f"minik8s-{project['version']}.dist-info"
    for earlier in set(site_packages.glob("minik8s-*.dist-info")) - {info}:
        shutil.rmtree(earlier)
    for earlier in site_packages.glob("__editable__.minik8s-*.pth"):
        earlier.unlink()
    info.mkdir(exist_ok=True)

    # A relative path holds by whichever path the checkout is mounted.
    is_inside = venv.resolve().parent == root.resolve()
    checkout = os.path.relpath(root, site_packages) if is_inside else root
    command = venv / "bin/mk8s"
    groups = {"console_scripts": project["scripts"], **project["entry-points"]}
    files = {
        site_packages / "minik8s.pth": f"{checkout}\n",
        command: f'#!/bin/sh\nexec {shlex.quote(str(venv / "bin/python"))} -P -m minik8s.cli "$@"\n',
        info / "METADATA": f"Metadata-Version: 2.1\nName: minik8s\nVersion: {project['version']}\n",
        info / "INSTALLER": "mk8s\n",
        info / "direct_url.json": json.dumps({"url": root.as_uri(), "dir_info": {"editable": True}}),
        info / "entry_points.txt": "".join(_section(name, entries) for name, entries in groups.items()),
    }

    for path, text in files.items():
        if not path.exists() or path.read_text() != text:  # a cluster may be starting a component meanwhile
            path.write_text(text)
    command.chmod(0o755)
    with open(info / "RECORD", "w", newline="") as record:
        csv.writer(record).writerows(
            [os.path.relpath(path, site_packages), "", ""] for path in [*files, info / "RECORD"]
        )


def _section(group: str, entries: dict[str, str]) -> str:
    return f"[{group}]\n" + "".join(f"{name} = {target}\n" for name, target in entries.items())
