"""The user's image builders: Docker, Podman and Buildah. They run as the user, with the user's settings."""

import contextlib
import itertools
import os
import shutil
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple, override

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host import dockerhost
from minik8s.cluster.operations.images import guardtags
from minik8s.images.layout import GUARD_REPOSITORY, REPLACED_REPOSITORY
from minik8s.util.host import programs

#: The command that installs Buildah, by package manager.
_INSTALL = {
    "apt-get": "sudo apt-get install buildah",
    "dnf": "sudo dnf install buildah",
    "zypper": "sudo zypper install buildah",
    "pacman": "sudo pacman -S buildah",
    "apk": "sudo apk add buildah",
    "brew": "brew install podman",
}
#: The flags with which users say where Buildx puts its result.
_OUTPUT_FLAGS = ("--load", "--push", "--output", "-o")
#: An image's id is the first of these in containerd's image store, and the second in Docker's classic one.
_ID_KEYS = ("containerimage.digest", "containerimage.config.digest")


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
    #: The help of ``build``, which :meth:`refusal` asks for.
    _usage: Future[programs.Result] | None = None

    def refusal(self) -> str:
        """Return why the installed program cannot build, or an empty string."""
        # The help takes as long as all other calls before the build together, so it runs beside them.
        thread = ThreadPoolExecutor(1)
        self._usage = thread.submit(programs.run, [self.program, "build", "--help"])
        thread.shutdown(wait=False)
        return self._version_error()

    def _has_buildx(self) -> bool:
        return self._usage is not None and {"--load", "--metadata-file"} <= set(self._usage.result().output.split())

    def _version_error(self) -> str:
        result = programs.run([self.program, "version"])
        return result.last_error if result.code else ""

    def build(self, context: str, tag: str, flags: Sequence[str]) -> LocalImage:
        """Build an image, with inherited input and output, and return it, whichever image has the tag by then.

        Raises ClusterError if the build fails, or leaves its image elsewhere.
        """
        unchanged = "the cluster's images are unchanged"
        own_flags = [*self._build_flags, f"--tag={tag}"]
        has_buildx = self._has_buildx()
        # Only the engine's own builder loads its result unasked.
        if has_buildx and not any(flag.startswith(_OUTPUT_FLAGS) for flag in flags):
            own_flags.append("--load")
        # With containerd's image store, Buildx's --iidfile may have a digest that the engine does not know.
        report_flag = "--metadata-file" if has_buildx else "--iidfile"
        with _scratch() as scratch:
            report = _value_of(report_flag, flags)
            if not report:
                report = f"{scratch}/report"
                own_flags.append(f"{report_flag}={report}")
            if code := programs.run_attached([self.program, "build", *own_flags, *flags, context]).code:
                raise ClusterError(f"{self.program} build failed with exit code {code}; {unchanged}")
            ids = _reported_ids(Path(report))
        for image_id in ids:
            if (image := self.find(image_id)) and image.id.endswith(image_id):
                return image
        raise ClusterError(
            f"{self.program} build has succeeded, but {self.program} does not have the image that it built; "
            f"{unchanged}\n  after --, add --load, or leave out the flags that send the image elsewhere"
        )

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
        return is_built and bool(image.rebuilds_as and image.names)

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
        # FROM takes no id.
        source = min(image.names, key=lambda each: each.startswith((GUARD_REPOSITORY, REPLACED_REPOSITORY)))
        destination = str(layout).replace('"', '""')
        flags = [f"--platform={image.rebuilds_as}", "--provenance=false", "--quiet"]
        flags.append(f'--output=type=oci,tar=false,"dest={destination}"')
        # Only the engine's own builder sees its images.
        environment = {key: value for key, value in os.environ.items() if key != "BUILDX_BUILDER"}
        command = [self.program, "build", *flags, "-"]
        result = programs.run(command, stdin=f"FROM {source}\n".encode(), env=environment, timeout=None)
        if result.code:
            raise ClusterError(f"{self.program} says: {result.last_error}")
        if self.inspect(source).id != image.id:
            raise ClusterError(f"{source} has become the name of another image")

    @contextlib.contextmanager
    def replacing(self, old: LocalImage, name: str) -> Iterator[None]:
        """Give ``old`` a guard tag during a block that may build another image under its ``name``.

        Otherwise containerd's garbage collector may take its layers once the name has moved, while the new image is
        being unpacked on them: the build then fails for lack of a parent snapshot.
        """
        guard = guardtags.new()
        programs.run([self.program, "tag", old.id, guard])
        try:
            yield
        finally:
            flags = ["--format={{.Repository}}:{{.Tag}}", f"--filter=reference={GUARD_REPOSITORY}"]
            listed = programs.run([self.program, "images", *flags]).output.split()
            for tag in (guard, *filter(guardtags.is_abandoned, listed)):
                # Removing an image's last tag deletes it. Moving the tag leaves it untagged, as `docker build` does.
                if not programs.run([self.program, "tag", name, tag]).code:
                    programs.run([self.program, "rmi", tag])

    def _output(self, *arguments: str) -> bytes:
        result = programs.run([self.program, *arguments], timeout=None)
        if result.code:
            raise ClusterError(f"{self.program} says: {result.last_error}")
        return result.stdout


