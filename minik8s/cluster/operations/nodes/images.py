"""Manages a cluster's images, in the native runtime's store, its containerd or the Docker engine.

``kubelet.cri.imagecommand`` does the work. This module selects the store, and exports images from the user's
engine with ``docker save`` or ``podman save``, like ``kind load docker-image``.
"""

import asyncio
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import IO

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import rootless
from minik8s.cluster.machines.sharedimages import Archive
from minik8s.cluster.operations.nodes import _imagecopies, membership
from minik8s.cluster.planning import machine
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.processes import control
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state import failure
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase.host import diskspace, programs

ENGINES = ("docker", "podman")


def store_flags(home: Home) -> list[str]:
    """Return the flags that point ``minik8s.kubelet.cri.imagecommand`` at this cluster's image store."""
    spec = provider_of(home).spec
    if spec.runtime == "native":
        return [f"--store={home.path / 'nodes' / '.images'}"]
    return [f"--engine={spec.runtime_endpoint(home)}"]


def run(home: Home, *arguments: str, stdin: int | None = None) -> int:
    """Run ``kubelet.cri.imagecommand`` on the cluster's image stores, with inherited output. Return its exit code.

    On a control plane that other machines have joined or can join, ``load`` and ``build`` also give them the image.
    """
    spec = provider_of(home).spec
    verb = arguments[0]
    if not machine.is_control_plane(spec):
        if verb in ("load", "build"):
            print("warning: only this machine gets the image; for all, run this on a control plane", file=sys.stderr)
    elif verb in ("load", "build", "rm") and _shares_images(home, spec):
        with tempfile.NamedTemporaryFile("r", prefix="mk8s-image-names.") as record:
            if verb == "rm":
                return _remove_and_withdraw(home, arguments, record)
            return _run_and_share(home, spec, arguments, stdin, record)
    return _run_here(home, arguments, stdin)


def _shares_images(home: Home, spec: Spec) -> bool:
    if spec.admits_machines:
        return True
    if not spec.settings.get("hosts"):
        return False
    from minik8s.cluster.machines import tokens

    try:
        tokens.joinable(membership.running(home))
    except ClusterError:
        return False
    return True


def _remove_and_withdraw(home: Home, arguments: tuple[str, ...], record: IO[str]) -> int:
    code = _run_here(home, (f"--record={record.name}", *arguments), None)
    if names := record.read().split():
        asyncio.run(_imagecopies.withdraw(home, names))
    return code


def _run_and_share(home: Home, spec: Spec, arguments: tuple[str, ...], stdin: int | None, record: IO[str]) -> int:
    verb, *flags, source = arguments
    command = (f"--record={record.name}", verb, *flags)
    with failure.explained(home), tempfile.NamedTemporaryFile(dir=home.path, prefix=".image.") as copy:
        file = Path(source if os.path.isfile(source) and source != "/dev/stdin" else copy.name)
        if verb == "build":
            code = _run_here(home, (*command, source), None)
            code = code or _run_on(home, store_flags(home), (verb, f"--output={file}", *flags, source), None)
        else:
            if file == Path(copy.name):
                _spool(source, stdin, copy)
            if shortage := diskspace.shortage(home.path / "nodes", 2 * file.stat().st_size):
                raise ClusterError(f"nothing was loaded, since the image and its archive do not fit: {shortage}")
            code = _run_here(home, (*command, str(file)), None)
        if code:
            return code
        tags = [flag.removeprefix("--tag=") for flag in flags if flag.startswith("--tag=") and verb == "load"]
        names = sorted(set(record.read().split()))
        archive = Archive(os.urandom(8).hex(), names, "".join(tags), "--from=mk8s.local/host" in flags)
        return asyncio.run(_imagecopies.share(home, spec, archive, file))


def _spool(source: str, stdin: int | None, copy: IO[bytes]) -> None:
    """Write what can be read only once, or an OCI layout's directory, to a file."""
    if os.path.isdir(source):
        import tarfile

        with tarfile.open(fileobj=copy, mode="w") as archive:
            for entry in os.listdir(source):
                archive.add(os.path.join(source, entry), entry)
    else:
        is_stdin = source == "/dev/stdin"
        with open((stdin or 0) if is_stdin else source, "rb", closefd=not is_stdin) as stream:
            shutil.copyfileobj(stream, copy)
    copy.flush()


