"""Warnings about volumes and claims: removed plugins, fractional sizes, and files that overlap."""

from collections.abc import Iterator
from itertools import islice
from typing import NamedTuple, cast, override

from minik8s.api.poddefaults import TOKEN_PROJECTION
from minik8s.api.validation.trust_projections import CERTIFICATE_FILES
from minik8s.apimachinery import quantity, v1
from minik8s.apimachinery.errors import quote
from minik8s.util.preemption import checkpoint

#: In-tree plugin -> the minor versions that deprecated and removed it.
_REMOVED = {
    "photonPersistentDisk": (11, 16),
    "scaleIO": (16, 22),
    "flocker": (22, 25),
    "quobyte": (22, 25),
    "storageos": (22, 25),
    "glusterfs": (25, 26),
    "cephfs": (28, 31),
    "rbd": (28, 31),
}
_CERTIFICATE_FILES = {"certificateChainPath": "chain", "keyPath": "key", "credentialBundlePath": "credential bundle"}
#: Files are compared in pairs, so only this many of a volume are.
_MAX_FILES = 100


type _FileSource = (
    v1.ConfigMapVolumeSource
    | v1.SecretVolumeSource
    | v1.DownwardAPIVolumeSource
    | v1.ConfigMapProjection
    | v1.SecretProjection
    | v1.DownwardAPIProjection
    | v1.ClusterTrustBundleProjection
    | v1.ServiceAccountTokenProjection
)


class _File(NamedTuple):
    path: str
    source: str = ""

    @override
    def __str__(self) -> str:
        return f"{quote(self.path)} ({self.source})" if self.source else quote(self.path)


def volume_warnings(volume: v1.Volume, path: str) -> Iterator[str]:
    """Yield the warnings for one volume of a pod."""
    yield from plugin_warnings(volume, path)
    if "gitRepo" in volume:
        yield f"{path}.gitRepo: deprecated in v1.11, and disabled by default in v1.33+"
    if template := (volume.get("ephemeral") or {}).get("volumeClaimTemplate"):
        yield from claim_warnings(template["spec"], f"{path}.ephemeral.volumeClaimTemplate.spec")
    if "projected" in volume and volume["projected"] != TOKEN_PROJECTION:
        sources = volume["projected"].get("sources") or ()
        if not all(sources):
            yield f"volume {quote(volume['name'])} (Projected) has no sources provided"
        yield from _overlap_warnings(volume, "Projected", (file for s in sources for file in _projected_files(s)))
    for kind in ("configMap", "secret", "downwardAPI"):
        if items := (volume.get(kind) or {}).get("items"):
            yield from _overlap_warnings(volume, _title(kind, volume[kind]), (_File(item["path"]) for item in items))


def plugin_warnings(source: v1.Volume | v1.PersistentVolumeSpec, path: str) -> Iterator[str]:
    """Yield a warning if a pod's volume or a PersistentVolume's spec uses a plugin that upstream has removed."""
    for plugin in source.keys() & _REMOVED.keys():
        deprecated, removed = _REMOVED[plugin]
        name = plugin.replace("storageos", "storageOS")
        yield f"{path}.{name}: deprecated in v1.{deprecated}, non-functional in v1.{removed}+"


def claim_warnings(spec: v1.PersistentVolumeClaimSpec, path: str) -> Iterator[str]:
    for field in ("requests", "limits"):
        amounts = (spec.get("resources") or {}).get(field) or {}
        yield from fractional_byte_warnings(amounts, "storage", f"{path}.resources.{field}")


def fractional_byte_warnings(amounts: dict[str, str], name: str, path: str) -> Iterator[str]:
    """Warn of a fractional number of bytes: ``100m`` is a tenth of a byte, and usually a mistake for ``100Mi``."""
    if name in amounts and quantity.milli(amounts[name]) % 1000:
        yield f"{path}[{name}]: fractional byte value {quote(amounts[name])} is invalid, must be an integer"


def _title(kind: str, source: _FileSource) -> str:
    """Return how warnings name a source, such as ``ConfigMap "settings"``."""
    title = kind[0].upper() + kind[1:]
    name = source.get("name") or source.get("secretName") or source.get("signerName")
    return f"{title} {quote(name)}" if name else title


def _projected_files(projection: v1.VolumeProjection) -> Iterator[_File]:
    for kind, value in projection.items():
        if kind == "podCertificate":
            certificate = projection["podCertificate"]
            for field in CERTIFICATE_FILES:
                if field in certificate:
                    yield _File(certificate[field], f"PodCertificate {_CERTIFICATE_FILES[field]}")
            continue
        source = cast(_FileSource, value)
        path = source.get("path")
        paths = [item["path"] for item in source.get("items") or ()] if path is None else [path]
        yield from (_File(path, _title(kind, source)) for path in paths)


def _overlap_warnings(volume: v1.Volume, title: str, files: Iterator[_File]) -> Iterator[str]:
    """Warn of each file whose path equals that of an earlier one, contains it, or lies within it."""
    earlier: list[_File] = []
    for path, source in islice(files, _MAX_FILES):
        checkpoint()
        file = _File(path.rstrip("/"), source)
        for other in earlier:
            if f"{file.path}/".startswith(f"{other.path}/") or other.path.startswith(f"{file.path}/"):
                yield f"volume {quote(volume['name'])} ({title}): overlapping paths: {file} with {other}"
        earlier.append(file)
