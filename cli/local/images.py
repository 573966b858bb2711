"""``mk8s image``: loads, builds, pulls, lists and removes images on the cluster's nodes."""

import os
import shlex
import sys
from typing import TYPE_CHECKING

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.local import outdated
from minik8s.cli.localcluster import lookup
from minik8s.cli.localcluster.lookup import ClusterNameFlags
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cluster import ClusterError
from minik8s.cluster.operations.images import catalog
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import selection
from minik8s.cluster.state.home import Home
from minik8s.images.requests import Build, List, Loaded, Pull, Remove, Request, Result
from minik8s.kubeclient import ApiError, ConfigError, TransportError

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session

_PACKING_FLAGS = ("from", "to", "cmd", "entrypoint", "env", "user", "workdir", "no-ignore")
_DOCKERFILES = ("Dockerfile", "dockerfile", "Containerfile")


class RestartFlags(ClusterNameFlags):
    restart: bool = flags.boolean("roll out the workloads that run the old image of this name, and wait for them")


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


class ImageLoadOptions(RestartFlags):
    tag: str = flags.string("name to give the image, instead of the one in the archive", short="t")


@declare(
    "image load",
    ImageLoadOptions,
    usage="(ARCHIVE | NAME | -) ...",
    examples="""
    mk8s image load shop:1.2                     # built by docker or podman on this machine
    mk8s image load shop.tar.gz                  # docker save, podman save, buildx, skopeo; or an OCI layout
    ssh builder docker save shop:1.2 | mk8s image load -
    """,
)
async def load(session: Session, options: ImageLoadOptions) -> int:
    if not options.words:
        raise UsageError("an archive, a docker or podman image name, or - for standard input is required")
    if options.tag and len(options.words) > 1:
        raise UsageError("--tag requires a single image")
    loaded: list[Loaded] = []
    try:
        home = _home(session, options)
        _check_restart(home, options)
        code = max(catalog.load(home, source, options.tag, loaded=loaded) for source in options.words)
        return await _settle(home, options, loaded, code)
    except ClusterError as error:
        raise CliError(str(error)) from None


class ImageBuildOptions(RestartFlags):
    file: str = flags.string(
        "Dockerfile to build with docker, podman or buildah (default: DIR's, unless --from is given)", short="f"
    )
    build_arg: list[str] = flags.string_array("the Dockerfile's build argument as NAME=VALUE; may be repeated")
    target: str = flags.string("the Dockerfile's stage to build")
    tag: str = flags.string("name and tag of the new image (required)", short="t")
    cmd: str = flags.string("default command, such as '/server --port 80'")
    entrypoint: str = flags.string("entrypoint, which precedes the command")
    env: list[str] = flags.string_array("environment variable as NAME=VALUE; may be repeated")
    from_: str = flags.string(
        "add DIR to this image, and read no Dockerfile; mk8s.local/host has this machine's programs, scratch nothing"
    )
    no_ignore: bool = flags.boolean("also pack what DIR/.dockerignore lists")
    to: str = flags.string("path of the directory inside the image", default="/")
    image_user: str = flags.string("user to run as: a UID, or a name in the image's /etc/passwd", name="user")
    workdir: str = flags.string("working directory of the container")


@declare(
    "image build",
    ImageBuildOptions,
    usage="DIR [-- BUILDER-FLAGS]",
    examples="""
    mk8s image build . -t shop:1 --restart
    mk8s image build . -f ci/Dockerfile -t shop:1 --target test -- --no-cache
    mk8s image build . -t shop:1 --from python:3.14-slim --to /app --cmd 'python /app/main.py'
    mk8s image build ./out -t shop:1.2 --from scratch --cmd '/server --port 80' --env MODE=test
    mk8s image build . -t operator:1 --from mk8s.local/host --to /app --cmd 'python3 /app/main.py'
    """,
)
async def build(session: Session, options: ImageBuildOptions) -> int:
    """Build an image from a Dockerfile. With ``--from``, or if there is none, pack the directory instead."""
    # The directory may follow the --, too.
    own_words = len(options.words) if options.before_dash is None else options.before_dash or 1
    if len(options.words[:own_words]) != 1 or not options.tag:
        raise UsageError("one directory and --tag NAME are required")
    directory, *passed_on = options.words
    file = options.file or ("" if options.from_ else _dockerfile_in(directory))
    flags = _builder_flags(options, file, directory, passed_on) if file else []
    request = None if file else _packing_request(options, directory, passed_on)
    result = Result()
    try:
        home = _home(session, options)
        _check_restart(home, options)
        if request is None:
            context = f"./{directory}" if directory.startswith("-") else directory
            with catalog.building(home, context, options.tag, flags, loaded=result.loaded) as code:
                return await _settle(home, options, result.loaded, code)
        code = catalog.submit(home, request, result=result)
        return await _settle(home, options, result.loaded, code)
    except ClusterError as error:
        raise CliError(str(error)) from None


