"""``mk8s kustomize``: prints or saves what :mod:`cli.kustomize` builds."""

import os
import sys
from pathlib import Path

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.kustomize import build, builder, check_exists, external
from minik8s.cli.kustomize.filenames import NAMES
from minik8s.cli.kustomize.resources import NO_NAMESPACE, ResourceId
from minik8s.cli.printers.printing import dump_yaml
from minik8s.cli.util.errors import CliError, write_error
from minik8s.cli.util.session import Session
from minik8s.util.formats import reader


class KustomizeOptions(GlobalOptions):
    output: str = flags.string("write to this file, or to one file per object in this directory", short="o")


@declare("kustomize", KustomizeOptions, usage="DIR", examples="mk8s kustomize overlays/dev")
async def kustomize(session: Session, options: KustomizeOptions) -> int:
    """Build a kustomization, and print it or write it to the file or directory in ``--output``."""
    if len(options.words) > 1:
        raise CliError(f"specify one path to {NAMES[0]}")
    folder = options.words[0] if options.words else "."
    if options.output and os.path.isdir(options.output):
        for name, obj in _by_file_name(build(folder)):
            _write(Path(options.output, name), dump_yaml(obj))
        return 0

    check_exists(folder)
    if program := external.find():
        text = reader.decode(program.output(folder), folder)
    else:
        text = "---\n".join(map(dump_yaml, builder.build(folder)))
    if options.output:
        _write(Path(options.output), text)
    else:
        sys.stdout.write(text)
    return 0


def _by_file_name(objects: list[Object]) -> list[tuple[str, Object]]:
    """Return a (file name, object) pair for each object, with the file names that kustomize uses.

    The names start with the namespace only if the objects are in more than one namespace.
    """
    ids = [ResourceId.from_object(obj) for obj in objects]
    has_several_namespaces = len({resource_id.effective_namespace for resource_id in ids} - {NO_NAMESPACE}) > 1
    names = []
    for resource_id in ids:
        namespace = resource_id.effective_namespace
        if namespace == NO_NAMESPACE or not has_several_namespaces:
            namespace = ""
        names.append("_".join(filter(None, (namespace, *resource_id.gvk, resource_id.name))).lower() + ".yaml")
        if "/" in names[-1] or "\0" in names[-1]:
            raise CliError(f"cannot write {resource_id} to a file of its own: {names[-1]!r} is not a file name")
    return list(zip(names, objects, strict=True))


def _write(path: Path, text: str) -> None:
    try:
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise write_error(path, error) from None
