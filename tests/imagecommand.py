"""A short way for tests to write a request to :mod:`kubelet.cri.imagecommand`: as a command line."""

import argparse
from typing import Any

import orjson

from minik8s.images import requests
from minik8s.images.requests import Request, Result, Target
from minik8s.kubelet.cri.imagecommand import operations

#: Each verb's request, and its operand with argparse's ``nargs``. The other fields are flags.
_VERBS: dict[str, tuple[Any, str, str | None]] = {
    "load": (requests.Load, "archive", None),
    "build": (requests.Build, "folder", None),
    "pull": (requests.Pull, "names", "+"),
    "rm": (requests.Remove, "names", "+"),
    "ls": (requests.List, "", None),
    "adopt": (requests.Adopt, "name", None),
    "held": (requests.Held, "diff_ids", "*"),
    "descriptors": (requests.Held, "like", "*"),
    "thin": (requests.Thin, "archive", None),
    "rebase": (requests.Rebase, "name", None),
}


def _parse(argv: list[str]) -> tuple[argparse.Namespace, Request]:
    parser = argparse.ArgumentParser()
    backend = parser.add_mutually_exclusive_group(required=True)
    backend.add_argument("--store", help="the image store of a cluster's native runtime")
    backend.add_argument("--engine", help="a Docker engine or containerd, as --container-runtime-endpoint")
    parser.add_argument("--record", help="append the full names of loaded and removed images to this file")
    parser.add_argument("--report", help="append a line of JSON about each loaded image to this file")
    verbs = parser.add_subparsers(dest="verb", required=True)
    for name, (kind, operand, count) in _VERBS.items():
        verb = verbs.add_parser(name)
        for field in kind._fields:
            default = kind._field_defaults.get(field, () if field == "diff_ids" else None)
            flag = "--from" if field == "base" else f"--{field.replace('_', '-')}"
            if field == operand:
                verb.add_argument(field, nargs=count)
            elif default == ():
                verb.add_argument(flag, action="append", default=[])
            else:
                action = "store_true" if default is False else "store"
                verb.add_argument(flag, dest=field, action=action, default=default, required=default is None)
    options = parser.parse_args(argv)
    kind = _VERBS[options.verb][0]
    return options, kind(*(getattr(options, field) for field in kind._fields))


def main(argv: list[str]) -> int:
    """Carry out the request in this process, and return the exit code."""
    options, request = _parse(argv)
    result = Result()
    code = operations._execute(Target(options.store or "", options.engine or ""), request, result)
    names = [*(image.name for image in result.loaded if options.verb != "adopt"), *result.removed]
    reports = [orjson.dumps(image._asdict()).decode() for image in result.loaded]
    for path, lines in ((options.record, names), (options.report, reports)):
        if path and lines:
            with open(path, "a") as file:
                print(*lines, sep="\n", file=file)
    if options.verb == "held" and not code:
        print(*(diff_id for diff_id, descriptor in result.held.items() if not descriptor), sep="\n")
    if options.verb == "descriptors" and not code:
        print(orjson.dumps(result.held).decode())
    return code


def command(*argv: str) -> list[str]:
    """Return the command that carries out the request in another process."""
    options, request = _parse(list(argv))
    return requests.command(Target(options.store or "", options.engine or ""), request)
