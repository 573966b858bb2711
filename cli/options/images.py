"""The option types of the commands in :mod:`cli.table.images`."""

from typing import Protocol

from minik8s.cli.options.shared import GlobalOptions


class ImageLoadOptions(GlobalOptions, Protocol):
    """The options of ``mk8s image load``."""

    name: str
    tag: str


class ImageBuildOptions(GlobalOptions, Protocol):
    """The options of ``mk8s image build``."""

    cmd: str
    entrypoint: str
    env: list[str]
    from_: str
    name: str
    tag: str
    to: str
    user: str
    workdir: str


class ImageOptions(GlobalOptions, Protocol):
    """The options of ``mk8s image pull``, ``image ls``, ``image rm``."""

    name: str
