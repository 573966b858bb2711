"""Manages a cluster's images, in the native runtime's store, its containerd or the Docker engine.

``kubelet.cri.imagecommand`` does the work. This module selects the store, and exports images from the user's
builder (:mod:`.builders`), like ``kind load docker-image``.
"""

import asyncio
import contextlib
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.machines import sharedimages
from minik8s.cluster.machines.sharedimages import Archive
from minik8s.cluster.operations.images import builders, exports, imagecopies
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.operations.podowners import with_pod_owners
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.processes import control
from minik8s.cluster.providers import placement
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.images import requests
from minik8s.images.layout import CLUSTER_STORE
from minik8s.images.requests import Build, Load, Loaded, Remove, Request, Result, Target
from minik8s.util.host import diskspace, programs

ENGINES = ("docker", "podman")
_STDIN = "/dev/stdin"


def submit(home: Home, request: Request, *, stdin: int | None = None, result: Result | None = None) -> int:
    """Carry out a request on the cluster's image stores, with inherited output. Fill ``result``; return an exit code.

    On a control plane that other machines have joined or can join, they also get what is loaded or built.
    """
    spec = provider_of(home).spec
    if isinstance(request, Load | Build) and not spec.role.runs_control_plane:
        print("warning: only this machine gets the image; for all, run this on a control plane", file=sys.stderr)
    if not isinstance(request, Load | Build | Remove) or not _shares_images(home, spec):
        return _run_here(home, request, stdin, result)
    result = result or Result()
    if not isinstance(request, Remove):
        return _run_and_share(home, spec, request, stdin, result)
    code = _run_here(home, request, None, result)
    if result.removed:
        asyncio.run(imagecopies.withdraw(home, result.removed))
    return code


def _submit_load(home: Home, request: Load, loaded: list[Loaded] | None, stdin: int | None = None) -> int:
    result = Result()
    code = submit(home, request, stdin=stdin, result=result)
    if loaded is not None:
        loaded += result.loaded
    return code


def _target(home: Home) -> Target:
    spec = provider_of(home).spec
    is_native = spec.runtime == "native"
    return Target(str(home.path / CLUSTER_STORE)) if is_native else Target(engine=spec.runtime_endpoint(home))


def _shares_images(home: Home, spec: Spec) -> bool:
    if not spec.role.runs_control_plane:
        return False
    if spec.role.admits_machines:
        return True
    if not spec.config.hosts:
        return False
    from minik8s.cluster.machines import tokens  # noqa: PLC0415

    try:
        tokens.joinable(membership.running(home))
    except ClusterError:
        return False
    return True


def _run_and_share(home: Home, spec: Spec, request: Load | Build, stdin: int | None, result: Result) -> int:
    target = _target(home)
    with _scratch(home) as scratch:
        file = scratch / "image.tar"
        thin = scratch / "thin.tar"
        if isinstance(request, Build):  # first, since the build may replace its own base
            request = request._replace(packed=str(scratch))
            if code := _run_on(home, target, request._replace(output=str(file)), None, programs.run_attached):
                return code
        else:
            is_file = os.path.isfile(request.archive) and request.archive != _STDIN
            file = Path(request.archive) if is_file else _spool(request.archive, stdin, file)
            if shortage := diskspace.shortage(home.path / "nodes", 2 * file.stat().st_size):
                raise ClusterError(f"nothing was loaded, since the image and its archive do not fit: {shortage}")
            request = request._replace(archive=str(file))
        # Other machines probably have the layers that this one has.
        _ask(home, requests.Thin(str(file), str(thin), str(sharedimages.folder(home)) if target.engine else ""))
        if code := _run_here(home, request, None, result):
            return code
        names = sorted({image.name for image in result.loaded})
        tag = request.tag if isinstance(request, Load) else ""
        archive = Archive(os.urandom(8).hex(), names, tag, any(image.on_host for image in result.loaded))
        return asyncio.run(imagecopies.share(home, spec, archive, file, thin if thin.exists() else None))


@contextlib.contextmanager
def _scratch(home: Home) -> Iterator[Path]:
    with failure.explained(home), tempfile.TemporaryDirectory(dir=home.path, prefix=".image.") as directory:
        yield Path(directory)


def _spool(source: str, stdin: int | None, file: Path) -> Path:
    """Write what can be read only once, or an OCI layout's directory, to a file, and return that."""
    if os.path.isdir(source):
        with tarfile.open(file, "w") as archive:
            for entry in os.listdir(source):
                archive.add(os.path.join(source, entry), entry)
    else:
        is_stdin = source == _STDIN
        with open((stdin or 0) if is_stdin else source, "rb", closefd=not is_stdin) as stream, file.open("wb") as copy:
            shutil.copyfileobj(stream, copy)
    return file


