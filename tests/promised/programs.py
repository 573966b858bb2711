"""Finds the modules that a text runs with ``python -m``."""

import re

from minik8s.checkout import source_path


def named(text):
    """Return the modules that follow ``-m`` in a command, a Python list or a YAML list, unless they are computed."""
    return set(re.findall(r"""(?<![\w-])-[A-Z]*m["']?,?\s+(?:- )?f?["']?(minik8s(?:\.\w+)*)(?![\w{]|\.[\w{$])""", text))


def is_program(module):
    """Return whether ``python -m`` finds a module or a package's ``__main__``. Nothing is imported."""
    path = source_path(module.removeprefix("minik8s").lstrip(".").replace(".", "/"))
    return path.with_suffix(".py").is_file() or (path / "__main__.py").is_file()
