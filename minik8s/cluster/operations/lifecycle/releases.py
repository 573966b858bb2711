"""Downloads the binaries of an upstream release into the user's cache. Only verified files get there."""

import hashlib
import platform
import re
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.apimachinery.release import VERSION
from minik8s.cluster import ClusterError
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import flock
from minik8s.util.host import programs, statefile, system

if TYPE_CHECKING:
    import httpx

_MIRROR = "MK8S_KUBERNETES_MIRROR"
_RELEASE = re.compile(r"v1\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?", re.ASCII)
_MINOR = re.compile(r"v1\.\d+", re.ASCII)
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
#: The first minor version with the admission plugin DenyServiceExternalIPs, and with the EndpointSlices that we read.
_OLDEST_MINOR = 21


def target() -> str:
    """Return this machine's system and architecture as Go names them: ``linux/amd64``."""
    return f"{platform.system().lower()}/{_ARCHITECTURES.get(platform.machine(), platform.machine())}"


def download(version: str, binaries: Iterable[str], progress: Progress) -> Path:
    """Return the cache's directory with these binaries of a version such as ``1.31`` or ``v1.31.2``.

    The directory is named after the release. Raises ClusterError if the release cannot be had.
    """
    cache = selection.cache() / target()
    folder = cache / _resolve(version)
    for binary in (folder / name for name in binaries):
        if binary.exists():
            continue
        cache.mkdir(parents=True, exist_ok=True)
        with flock(cache / ".lock", lambda: progress.note("waiting for another download to finish")):
            if not binary.exists():
                _fetch(binary, progress)
    return folder


def control_plane(version: str, progress: Progress, *, dry_run: bool) -> dict[str, str]:
    """Download a version's control plane, and return its binaries by component. A ``dry_run`` gets none."""
    if not isinstance(version, str):
        raise ClusterError(f"kubernetes_version={version!r}: write a string, since the number 1.30 is 1.3")
    if not system.LINUX:
        raise ClusterError(f"Kubernetes {version}: upstream releases its control plane for Linux only; name no version")
    minor = re.match(r"v?1\.(\d+)", version, re.ASCII)
    if minor and int(minor[1]) < _OLDEST_MINOR:
        raise ClusterError(f"Kubernetes {version} is too old for minik8s's nodes: name 1.{_OLDEST_MINOR} or later")
    if dry_run:
        progress.note(f"download: would get the control plane of Kubernetes {version}; the checks are without it")
        return {}
    binaries = {component: selection.BINARIES[component] for component in selection.CONTROL_PLANE}
    folder = download(version, binaries.values(), progress)
    progress.done(f"the control plane is upstream's {folder.name}; minik8s's nodes are {VERSION}")
    return {component: str(folder / name) for component, name in binaries.items()}


def _resolve(version: str) -> str:
    """Return the release that ``version`` names: for a minor version, the site's latest patch."""
    tag = f"v{version.removeprefix('v')}"
    if _RELEASE.fullmatch(tag):
        return tag
    if not _MINOR.fullmatch(tag):
        raise ClusterError(f"{version!r} is no Kubernetes version: write one such as 1.33 or v1.33.4")
    latest = _first_word(tag, f"stable-{tag[1:]}.txt")
    if not (_RELEASE.fullmatch(latest) and latest.startswith(f"{tag}.")):
        raise ClusterError(f"the download site gives {latest!r} as the latest release of {tag}: check {_MIRROR}")
    return latest


def _fetch(binary: Path, progress: Progress) -> None:
    release = binary.parent.name
    path = f"{release}/bin/{target()}/{binary.name}"
    expected = _first_word(release, f"{path}.sha256").lower()
    progress.note(f"downloading {binary.name} {release}")
    with tempfile.TemporaryDirectory(dir=binary.parent.parent, prefix=".partial-") as folder:
        partial = Path(folder, binary.name)
        digest = hashlib.sha256()
        with _get(release, path) as response, statefile.writing(partial, mode=0o755) as file:
            for chunk in _with_progress(response, progress):
                digest.update(chunk)
                file.write(chunk)
        if digest.hexdigest() != expected:
            raise ClusterError(f"{path} has the SHA-256 {digest.hexdigest()}, not {expected!r}, and was discarded")
        _check_version(partial, release)
        binary.parent.mkdir(exist_ok=True)
        partial.replace(binary)


def _with_progress(response: httpx.Response, progress: Progress) -> Iterator[bytes]:
    """Yield the body, with a note for every 25 MB."""
    length = response.headers.get("content-length")
    total = f" of {int(length) // 1_000_000}" if length else ""
    for megabytes, chunk in enumerate(response.iter_bytes(1_000_000)):
        if megabytes and megabytes % 25 == 0:
            progress.note(f"  {megabytes}{total} MB")
        yield chunk


def _check_version(binary: Path, release: str) -> None:
    """Raise ClusterError if a mirror has filed another release under this one's name."""
    arguments = ["version", "--client"] if binary.name == "kubectl" else ["--version"]
    try:
        output = programs.run([binary, *arguments]).output
    except OSError as error:
        raise ClusterError(f"the downloaded {binary.name} {release} does not run: {error.strerror}") from None
    reported = _RELEASE.search(output)
    if not reported or reported[0] != release:
        raise ClusterError(f"the downloaded {binary.name} is {output.strip()!r}, not {release}: check {_MIRROR}")


def _first_word(version: str, path: str) -> str:
    with _get(version, path) as response:
        words = next(response.iter_text(100), "").split()
    return words[0] if words else ""


def _get(version: str, path: str) -> AbstractContextManager[httpx.Response]:
    from minik8s.cluster.operations.lifecycle import releasesite  # noqa: PLC0415

    return releasesite.get(version, path, _MIRROR)
