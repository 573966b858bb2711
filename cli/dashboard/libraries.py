"""Finds the page's third-party libraries in NiceGUI's wheel. NiceGUI itself is never imported."""

import importlib.util
import sys
from pathlib import Path

from minik8s.cli.util.errors import CliError
from minik8s.util import optional

#: The name below ``lib/`` in the page -> the file or directory in the package.
_LIBRARIES = {
    "vue.js": "static/vue.esm-browser.prod.js",
    "fonts.css": "static/fonts.css",
    "fonts": "static/fonts",
    "xterm": "elements/xterm/dist",
    "codemirror": "elements/codemirror/dist",
}
_REQUIREMENT = "nicegui>=4.2,<5"


def locate() -> dict[str, Path]:
    """Return the libraries' files by their path in the page. Raises CliError, with the remedy, if one is missing."""
    if failure := optional.install_extra("dashboard"):
        raise CliError(failure)
    remedy = f"run `{sys.executable} -m pip install '{_REQUIREMENT}'`, or install minik8s with its extra [dashboard]"
    spec = importlib.util.find_spec("nicegui")
    if spec is None or spec.origin is None:
        raise CliError(f"the dashboard's front-end libraries are not installed: {remedy}")
    files: dict[str, Path] = {}
    for name, relative_path in _LIBRARIES.items():
        path = Path(spec.origin).parent / relative_path
        if path.is_dir():
            files |= {f"lib/{name}/{file.name}": file for file in path.iterdir() if file.is_file()}
        elif path.is_file():
            files[f"lib/{name}"] = path
        else:
            raise CliError(f"the installed version of nicegui has no {relative_path}: {remedy}")
    return files
