"""Writes the project that ``mk8s up --provider compose`` runs, and builds its image from this installation."""

import hashlib
import os
import shlex
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import minik8s
from minik8s.checkout import ROOT
from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.planning import compose as plan
from minik8s.cluster.planning import flagfiles, kindfiles, overrides
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.project import OVERRIDE, Project
from minik8s.cluster.state.spec import Spec
from minik8s.util.formats import reader, yamlwriter
from minik8s.util.host import statefile

#: Where ``setup.py`` puts the files of the repository's top level in a wheel.
_PACKAGED = Path(__file__).resolve().with_name("repository-files")
_TOP = _PACKAGED if _PACKAGED.exists() else ROOT
_REPOSITORY = "mk8s.local/minik8s"
_BUILD_VARIABLES = {
    # The engine's own builder. Any other would keep the image in its cache, and would not see a local base image.
    "BUILDX_BUILDER": "default",
    # An attestation is another manifest, which the engine would read whenever it lists a container of the image.
    "BUILDX_NO_DEFAULT_ATTESTATIONS": "1",
}
#: Where a container has the copies of the files that its flags name.
_COPIES = f"/{flagfiles.FOLDER}"
CONTROL_PLANE = "size.yml"
FILES = f"docker-compose.yml:{CONTROL_PLANE}:{OVERRIDE}"


def write(directory: Path, spec: Spec) -> None:
    """Write the Compose files, and the ``.env`` with which ``docker compose`` works there for the user too."""
    variables = {**spec.config.compose, "MK8S_HOST_PATHS": kindfiles.host_paths(spec)}
    if spec.config.open_registry:
        variables["MK8S_OPEN_REGISTRY"] = "true"
    texts = {
        "docker-compose.yml": (_TOP / "docker-compose.yml").read_text(),
        ".env": "".join(f"{name}={value}\n" for name, value in variables.items()),
    }
    for name, text in texts.items():
        statefile.write(directory / name, text.encode())
    write_control_plane(directory, spec)
    write_nodes(directory, spec.node_names)


def write_control_plane(directory: Path, spec: Spec) -> None:
    """Write the file with the control plane's size and configured flags, and copy the files that those name."""
    document = plan.control_plane(spec)
    for component in selection.CONTROL_PLANE if spec.config.gives_flags else ():
        fields = _configure(directory, spec, component)
        for replica in (0, 1):
            document["services"].setdefault(f"{component}-{replica}", {}).update(fields)
    statefile.write(directory / CONTROL_PLANE, yamlwriter.dump(document).encode())


def _configure(directory: Path, spec: Spec, component: str) -> dict[str, Any]:
    """Copy a component's files, and return the fields that give its services their flags."""
    copies = directory / f"{component}-files"
    copies.mkdir(exist_ok=True)
    flags = flagfiles.write(flagfiles.pack(spec.layout.host_flags.get(component, ())), copies, _COPIES)
    # Root without capabilities cannot read a user's private files. The cluster's directory keeps other users out.
    copies.chmod(0o755)
    for copy in copies.iterdir():
        copy.chmod(0o644)
    fields = {"volumes": [f"./{copies.name}:{_COPIES}:ro,z"]}  # also for going back to flags that were removed
    if not flags:
        return fields
    service = reader.load_file(str(directory / "docker-compose.yml"))["services"][f"{component}-0"]
    *shell, line = shlex.split(service["command"])
    pairs = (flag.split("=", 1) for flag in flags)
    quoted = tuple(f"{name}={shlex.quote(value)}".replace("$", "$$") for name, value in pairs)
    line = " ".join(overrides.with_defaults(quoted, tuple(line.split(" ")), spec))
    return fields | {"command": [*shell, line]}


def write_nodes(directory: Path, nodes: list[str]) -> None:
    file = directory / OVERRIDE
    text = plan.nodes(nodes)
    if os.path.lexists(file) and not plan.is_generated(file.read_text(errors="replace")):
        raise ClusterError(f"{file} is yours, and is kept. Merge this into it, and run docker compose up -d:\n{text}")
    statefile.write(file, text.encode(), mode=0o644)
    if os.geteuid() == 0:  # as in the admin container
        os.chown(file, directory.stat().st_uid, directory.stat().st_gid, follow_symlinks=False)


def image_name() -> str:
    """Return ``$MK8S_IMAGE``, or else the name of the image of exactly this code."""
    return os.environ.get("MK8S_IMAGE") or f"{_REPOSITORY}:{_digest(build_context())}"


def ensure_image(project: Project, progress: Progress) -> str:
    """Return :func:`image_name`. Build that image if the engine lacks it."""
    image = image_name()
    if project.has_image(image):
        return image
    progress.note(f"building the image {image}; the first time, this downloads Python and takes a few minutes")
    parent = project.directory if dockerhost.is_snap() else None
    with tempfile.TemporaryDirectory(prefix="mk8s-build-", dir=parent) as context:
        for name, source in build_context().items():
            Path(context, name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, Path(context, name))
        shutil.copy(_TOP / ".dockerignore", context)  # with the context of Compose's build, they share a cache
        Path(context, "deploy/single-node.sh").chmod(0o755)
        base = [f"--build-arg=BASE={os.environ['MK8S_BASE']}"] if os.environ.get("MK8S_BASE") else []
        project.run(["docker", "build", f"--tag={image}", *base, context], _BUILD_VARIABLES)
    progress.done("built the image")
    return image


def build_context() -> dict[str, Path]:
    """Return the files that ``.dockerignore`` lets into a build, by their names in the repository."""
    allowed = [line[1:] for line in (_TOP / ".dockerignore").read_text().splitlines() if line.startswith("!")]
    package = ROOT / "minik8s"
    components = {name: package / name for name in minik8s.TOP_LEVEL if (package / name).exists()}
    sources = {name: _TOP / name for name in ("Dockerfile", *allowed)} | {"minik8s": package} | components
    files: dict[str, Path] = {}
    for name, source in sources.items():
        elsewhere = [_PACKAGED, *components.values()] if source == package else []
        files.update(_files_below(name, source, elsewhere))
    return files


def _files_below(name: str, source: Path, excluded: list[Path]) -> Iterator[tuple[str, Path]]:
    """Yield the file ``source`` as ``name``, or the files of that directory below ``name``."""
    if source.is_file():
        yield name, source
    elif source.is_dir() and source.name != "__pycache__" and source not in excluded:
        for child in source.iterdir():
            yield from _files_below(f"{name}/{child.name}", child, excluded)


def _digest(files: dict[str, Path]) -> str:
    digest = hashlib.sha256()
    for name, path in sorted(files.items()):
        digest.update(os.fsencode(name) + path.read_bytes())
    return digest.hexdigest()[:12]