def _run_here(home: Home, request: Request, stdin: int | None, result: Result | None) -> int:
    """Run on this machine's store, and on one more for each node with upstream's kubelet."""
    spec = provider_of(home).spec
    nodes = selection.nodes_with(spec, "kubelet")
    targets = {f"on {node}:": Target(engine=selection.runtime_endpoint(home, node)) for node in nodes}
    if not nodes or nodes != spec.node_names:
        targets["on the other nodes:"] = _target(home)
    if len(targets) == 1:
        [target] = targets.values()
        return _run_on(home, target, request, result, partial(programs.run_attached, stdin=stdin))
    with _scratch(home) if isinstance(request, Load | Build) else contextlib.nullcontext(home.path) as scratch:
        if isinstance(request, Load) and request.archive == _STDIN:  # it can be read only once
            request = request._replace(archive=str(_spool(_STDIN, stdin, scratch / "image.tar")))
        elif isinstance(request, Build):
            request = request._replace(packed=request.packed or str(scratch))
        codes = []
        for heading, target in targets.items():
            print(heading)
            codes.append(_run_on(home, target, request, result, programs.run_attached))
    return max(codes)


def _run_on(
    home: Home, target: Target, request: Request, result: Result | None, run: Callable[..., programs.Result]
) -> int:
    def work() -> programs.Result:
        return run(requests.command(target, request, file.name if file else ""), env=control.environment())

    sys.stdout.flush()
    # Without a result there is no file, so that images can be removed from a full disk.
    with tempfile.NamedTemporaryFile("r", prefix="mk8s-image.") if result else contextlib.nullcontext() as file:
        ended = rootless.inside(home, work) if isinstance(provider_of(home).spec.network, Rootless) else work()
        if result and file and (encoded := file.read()):
            result.add(encoded)
    return ended.code


def _ask(home: Home, request: Request) -> Result:
    """Run a step that only saves copying, without its output. The load that follows reports any failure."""
    result = Result()
    _run_on(home, _target(home), request, result, partial(programs.run, timeout=None))
    return result


def show_cache() -> int:
    """Describe the user's cache of pulled layers, with inherited output. Return an exit code."""
    return _run_on_cache("show")


def prune_cache() -> int:
    """Remove the cached layers that no cluster needs, with inherited output. Return an exit code."""
    # No cluster has this name, so a plain user gets new namespaces, with the ids that they have now.
    return with_pod_owners(Home(f"prune-{os.urandom(6).hex()}"), lambda: _run_on_cache("prune"))


def _run_on_cache(verb: str) -> int:
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.cri.native.imagestore.cachecommand", verb]
    return programs.run_attached(command, env=control.environment()).code


def can_only_be_a_file(source: str) -> bool:
    """Return whether the argument looks like a file path and cannot be an image name."""
    return source.startswith(("-", ".", "/")) or source.endswith((".tar", ".gz", ".tgz", ".zst"))


def load(home: Home, source: str, tag: str = "", *, loaded: list[Loaded] | None = None) -> int:
    """Load an image into the cluster and return an exit code. The images are appended to ``loaded``.

    ``source`` is an archive, an OCI layout directory, ``-`` for standard input, or an image name in Docker, Podman or
    Buildah.
    """
    if source == "-" or os.path.exists(source):
        return _submit_load(home, Load(_STDIN if source == "-" else os.path.abspath(source), tag), loaded)
    if can_only_be_a_file(source):
        raise ClusterError(f"{source}: there is no such file")
    if not tag and provider_of(home).has_image(source):
        _adopt(home, requests.Adopt(source), loaded)
    else:
        builder, image = builders.having(source)
        if tag or not _adopt(home, requests.Adopt(source, image.id), loaded):
            return _copy(home, builder, source, image, tag, loaded)
    print(f"{source}: the cluster's nodes use this engine and have it already")
    return 0


@contextlib.contextmanager
def building(
    home: Home, context: str, tag: str, flags: Sequence[str], *, loaded: list[Loaded] | None = None
) -> Iterator[int]:
    """Build a Dockerfile with the user's builder, which gets ``flags``, load the image, and yield an exit code.

    The image that thereby loses its last name stays in the builder, which is the user's.
    """
    provider_of(home)  # fails before a long build if there is no such cluster
    if not builders.installed():
        placement.refuse_build_in_admin(context, tag, flags)
    builder, refusals = builders.choose()
    print(f"building with {builder.program}", *(f"({refusal})" for refusal in refusals), file=sys.stderr, flush=True)
    old = builder.find(tag)
    old = old if old and old.names else None  # a tag such as db may match an id
    with builder.replacing(old, tag) if old else contextlib.nullcontext():
        image = builder.build(context, tag, flags)
        if _adopt(home, requests.Adopt(tag, image.id), loaded):
            print(f"built {tag} in the engine of the cluster's nodes")
            yield 0
        else:
            yield _copy(home, builder, image.id, image, tag, loaded, is_built=True)


