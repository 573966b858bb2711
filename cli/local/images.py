"""``mk8s image``: loads, builds, pulls, lists and removes images on the cluster's nodes."""

from __future__ import annotations

import os
import shlex
from typing import TYPE_CHECKING

from minik8s.cli._localcluster import lookup
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.nodes import images
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home

if TYPE_CHECKING:
    from minik8s.cli.options.commands import ImageBuildOptions, ImageCacheOptions, ImageLoadOptions, ImageOptions
    from minik8s.cli.options.shared import ClusterNameFlags
    from minik8s.cli.util.session import Session


def _home(session: Session, options: ClusterNameFlags) -> Home:
    """Return the local cluster that the flags select. Raises CliError if they name another, or two."""
    named = lookup.cluster_name(options)
    if options.given.isdisjoint(lookup.SERVER_FLAGS):
        return Home(selection.cluster(named))
    home = lookup.home_of(session.config)
    if home is None or options.server:
        raise CliError(f"this command acts on a cluster of this machine, not on {session.config.server}: use --name")
    if named not in (None, home.name):
        raise UsageError(f"the kubeconfig selects the cluster {home.name}, but the name is {named}")
    return home


async def load(session: Session, options: ImageLoadOptions) -> int:
    if not options.words:
        raise UsageError("an archive, a docker or podman image name, or - for standard input is required")
    if options.tag and len(options.words) > 1:
        raise UsageError("--tag requires a single image")
    try:
        return max(images.load(_home(session, options), source, options.tag) for source in options.words)
    except ClusterError as error:
        raise CliError(str(error)) from None


async def build(session: Session, options: ImageBuildOptions) -> int:
    """Build an image from a directory. ``--cmd`` and ``--entrypoint`` are split into words by shell rules."""
    if len(options.words) != 1 or not options.tag:
        raise UsageError("one directory and --tag NAME are required")
    flags = [f"--tag={options.tag}", f"--workdir={options.workdir}", f"--user={options.user}", f"--to={options.to}"]
    flags += [f"--from={options.from_}"]
    try:
        flags += [f"--entrypoint={word}" for word in shlex.split(options.entrypoint)]
        flags += [f"--cmd={word}" for word in shlex.split(options.cmd)]
    except ValueError as error:
        raise CliError(f"cannot parse --cmd or --entrypoint: {error}") from None
    flags += [f"--env={variable}" for variable in options.env]
    return _run(session, options, "build", *flags, "--", os.path.abspath(options.words[0]))


async def others(session: Session, options: ImageOptions) -> int:
    """Run ``image pull``, ``image ls`` or ``image rm``, depending on the command's name."""
    verb = options.command.rpartition(" ")[2]
    if verb != "ls" and not options.words:
        raise UsageError("at least one image is required")
    return _run(session, options, verb, *(["--", *options.words] if options.words else []))


async def cache(session: Session, options: ImageCacheOptions) -> int:
    """Run ``image cache`` or ``image prune``, depending on the command's name."""
    if options.words:
        raise UsageError(f"{options.command} takes no arguments")
    return images.prune_cache() if options.command == "image prune" else images.show_cache()


def _run(session: Session, options: ClusterNameFlags, *arguments: str) -> int:
    try:
        return images.run(_home(session, options), *arguments)
    except ClusterError as error:
        raise CliError(str(error)) from None
