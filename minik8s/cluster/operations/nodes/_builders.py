"""The user's image builders: Docker, Podman and Buildah. They run as the user, with the user's settings."""

import contextlib
import os
import shutil
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import orjson

from minik8s.cluster import ClusterError
from minik8s.componentbase.host import programs

#: The command that installs Buildah, by package manager.
_INSTALL = {
    "apt-get": "sudo apt-get install buildah",
    "dnf": "sudo dnf install buildah",
    "zypper": "sudo zypper install buildah",
    "pacman": "sudo pacman -S buildah",
    "apk": "sudo apk add buildah",
    "brew": "brew install podman",
}
#: The repository whose tags keep replaced images in Docker until they can go. The kubelet frees these, too.
_REPLACED = "mk8s.local/replaced"


class LocalImage(NamedTuple):
    """An image in a builder's storage. ``diff_ids`` are its layers.

    ``rebuilds_as`` is its platform if a Dockerfile of nothing but its ``FROM`` can write it as an OCI layout.
    """

    id: str
    names: list[str]
    diff_ids: list[str]
    rebuilds_as: str = ""


class Docker:
    """A builder, as Docker's command line has it. The others are variations."""

    program = "docker"
    #: Whether :meth:`export` names a layer by its diff id, and not by the digest of a compressed form.
    exports_uncompressed = False
    _build_flags: tuple[str, ...] = ()

    def refusal(self) -> str:
        """Return why the installed program cannot build, or an empty string."""
        result = programs.run([self.program, "version"])
        return result.last_error if result.code else ""

    def build(self, context: str, tag: str, flags: Sequence[str]) -> int:
        """Build an image, with inherited input and output. Return the builder's exit code."""
        return programs.run_attached([self.program, "build", *self._build_flags, f"--tag={tag}", *flags, context]).code

    def inspect(self, name: str) -> LocalImage:
        """Return the image with this name or id. Raises ClusterError with the builder's message if there is none."""
        details = orjson.loads(self._output("image", "inspect", name))[0]
        is_in_containerd = "Os" in details and not (details.get("GraphDriver") or {}).get("Data")
        can_rebuild = is_in_containerd and not (details.get("Config") or {}).get("OnBuild")
        platform = [details[key] for key in ("Os", "Architecture", "Variant") if can_rebuild and details.get(key)]
        layers = details["RootFS"].get("Layers") or []
        return LocalImage(details["Id"], details.get("RepoTags") or [], layers, "/".join(platform))

    def find(self, name: str) -> LocalImage | None:
        try:
            return self.inspect(name)
        except ClusterError:
            return None

    def save_command(self, name: str) -> list[str]:
        """Return the command that writes a whole image to standard output."""
        return [self.program, "save", name]

    def can_export(self, image: LocalImage, *, is_built: bool) -> bool:
        """Return whether to try :meth:`export`. BuildKit would add defaults to an image that it has not built."""
        return is_built and bool(image.rebuilds_as)

    def export(self, name: str, image: LocalImage, layout: Path, omitted: Iterable[str]) -> None:
        """Write an image as an OCI layout into an empty directory, without the blobs with these digests."""
        blobs = layout / "blobs" / "sha256"
        blobs.mkdir(parents=True)
        # The builder skips a layer if the layout has a file of its name.
        placeholders = [blobs / digest.removeprefix("sha256:") for digest in omitted]
        for placeholder in placeholders:
            placeholder.touch()
        self._write_layout(name, image, layout)
        for placeholder in placeholders:
            if not placeholder.stat().st_size:
                placeholder.unlink()

    def _write_layout(self, name: str, image: LocalImage, layout: Path) -> None:
        """Have BuildKit export the image, since ``docker save`` reads every layer, and slowly from containerd."""
        destination = str(layout).replace('"', '""')
        flags = [f"--platform={image.rebuilds_as}", "--provenance=false", "--quiet"]
        flags.append(f'--output=type=oci,tar=false,name={name},"dest={destination}"')
        # Only the engine's own builder sees its images.
        environment = {key: value for key, value in os.environ.items() if key != "BUILDX_BUILDER"}
        command = [self.program, "build", *flags, "-"]
        result = programs.run(command, stdin=f"FROM {name}\n".encode(), env=environment, timeout=None)
        if result.code:
            raise ClusterError(f"{self.program} says: {result.last_error}")

    @contextlib.contextmanager
    def replacing(self, old: LocalImage) -> Iterator[None]:
        """After a block that may build another image under a name of ``old``, remove that if it has no name left.

        It has a tag of ours meanwhile. Otherwise containerd's garbage collector may take its layers once the name has
        moved, while the new image is being unpacked on them: the build then fails for lack of a parent snapshot.
        """
        programs.run([self.program, "tag", old.id, f"{_REPLACED}:{old.id.removeprefix('sha256:')[:12]}"])
        try:
            yield
        finally:  # Docker keeps the last tag of an image that a container uses, for a later call to remove
            listed = programs.run([self.program, "images", "--format={{.Repository}}:{{.Tag}}", _REPLACED])
            if tags := [tag for tag in listed.output.split() if tag.startswith(f"{_REPLACED}:")]:
                programs.run([self.program, "rmi", *tags])

    def _output(self, *arguments: str) -> bytes:
        result = programs.run([self.program, *arguments], timeout=None)
        if result.code:
            raise ClusterError(f"{self.program} says: {result.last_error}")
        return result.stdout


