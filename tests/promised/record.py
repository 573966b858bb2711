"""Records what a release's manual shows, as ``VERSION.json`` beside this file.

Run it with the release's own interpreter, from a folder that has a copy of ``tests/promised`` and no minik8s:
``RELEASE/.venv/bin/python -m tests.promised.record``.
"""

import ast
import contextlib
import importlib.metadata
import inspect
import json
import pkgutil
import re
import shlex
import subprocess
import sys
import sysconfig
from pathlib import Path

from tests.promised import commands, names

ROOT = Path(sysconfig.get_path("data")).parent
#: The steps for earlier releases promise nothing.
NO_PROMISE = "upgrades.md"
#: What a teacher's exercise may build on. The built-in exercises also reach into the components.
FOR_EXERCISES = ("minik8s.learn.lab.", "minik8s.learn.story.", "minik8s.apimachinery.meta.", "minik8s.kubeclient.")
#: The manual's usual variables, and their classes.
VARIABLES = {
    "cluster": ("testing.Cluster", "simulation.SimulatedCluster"),
    "simulated_cluster": ("simulation.SimulatedCluster",),
    "clock": ("testing.clock.Clock",),
    "faults": ("testing.faults.Faults",),
    "lab": ("learn.lab.Lab",),
    "story": ("learn.story.Story",),
}
#: Users get their instances, and do not construct them.
PROVIDED = ("Clock", "Faults", "FaultRule", "Lab", "Story")


def read(*patterns):
    paths = sorted(path for pattern in patterns for path in ROOT.glob(pattern) if path.name != NO_PROMISE)
    return "\n".join(path.read_text() for path in paths)


def imported(text):
    """Yield what a text imports from minik8s, and the members that it uses of each."""
    for module, listed in set(re.findall(r"from (minik8s[\w.]*) import (\w+(?:, \w+)*)", text)):
        for name in listed.split(", "):
            yield f"{module}.{name}"
            yield from (
                f"{module}.{name}.{member}" for member in re.findall(rf"(?<![\w./]){name}\.([a-z_A-Z]\w*)", text)
            )


def python_names(manual, course):
    found = {*imported(manual), *(name for name in imported(course) if name.startswith(FOR_EXERCISES))}
    found |= {f"minik8s.apimachinery.meta.{member}" for member in re.findall(r"\bmeta\.(\w+)", course)}
    found |= {f"minik8s.apimachinery.v1.{member}" for member in re.findall(r"\bv1\.([A-Z]\w+)", manual)}
    for variable, classes in VARIABLES.items():
        members = re.findall(rf"\b{variable}\.([a-z]\w*)", manual + course)
        found |= {f"minik8s.{owner}.{member}" for owner in classes for member in members}
    teaching = read("docs/user/teaching.md", "docs/user/learn.md")
    found |= {f"minik8s.learn.lab.Lab.{name}" for name in re.findall(r"`(\w+)[(`]", teaching)}
    shapes = {}
    for name in sorted(found):
        with contextlib.suppress(AttributeError, ImportError):  # such as "cluster.yaml"
            shapes[name] = "name" if name.endswith(PROVIDED) else names.shape(name)
    for name in [name for name, shape in shapes.items() if shape.startswith("def")]:
        if inspect.isclass(value := pkgutil.resolve_name(name)):
            fields = [field for field in inspect.get_annotations(value) if re.search(rf"\n    {field}: ", manual)]
            shapes |= {f"{name}.{field}": names.shape(f"{name}.{field}") for field in fields}
    return dict(sorted(shapes.items()))


def all_commands():
    """Return each command's flags, by following the lists of commands in the help texts."""
    found = {}
    level = [[]]
    while level:
        texts = commands.outputs([[*words, "--help"] for words in level])
        found |= {" ".join(words): commands.flags(text) for words, text in zip(level, texts, strict=True)}
        below = []
        for words, text in zip(level, texts, strict=True):
            lists = re.findall(r"(?mi)^(?:\w*commands):\n((?:  .*\n)+)", text) if words else [text]
            listed = re.findall(r"(?m)^  ([a-z][\w-]*(?: [a-z][\w-]*)?)  +\S", "".join(lists))
            below += [[*words, *name.split()] for name in listed]
        level = [words for words in below if " ".join(words) not in found]
    return found | {"options": commands.flags(commands.outputs([["options"]])[0])}


def command_lines(text):
    """Return the command lines with flags that a text shows and that the release parses."""
    lines = set()
    for line in re.findall(r"\bmk8s ([a-z][^`\n|#;&<>()]*)", text.replace("\\\n", " ")):
        with contextlib.suppress(ValueError):
            if any(word.startswith("-") for word in shlex.split(line)):
                lines.add(tuple(shlex.split(line)))
    ordered = list(map(list, sorted(lines)))
    printed = commands.outputs(list(map(commands.with_unknown_flag, ordered)))
    return [shlex.join(line) for line, output in zip(ordered, printed, strict=True) if commands.parses(line, output)]


def programs(text):
    """Return the flags of each program. One that Compose's file runs, or that has no help, is only named."""
    found = dict.fromkeys(re.findall(r"-m,? (minik8s[\w.]*\w)", text + read("*.yml")), None)
    for module in set(re.findall(r"-m (minik8s\.[\w.]*\w)", text)) - {"minik8s.apiserver.openapi.descriptions"}:
        found[module] = commands.flags(subprocess.check_output([sys.executable, "-PBm", module, "--help"], text=True))
    return dict(sorted(found.items()))


def fixtures():
    trees = [ast.parse(read(f"minik8s/{package}/plugin.py")) for package in ("testing", "simulation")]
    functions = [node for tree in trees for node in tree.body if isinstance(node, ast.FunctionDef)]
    decorated = [node.name for node in functions if any("fixture" in ast.unparse(each) for each in node.decorator_list)]
    return sorted(name for name in decorated if not name.startswith("_"))


def main():
    manual = read(
        "README.md",
        "docs/user/**/*.md",
        "docs/reference/*.md",
        *(f"examples/**/*.{end}" for end in ("md", "py", "yaml")),
    )
    course = read("minik8s/learn/exercises/**/*.py", "minik8s/learn/exercises/**/exercise.yaml")
    record = {
        "names": python_names(manual, course),
        "fixtures": fixtures(),
        "pytest options": sorted(set(re.findall(r"--mk8s-[a-z-]*[a-z]|mk8s_start\w+", manual))),
        "programs": {module: listed and " ".join(listed) for module, listed in programs(manual).items()},
        "commands": {name: " ".join(listed) for name, listed in sorted(all_commands().items())},
        "command lines": command_lines(manual + course),
    }
    Path(__file__).with_name(f"{importlib.metadata.version('minik8s')}.json").write_text(
        json.dumps(record, indent=1) + "\n"
    )


if __name__ == "__main__":
    main()
