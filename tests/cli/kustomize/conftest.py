"""Writing kustomizations, and building them with both builders."""

import json
import subprocess
from pathlib import Path
from typing import Any

from minik8s.cli.kustomize import builder
from minik8s.util.formats import reader
from minik8s.util.formats.yamlwriter import dump
from tests.cli.conftest import KUBECTL


def write(folder: Path, files: dict[str, Any]) -> Path:
    """Write files below ``folder``: bytes and text unchanged, a tuple as a YAML stream, anything else as one YAML
    document.
    """
    for name, content in files.items():
        if not isinstance(content, bytes | str):
            content = "---\n".join(map(dump, content if isinstance(content, tuple) else [content]))
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return folder


def build(folder: Path, kustomization: Any, *objects: Any, **files: Any) -> list[dict[str, Any]]:
    """Build with the built-in builder. The objects are in ``all.yaml``; ``a_env=`` writes the file ``a.env``."""
    named = {name.replace("_", "."): content for name, content in files.items()}
    resources = "---\n".join(obj if isinstance(obj, str) else dump(obj) for obj in objects)
    if isinstance(kustomization, dict):
        kustomization = {"resources": ["all.yaml"], **kustomization}
    return builder.build(str(write(folder, {"kustomization.yaml": kustomization, "all.yaml": resources, **named})))


def kubectl_builds(folder: Path, kubectl: str = KUBECTL) -> list[dict[str, Any]] | None:
    """Return the objects that ``kubectl kustomize`` builds, or None if it fails."""
    done = subprocess.run([kubectl, "kustomize", str(folder)], capture_output=True, timeout=120)
    return None if done.returncode else [document.value for document in reader.documents(done.stdout, "kubectl")]


def as_text(objects: Any) -> str:
    """Serialize objects to JSON for a strict comparison, since in Python True equals 1 and 1.0."""
    return json.dumps(objects, indent=1, sort_keys=True)
