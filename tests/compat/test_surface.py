"""Whatever a release offered still works: modules, functions, classes, arguments, fixtures, flags and config fields."""

import importlib
import itertools
import re
from collections import defaultdict

import pytest

from tests.compat import surface


def released():
    """Top-level package -> (module, line) for every line of every release."""
    found = defaultdict(list)
    for module, line in surface.recorded():
        found["commands" if line.startswith("command ") else module.partition(".")[0]].append((module, line))
    return found


RELEASED = released()


def breakage(module_name, line):
    """Why the line no longer holds; None if it does."""
    module = importlib.import_module(f"minik8s.{module_name}")
    if line.startswith("["):
        return None
    if line.startswith("flag "):
        return None if line.removeprefix("flag ") in surface.component_flags(module) else "is gone"
    if line.startswith("command "):
        command, *flags = re.split(r" (?=-)", line.removeprefix("command "))
        return " ".join(sorted(set(flags) - surface.command_flags(command))) or None
    path, called, arguments = line.removesuffix(")").partition("(")
    value = module
    for name in path.split("."):
        value = getattr(value, name)
    return incompatibility(list(filter(None, arguments.split(", "))), value) if called else None


def incompatibility(old, function):
    """Why a call that suited the old parameters might fail now; None if none can."""
    constructors = (function.__init__, function.__new__) if isinstance(function, type) else (function,)
    renamed = {key: value for each in constructors for key, value in getattr(each, "old_keywords", {}).items()}
    old = [re.sub(r"\w+", lambda name: renamed.get(name[0], name[0]), parameter) for parameter in old]
    new = surface.parameters(function)

    def positional(parameters):
        return [p.rstrip("=") for p in itertools.takewhile(lambda p: not p.startswith("*"), parameters)]

    def required(parameters):
        return {p.lstrip("*") for p in parameters if not p.endswith(("=", "*"))}

    def names(parameters):
        return {p.strip("*=") or p for p in parameters}

    same_order = positional(new)[: len(positional(old))] == positional(old)
    holds = same_order and names(old) <= names(new) and required(new) <= required(old)
    return None if holds else f"is now ({', '.join(new)})"


@pytest.mark.parametrize("package", sorted(RELEASED))
def test_released_names_and_signatures_still_work(package):
    broken = []
    for module, line in RELEASED[package]:
        try:
            why = breakage(module, line)
        except (ImportError, AttributeError) as error:
            why = str(error)
        broken += [f"{module}: {line}: {why}"] if why else []
    assert not broken, "add a row to minik8s/compat/renames, or keep the old form:\n" + "\n".join(broken)


@pytest.mark.parametrize(
    ("old", "compatible"),
    [
        ("a", True),
        ("a, b=, *c=", True),
        ("a, *b", True),
        ("a=", False),
        ("b, a", False),
        ("a, b=, c=", False),
        ("a, *gone=", False),
        ("", False),
    ],
)
def test_signature_changes_are_classified(old, compatible):
    def function(a, b=1, *, c=2): ...

    assert (incompatibility(list(filter(None, old.split(", "))), function) is None) == compatible
