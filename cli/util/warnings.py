"""Prints the API server's warnings, for every command and fixture that sends it manifests."""

import re

from minik8s.cli.util.errors import print_error
from minik8s.cli.util.terminal import escaped


def print_warnings(printed: set[str], header: str) -> None:
    """Print the warnings of a ``Warning`` response header (``299 - "text"``), each only once.

    ``printed`` holds the earlier ones, and is updated.
    """
    for quoted in re.findall(r'299 \S+ "((?:[^"\\]|\\.)*)"', header):
        text = re.sub(r"\\(.)", r"\1", quoted)
        if text not in printed:
            printed.add(text)
            print_error(f"Warning: {escaped(text)}")