class Podman(Docker):
    program = "podman"
    exports_uncompressed = True

    @override
    def refusal(self) -> str:
        return self._version_error()

    @override
    def can_export(self, image: LocalImage, *, is_built: bool) -> bool:
        return True

    @contextlib.contextmanager
    @override
    def replacing(self, old: LocalImage, name: str) -> Iterator[None]:
        yield  # it has no garbage collector

    @override
    def _write_layout(self, name: str, image: LocalImage, layout: Path) -> None:
        self._output("save", "--format=oci-dir", "--uncompressed", f"--output={layout}", name)


class Buildah(Podman):
    program = "buildah"
    _build_flags = ("--layers",)  # or it has no cache, and makes all steps one layer

    @override
    def inspect(self, name: str) -> LocalImage:
        details = orjson.loads(self._output("inspect", "--type=image", name))
        listed = orjson.loads(self._output("images", "--json", details["FromImageID"])) or [{}]
        diff_ids = details["OCIv1"]["rootfs"].get("diff_ids") or []
        return LocalImage(details["FromImageID"], listed[0].get("names") or [], diff_ids)

    @override
    def save_command(self, name: str) -> list[str]:
        suffix = _name_suffix(name, self.inspect(name))
        return [self.program, "push", "--quiet", name, f"docker-archive:/dev/stdout{suffix}"]

    @override
    def _write_layout(self, name: str, image: LocalImage, layout: Path) -> None:
        self._output("push", "--disable-compression", name, f"oci:{layout}{_name_suffix(name, image)}")


def _name_suffix(name: str, image: LocalImage) -> str:
    """Return the end of a destination that gives Buildah's copy the image's full name; empty if ``name`` is an id."""
    endings = (f"/{name}", f"/{name}:latest")
    return next((f":{full}" for full in image.names if f"/{full}".endswith(endings)), "")


def _scratch() -> tempfile.TemporaryDirectory[str]:
    """Return a directory that the builder can write to. Docker's snap has its own ``/tmp``, and no hidden files."""
    return tempfile.TemporaryDirectory(prefix="mk8s-build-", dir=Path.home() if dockerhost.is_snap() else None)


def _value_of(flag: str, flags: Sequence[str]) -> str:
    """Return the last value that ``flags`` give to a long flag, or an empty string."""
    words = [word for each in flags for word in (each.split("=", 1) if each.startswith(f"{flag}=") else [each])]
    return next((value for name, value in reversed(list(itertools.pairwise(words))) if name == flag), "")


def _reported_ids(report: Path) -> list[str]:
    """Return the possible ids of a build's image, without ``sha256:``, from ``--metadata-file`` or ``--iidfile``."""
    try:
        text = report.read_text().strip()
    except FileNotFoundError:
        return []
    digests = [orjson.loads(text).get(key, "") for key in _ID_KEYS] if text.startswith("{") else [text]
    return [digest.removeprefix("sha256:") for digest in dict.fromkeys(digests) if digest]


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
        "or add the directory to a base image, which needs no builder: use --from IMAGE, without -f",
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
