"""What can be asked of a runtime's images. :mod:`kubelet.cri.imagecommand` answers, in a process for each request."""

import json  # orjson refuses file names that are not UTF-8
import sys
from collections.abc import Sequence
from typing import Any, NamedTuple, get_args


class Load(NamedTuple):
    archive: str  # a file, an OCI layout's folder, or /dev/stdin
    tag: str = ""  # the name for its only image
    on_host: bool = False  # it is the output of a Build on mk8s.local/host
    complete: str = ""  # first write it to this file, with the layers that it omits


class Build(NamedTuple):
    folder: str  # it becomes one layer, at `to` on top of `base`
    tag: str
    base: str = ""
    to: str = "/"
    entrypoint: Sequence[str] = ()
    cmd: Sequence[str] = ()
    env: Sequence[str] = ()
    workdir: str = ""
    user: str = ""
    no_ignore: bool = False  # also pack what .dockerignore lists
    output: str = ""  # only write an archive for the native runtime to this file
    packed: str = ""  # a directory in which the first of several builds leaves the layer for the others


class Pull(NamedTuple):
    names: Sequence[str]


class Remove(NamedTuple):
    names: Sequence[str]


class List(NamedTuple):
    """Print a table of the images, and fail if one is damaged."""


class Adopt(NamedTuple):
    name: str  # it counts as loaded if the engine has it already
    id: str = ""  # the id that it must have


class Held(NamedTuple):
    diff_ids: Sequence[str]  # an image's layers, lowest first: which may its archive omit?
    like: Sequence[str] = ()  # the images of an engine that may have them


class Thin(NamedTuple):
    archive: str
    output: str  # for a copy without the layers that this machine has. It is not written if there are none
    kept: str = ""  # a folder of archives whose layers count too


class Rebase(NamedTuple):
    name: str  # an image on mk8s.local/host, which is to have the machine's present files


Request = Load | Build | Pull | Remove | List | Adopt | Held | Thin | Rebase


class Target(NamedTuple):
    """Either the directory of the native runtime's store, or an engine, as in ``--container-runtime-endpoint``."""

    store: str = ""
    engine: str = ""


class Loaded(NamedTuple):
    """An image that the cluster has got: its full name, and the digests by which a container's status may name it."""

    name: str
    digests: list[str]
    on_host: bool


class Result:
    """What requests have done and found, also those that then failed."""

    def __init__(self) -> None:
        self.loaded: list[Loaded] = []
        self.removed: list[str] = []  # full names
        self.held: dict[str, Any] = {}  # by diff id: containerd's descriptor of the layer, or else None

    def encode(self) -> str:
        return json.dumps([self.loaded, self.removed, self.held])

    def add(self, encoded: str) -> None:
        loaded, removed, held = json.loads(encoded)
        self.loaded += map(Loaded._make, loaded)
        self.removed += removed
        self.held |= held


def command(target: Target, request: Request, result_file: str = "") -> list[str]:
    """Return the command that carries out a request, and writes its :class:`Result` to ``result_file``, if any."""
    call = json.dumps([target, type(request).__name__, request._asdict(), result_file])
    return [sys.executable, "-P", "-m", "minik8s.kubelet.cri.imagecommand", call]


def decode(call: str) -> tuple[Target, Request, str]:
    """Return the arguments of :func:`command`, given the last word of its result."""
    target, name, fields, result_file = json.loads(call)
    kinds = {kind.__name__: kind for kind in get_args(Request)}
    return Target(*target), kinds[name](**fields), result_file
