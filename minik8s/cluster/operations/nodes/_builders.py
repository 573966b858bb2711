"""The user's image builders: Docker, Podman and Buildah. They run as the user, with the user's settings."""

import shutil
from collections.abc import Iterable, Sequence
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


class LocalImage(NamedTuple):
    """An image in a builder's storage. ``diff_ids`` are its layers."""

    id: str
    names: list[str]
    diff_ids: list[str]


class Docker:
    """A builder, as Docker's command line has it. The others are variations."""

    program = "docker"
    #: Whether it has :meth:`export`.
    can_omit_layers = False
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
        return LocalImage(details["Id"], details.get("RepoTags") or [], details["RootFS"].get("Layers") or [])

    def find(self, name: str) -> LocalImage | None:
        try:
            return self.inspect(name)
        except ClusterError:
            return None

    def save_command(self, name: str) -> list[str]:
        """Return the command that writes a whole image to standard output."""
        return [self.program, "save", name]

    def export(self, name: str, layout: Path, omitted: Iterable[str]) -> None:
        """Write an image as an OCI layout into an empty directory, without the layers with these diff ids."""
        blobs = layout / "blobs" / "sha256"
        blobs.mkdir(parents=True)
        # The builder skips a layer if the layout has a file of its name.
        placeholders = [blobs / diff_id.removeprefix("sha256:") for diff_id in omitted]
        for placeholder in placeholders:
            placeholder.touch()
        self._write_layout(name, layout)
        for placeholder in placeholders:
            if not placeholder.stat().st_size:
                placeholder.unlink()

    def _write_layout(self, name: str, layout: Path) -> None:
        raise NotImplementedError

    def remove_if_unnamed(self, image_id: str) -> None:
        """Remove an image that has no name. The builder keeps one that a container or another image needs."""
        image = self.find(image_id)
        if image and not image.names:
            programs.run([self.program, "rmi", image_id])

    def _output(self, *arguments: str) -> bytes:
        result = programs.run([self.program, *arguments], timeout=None)
        if result.code:
            raise ClusterError(f"{self.program} says: {result.last_error}")
        return result.stdout


class Podman(Docker):
    program = "podman"
    can_omit_layers = True

    def _write_layout(self, name: str, layout: Path) -> None:
        self._output("save", "--format=oci-dir", "--uncompressed", f"--output={layout}", name)


class Buildah(Docker):
    program = "buildah"
    can_omit_layers = True
    _build_flags = ("--layers",)  # or it has no cache, and makes all steps one layer

    def inspect(self, name: str) -> LocalImage:
        details = orjson.loads(self._output("inspect", "--type=image", name))
        listed = orjson.loads(self._output("images", "--json", details["FromImageID"])) or [{}]
        diff_ids = details["OCIv1"]["rootfs"].get("diff_ids") or []
        return LocalImage(details["FromImageID"], listed[0].get("names") or [], diff_ids)

    def save_command(self, name: str) -> list[str]:
        return [self.program, "push", "--quiet", name, f"docker-archive:/dev/stdout{self._name_suffix(name)}"]

    def _write_layout(self, name: str, layout: Path) -> None:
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