def _run_here(home: Home, arguments: tuple[str, ...], stdin: int | None) -> int:
    """Run on this machine's store, and on one more for each node with upstream's kubelet."""
    default_store = store_flags(home)
    spec = provider_of(home).spec
    nodes = selection.nodes_with(spec, "kubelet")
    stores = {f"on {node}:": [f"--engine={selection.runtime_endpoint(home, node)}"] for node in nodes}
    if not nodes or nodes != spec.node_names:
        stores["on the other nodes:"] = default_store
    if len(stores) == 1:
        [store] = stores.values()
        return _run_on(home, store, arguments, stdin)
    with tempfile.NamedTemporaryFile(dir=home.path, prefix=".image.") as copy:
        if arguments[-1] == "/dev/stdin":  # it can be read only once
            _spool(arguments[-1], stdin, copy)
            arguments = (*arguments[:-1], copy.name)
        codes = []
        for heading, store in stores.items():
            print(heading)
            codes.append(_run_on(home, store, arguments, None))
    return max(codes)


def _run_on(home: Home, store: list[str], arguments: tuple[str, ...], stdin: int | None) -> int:
    sys.stdout.flush()
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.cri.imagecommand", *store, *arguments]

    def work() -> int:
        return programs.run_attached(command, stdin=stdin, env=control.environment()).code

    if not provider_of(home).spec.rootless:
        return work()
    return rootless.inside(home, work)


def show_cache() -> int:
    """Describe the user's cache of pulled layers, with inherited output. Return an exit code."""
    return _run_on_cache("show")


def prune_cache() -> int:
    """Remove the cached layers that no cluster needs, with inherited output. Return an exit code."""
    from minik8s.cluster.operations.lifecycle import down

    # No cluster has this name, so a plain user gets new namespaces, with the ids that they have now.
    return down.with_pod_owners(Home(f"prune-{os.urandom(6).hex()}"), lambda: _run_on_cache("prune"))


def _run_on_cache(verb: str) -> int:
    command = [sys.executable, "-P", "-m", "minik8s.kubelet.cri.native.imagestore.cachecommand", verb]
    return programs.run_attached(command, env=control.environment()).code


def can_only_be_a_file(source: str) -> bool:
    """Return whether the argument looks like a file path and cannot be an image name."""
    return source.startswith(("-", ".", "/")) or source.endswith((".tar", ".gz", ".tgz", ".zst"))


def load(home: Home, source: str, tag: str = "") -> int:
    """Load an image into the cluster and return an exit code.

    ``source`` is an archive, an OCI layout directory, ``-`` for standard input, or an image name in Docker or Podman.
    """
    tag_flags = [f"--tag={tag}"] if tag else []
    if source == "-":
        return run(home, "load", *tag_flags, "--", "/dev/stdin")
    if os.path.exists(source):
        return run(home, "load", *tag_flags, "--", os.path.abspath(source))
    if can_only_be_a_file(source):
        raise ClusterError(f"{source}: there is no such file")
    provider = provider_of(home)
    spec = provider.spec
    engine = "docker" if not tag and provider.has_image(source) else _engine_with(source)
    is_loaded = engine == spec.runtime and not tag and not selection.nodes_with(spec, "kubelet")
    if is_loaded and not _shares_images(home, spec):
        print(f"{source}: the cluster's nodes use this engine and have it already")
        return 0
    with subprocess.Popen([engine, "save", source], stdout=subprocess.PIPE) as saving:
        assert saving.stdout is not None
        code = run(home, "load", *tag_flags, "--", "/dev/stdin", stdin=saving.stdout.fileno())
        saving.stdout.close()  # or it would block forever on a reader that has exited
        return code or saving.wait()


def _engine_with(name: str) -> str:
    """Return the first local container engine that has the image. Raises ClusterError if none does."""
    refusals = []
    for engine in ENGINES:
        if shutil.which(engine) is None:
            continue
        inspection = programs.run([engine, "image", "inspect", name])
        if inspection.code == 0:
            return engine
        refusals.append(f"{engine} says: {inspection.last_error}")
    if not refusals:
        raise ClusterError(
            f"{name}: there is no such file, and neither docker nor podman is installed to look for an image"
        )
    raise ClusterError(f"{name}: there is no such file or image; {'; '.join(refusals)}")
