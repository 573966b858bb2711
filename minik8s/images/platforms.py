"""Finds this machine's manifest in an image's indexes (containerd's ``images.Manifest`` and ``platforms.Only``)."""

import os
from collections.abc import Awaitable, Callable
from typing import Any, NamedTuple, override

from minik8s.api.pullcauses import PullCause
from minik8s.images.errors import ImageNotFound
from minik8s.images.manifest import CONFIGURATION, InvalidImage, document, hexadecimal

INDEXES = ("application/vnd.oci.image.index.v1+json", "application/vnd.docker.distribution.manifest.list.v2+json")
MANIFESTS = ("application/vnd.oci.image.manifest.v1+json", "application/vnd.docker.distribution.manifest.v2+json")
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64le", "s390x": "s390x", "riscv64": "riscv64"}
_MACHINE = os.uname().machine
_MAX_NESTING = 8  # indexes within indexes
_ALIASES = {"x86_64": "amd64", "x86-64": "amd64", "aarch64": "arm64", "i386": "386"}
#: The variants that every CPU of an architecture has, which mean the same as none.
_BASELINES = {"amd64": ("v1",), "arm64": ("8", "v8", "v8.0"), "arm": ("7", "v7")}
#: The 32-bit ``(architecture, variant)`` that a 64-bit machine also runs, the best first.
_COMPATIBLE = {"amd64": (("386", ""),), "arm64": (("arm", "v8"), ("arm", ""), ("arm", "v6"), ("arm", "v5"))}


class Platform(NamedTuple):
    os: str
    architecture: str
    variant: str = ""

    @override
    def __str__(self) -> str:
        return "/".join(filter(None, self))


def platform_of(entry: dict[str, Any]) -> Platform | None:
    """Return the normalised platform of an index entry, or None if it names none."""
    fields = entry.get("platform")
    if not isinstance(fields, dict):
        return None
    system, architecture, variant = (str(fields.get(name) or "").lower() for name in Platform._fields)
    architecture = _ALIASES.get(architecture, architecture)
    if variant in _BASELINES.get(architecture, ()):
        variant = ""
    return Platform(system or "linux", architecture, variant)


def choose_entry(index: dict[str, Any], machine: str = _MACHINE) -> dict[str, Any]:
    """Return the first of an index's entries that suit Linux on ``machine`` best, or raise :class:`ImageNotFound`.

    The order is: the baseline, a compatible 32-bit architecture, and an entry without a platform (such as a nested
    index). A variant such as ``amd64/v3``, whose instructions the CPU may lack, is never chosen.
    """
    listed = index.get("manifests")
    entries = [entry for entry in listed if isinstance(entry, dict)] if isinstance(listed, list) else []
    offered = [platform_of(entry) for entry in entries]
    baseline = Platform("linux", ARCHITECTURES.get(machine, machine))
    compatible = [Platform("linux", *pair) for pair in _COMPATIBLE.get(baseline.architecture, ())]
    for platform in (baseline, *compatible, None):
        if platform in offered:
            return entries[offered.index(platform)]
    names = ", ".join(map(str, offered)) or "nothing"
    message = f"no match for platform {baseline} in manifest: it offers {names}"
    if any(platform and platform._replace(variant="") == baseline for platform in offered):
        message += "; if the CPU runs such a variant, name its manifest by digest"
    raise ImageNotFound(message, pull_cause=PullCause.NO_PLATFORM)


def choose(index: dict[str, Any], machine: str = _MACHINE) -> str:
    """Return the validated digest of :func:`choose_entry`'s entry."""
    return f"sha256:{hexadecimal(choose_entry(index, machine).get('digest'))}"


def check_configuration(data: bytes) -> None:
    """Raise :class:`ImageNotFound` unless an image's configuration names a platform that this machine runs."""
    choose_entry({"manifests": [{"platform": document(data, "the image's configuration", CONFIGURATION)}]})


async def find_manifest(
    fetch: Callable[[str], Awaitable[tuple[str, bytes, str]]], reference: str
) -> tuple[str, bytes, bool]:
    """Follow a tag or digest through its indexes. ``fetch`` is the ``manifest`` method of a registry or an archive.

    Return the digest that ``reference`` stands for, the manifest for this machine, and whether its index names no
    platform for it, so that :func:`check_configuration` has to decide.
    """
    digest, data, media_type = await fetch(reference)
    lacks_platform = False
    for _ in range(_MAX_NESTING):
        if media_type not in INDEXES:
            return digest, data, lacks_platform
        index = document(data, "the index")
        lacks_platform = platform_of(choose_entry(index)) is None
        _digest, data, media_type = await fetch(choose(index))
    raise InvalidImage(f"the indexes of {reference} are nested {_MAX_NESTING} deep or more")