class Podman(Docker):
    program = "podman"
    exports_uncompressed = True

    def can_export(self, image: LocalImage, *, is_built: bool) -> bool:
        return True

    @contextlib.contextmanager
    def replacing(self, old: LocalImage) -> Iterator[None]:
        try:
            yield
        finally:  # the builder keeps an image that a container or another image needs
            if (image := self.find(old.id)) and not image.names:
                programs.run([self.program, "rmi", old.id])

    def _write_layout(self, name: str, image: LocalImage, layout: Path) -> None:
        self._output("save", "--format=oci-dir", "--uncompressed", f"--output={layout}", name)


class Buildah(Podman):
    program = "buildah"
    _build_flags = ("--layers",)  # or it has no cache, and makes all steps one layer

    def inspect(self, name: str) -> LocalImage:
        details = orjson.loads(self._output("inspect", "--type=image", name))
        listed = orjson.loads(self._output("images", "--json", details["FromImageID"])) or [{}]
        diff_ids = details["OCIv1"]["rootfs"].get("diff_ids") or []
        return LocalImage(details["FromImageID"], listed[0].get("names") or [], diff_ids)

    def save_command(self, name: str) -> list[str]:
        return [self.program, "push", "--quiet", name, f"docker-archive:/dev/stdout{self._name_suffix(name)}"]

    def _write_layout(self, name: str, image: LocalImage, layout: Path) -> None:
        self._output("push", "--disable-compression", name, f"oci:{layout}{self._name_suffix(name)}")

    def _name_suffix(self, name: str) -> str:
        """Return the end of a destination that gives the copy the image's full name; empty if ``name`` is an id."""
        endings = (f"/{name}", f"/{name}:latest")
        return next((f":{full}" for full in self.inspect(name).names if f"/{full}".endswith(endings)), "")


def installed() -> list[Docker]:
    return [builder for builder in (Docker(), Podman(), Buildah()) if shutil.which(builder.program)]


def choose() -> tuple[Docker, list[str]]:
    """Return the first builder that works, and why earlier ones do not. Raises ClusterError if there is none."""
    refusals: list[str] = []
    for builder in installed():
        if not (refusal := builder.refusal()):
            return builder, refusals
        refusals.append(f"{builder.program} says: {refusal}")
    install = next((command for manager, command in _INSTALL.items() if shutil.which(manager)), _INSTALL["apt-get"])
    lines = [
        f"a Dockerfile needs Docker, Podman or Buildah, and none {'works' if refusals else 'is installed'}",
        *refusals,
        f"install one with: {install}",
        "or add the directory to a base image, which needs no builder: use --from IMAGE in place of -f",
    ]
    raise ClusterError("\n  ".join(lines))


def having(name: str) -> tuple[Docker, LocalImage]:
    """Return the first builder that has an image, and the image. Raises ClusterError if none does."""
    refusals = []
    for builder in installed():
        try:
            return builder, builder.inspect(name)
        except ClusterError as error:
            refusals.append(str(error))
    if not refusals:
        raise ClusterError(
            f"{name}: there is no such file, and no docker, podman or buildah is installed to look for an image"
        )
    raise ClusterError(f"{name}: there is no such file or image; {'; '.join(refusals)}")