def _has_one_store(home: Home, spec: Spec) -> bool:
    """Return whether an image has to reach only :func:`_target`."""
    return not _shares_images(home, spec) and not selection.nodes_with(spec, "kubelet")


def _adopt(home: Home, request: requests.Adopt, loaded: list[Loaded] | None) -> bool:
    """Return whether all nodes have an image already, because they run on the engine of its builder."""
    spec = provider_of(home).spec
    adopted = _ask(home, request).loaded if spec.runtime == "docker" and _has_one_store(home, spec) else []
    if loaded is not None:
        loaded += adopted
    return bool(adopted)


def _copy(
    home: Home,
    builder: builders.Docker,
    name: str,
    image: builders.LocalImage,
    tag: str,
    loaded: list[Loaded] | None,
    *,
    is_built: bool = False,
) -> int:
    """Load an image from a builder, without the layers that the cluster has if both allow that.

    An image that ``is_built`` is exported by its id. Engines want a name in the archive, so it gets ``tag`` there.
    """
    spec = provider_of(home).spec
    is_only_native = spec.runtime == "native" and _has_one_store(home, spec)
    new_name = exports.full_name(tag) if is_built and not is_only_native else ""
    # Builders cannot name a directory with a colon.
    if builder.can_export(image, is_built=is_built) and _has_one_store(home, spec) and ":" not in str(home.path):
        with _scratch(home) as scratch:
            names = [tag] if tag else image.names
            if source := _export_new_layers(home, builder, name, image, names, scratch, new_name):
                return _submit_load(home, Load(str(source), tag), loaded)
    print(f"copying the image from {builder.program}", file=sys.stderr)
    with subprocess.Popen(builder.save_command(name), stdout=subprocess.PIPE) as saving:
        assert saving.stdout is not None
        if new_name:
            with failure.explained(home), tempfile.NamedTemporaryFile(dir=home.path, prefix=".image.") as copy:
                exports.copy_named(saving.stdout, copy, new_name)
                return saving.wait() or _submit_load(home, Load(copy.name, tag), loaded)
        code = _submit_load(home, Load(_STDIN, tag), loaded, saving.stdout.fileno())
        saving.stdout.close()  # or it would block forever on a reader that has exited
        return code or saving.wait()


def _export_new_layers(
    home: Home,
    builder: builders.Docker,
    name: str,
    image: builders.LocalImage,
    names: list[str],
    scratch: Path,
    new_name: str,
) -> Path | None:
    """Export an image without the layers that the cluster has, and return what to load; None if that cannot be done.

    An engine is asked only about the images that have one of the ``names`` which the cluster is to give it.
    """
    runtime = provider_of(home).spec.runtime
    if runtime not in ("native", "docker", "containerd"):
        return None
    layers = set(image.diff_ids)
    descriptors = _ask(home, requests.Held(image.diff_ids, names)).held
    if runtime == "containerd":  # CRI-O has no descriptors, and gets all layers
        descriptors = {diff_id: descriptor for diff_id, descriptor in descriptors.items() if descriptor}
    held = layers.intersection(descriptors)
    if runtime == "docker" and not held:
        return None
    record = home.run / "layer-digests.json"
    digests = {each: each for each in layers} if builder.exports_uncompressed else exports.recall_digests(record)
    held &= digests.keys()
    print(f"copying {len(layers - held)} of {len(layers)} layers from {builder.program}", file=sys.stderr)
    layout = scratch / "layout"
    try:
        builder.export(name, image, layout, [digests[each] for each in held])
        if not builder.exports_uncompressed:
            exports.remember_digests(record, exports.blob_digests(layout, image.diff_ids))
    except ClusterError as error:
        if builder.exports_uncompressed:
            raise
        print(f"{builder.program} cannot export single layers ({error})", file=sys.stderr)
        return None
    if runtime == "native":
        return layout
    if runtime == "containerd":
        exports.adapt_layout(layout, descriptors, new_name)
    else:
        exports.describe_for_docker(layout, new_name)
    return _spool(str(layout), None, scratch / "image.tar")
