"""Advice for a component that keeps exiting. A flag is blamed only if the user can edit it and the log names it."""

import re

from minik8s.cluster.operations.health import lockouts
from minik8s.cluster.providers.interface import Provider


def named_flag(line: str, arguments: list[str]) -> str:
    """Return the first flag of ``arguments`` whose name or file a line of a log quotes, or an empty string."""
    words = {word.rstrip(".") for word in re.split(r"[\s'\"=:,()]+", line)}
    for argument in arguments:
        name, _, value = argument.partition("=")
        is_file_named = value.startswith("/") and value in words
        if name.startswith("--") and (name in words or is_file_named):
            return name
    return ""


def advice(provider: Provider, component: str, last_line: str) -> str:
    """Return what follows from the last line of a component's log."""
    if flag := named_flag(last_line, provider.editable_flags(component)):
        return f"that concerns {flag}; {provider.flag_advice(component)}"
    return lockouts.unknown_cause(provider, component)