def _dockerfile_in(directory: str) -> str:
    """Return the path of a directory's Dockerfile, even if that is a broken link; empty if it has none."""
    return next(filter(os.path.lexists, (os.path.join(directory, name) for name in _DOCKERFILES)), "")


def _builder_flags(options: ImageBuildOptions, file: str, directory: str, passed_on: list[str]) -> list[str]:
    if misplaced := [flag for flag in _PACKING_FLAGS if flag in options.given]:
        if options.file:
            raise UsageError(f"--{misplaced[0]} does not go with -f: the Dockerfile decides what the image has")
        raise UsageError(
            f"--{misplaced[0]} does not go with {file}: leave the flag out to build that file, "
            "or pack the directory with --from IMAGE or --from scratch"
        )
    if not os.path.isdir(directory):
        raise CliError(f"{directory} is not a directory")
    if file != "-" and not os.path.exists(file):
        inside = os.path.join(directory, file)
        advice = f"; for the one in the directory, use -f {shlex.quote(inside)}" if os.path.exists(inside) else ""
        raise CliError(f"{file}: there is no such file{advice}")
    # Podman and Buildah would look for a relative path in the directory, too.
    flags = [f"--file={file if file == '-' else os.path.abspath(file)}"]
    flags += [f"--build-arg={argument}" for argument in options.build_arg]
    flags += [f"--target={options.target}"] if options.target else []
    return [*flags, *passed_on]


def _packing_request(options: ImageBuildOptions, directory: str, passed_on: list[str]) -> Build:
    remedy = "leave out --from" if options.from_ else f"{directory} has none, so name one with -f"
    if options.build_arg or options.target:
        raise UsageError(f"--build-arg and --target need a Dockerfile: {remedy}")
    if passed_on:
        raise UsageError(f"flags for the builder need a Dockerfile: {remedy}")
    try:
        entrypoint = shlex.split(options.entrypoint)
        cmd = shlex.split(options.cmd)
    except ValueError as error:
        raise CliError(f"cannot parse --cmd or --entrypoint: {error}") from None
    request = Build(os.path.abspath(directory), options.tag, options.from_, options.to, entrypoint, cmd, options.env)
    return request._replace(workdir=options.workdir, user=options.image_user, no_ignore=options.no_ignore)


def _check_restart(home: Home, options: ImageBuildOptions | ImageLoadOptions) -> None:
    if options.restart:
        provider = provider_of(home)
        provider.require_running()
        if not provider.spec.role.runs_control_plane:
            raise CliError("--restart needs the image on all machines: run this on a control plane")


async def _settle(home: Home, options: ImageBuildOptions | ImageLoadOptions, loaded: list[Loaded], code: int) -> int:
    """Name or restart the workloads of the old images, after a load that ended with ``code``. Return an exit code."""
    if options.restart and (code or not loaded):
        raise CliError("nothing was restarted, since not every node is known to have the image")
    provider = provider_of(home)
    if not loaded or not provider.is_running() or not provider.spec.role.runs_control_plane:
        return code
    current: dict[str, list[str]] = {}
    for image in loaded:  # a name has an entry for each of the machine's image stores
        current.setdefault(image.name, []).extend(image.digests)
    try:
        return await outdated.settle(provider.kubeconfig, current, restart=options.restart) or code
    except (ApiError, ConfigError, TransportError, OSError) as error:
        if options.restart:
            raise CliError(f"the cluster has the image, but the restart failed: {error}") from None
        print(f"warning: cannot tell which workloads run an old image: {error}", file=sys.stderr)
        return code


@declare("image pull", ClusterNameFlags, usage="NAME ...")
@declare("image ls", ClusterNameFlags)
@declare("image rm", ClusterNameFlags, usage="NAME ...")
async def others(session: Session, options: ClusterNameFlags) -> int:
    """Run ``image pull``, ``image ls`` or ``image rm``, depending on the command's name."""
    verb = options.command.rpartition(" ")[2]
    if verb != "ls" and not options.words:
        raise UsageError("at least one image is required")
    if verb == "ls" and options.words:
        raise UsageError(f"{options.command} takes no arguments")
    requests: dict[str, Request] = {"ls": List(), "pull": Pull(options.words), "rm": Remove(options.words)}
    try:
        return catalog.submit(_home(session, options), requests[verb])
    except ClusterError as error:
        raise CliError(str(error)) from None


@declare("image cache", GlobalOptions)
@declare("image prune", GlobalOptions)
async def cache(session: Session, options: GlobalOptions) -> int:
    """Run ``image cache`` or ``image prune``, depending on the command's name."""
    if options.words:
        raise UsageError(f"{options.command} takes no arguments")
    return catalog.prune_cache() if options.command == "image prune" else catalog.show_cache()
