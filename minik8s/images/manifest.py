"""Parses and validates image manifests and configurations, before any value is used as a path, size or setting.

Formats: opencontainers/image-spec, ``manifest.md`` and ``config.md``; Docker's schema 2 has the same field names.
"""

from dataclasses import dataclass
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import DIGEST
from minik8s.util.formats import gostructs

#: The size limit of a manifest or configuration: what the distribution specification asks registries to accept.
MAX_DOCUMENT = 4 << 20
_MAX_LAYERS = 500  # overlayfs takes no more
_TEXTS = ("User", "WorkingDir", "StopSignal")
_LISTS = ("Entrypoint", "Cmd", "Env")

# The Go structs into which other runtimes read these documents. Their field names match in any case.
_MAP = {"*": None}
_PLATFORM = gostructs.fields("os", "architecture", "variant")
_DESCRIPTOR = gostructs.fields("mediaType", "digest", "size", "urls", annotations=_MAP, platform=_PLATFORM)
#: A manifest or an index.
MANIFEST = gostructs.fields("mediaType", config=_DESCRIPTOR, layers=[_DESCRIPTOR], manifests=[_DESCRIPTOR])
SETTINGS = gostructs.fields(*_TEXTS, *_LISTS, Volumes=_MAP, Labels=_MAP, ExposedPorts=_MAP)
CONFIGURATION = gostructs.fields(*_PLATFORM, config=SETTINGS, rootfs=gostructs.fields("diff_ids"))


class LayerTooLarge(RuntimeServiceError):
    """A layer does not fit on the store's disk. The message includes the remedy."""


class InvalidImage(RuntimeServiceError):
    """An image's manifest, configuration or content is invalid."""


class DigestMismatch(RuntimeServiceError):
    """The downloaded content does not have the requested digest."""


def hexadecimal(digest: object) -> str:
    """Validate a ``sha256:`` digest and return its 64 hex digits, which are safe to use as a file name."""
    if not isinstance(digest, str) or not DIGEST.fullmatch(digest):
        raise InvalidImage(f"{str(digest)[:100]!r} is not a digest: sha256: and 64 hexadecimal digits")
    return digest.removeprefix("sha256:")


@dataclass(frozen=True, slots=True)
class Blob:
    """A manifest's descriptor of a layer or configuration."""

    digest: str
    size: int  # bytes, as the registry will send them
    urls: tuple[str, ...] = ()  # alternative locations: a registry need not hold a non-distributable layer


@dataclass(frozen=True, slots=True)
class Manifest:
    config: Blob
    layers: list[Blob]  # the lowest first


def document(data: bytes, description: str, shape: dict[str, Any] = MANIFEST) -> dict[str, Any]:
    """Parse a JSON object, or raise an :class:`InvalidImage` whose message starts with ``description``."""
    try:
        fields = gostructs.loads(data, shape)
    except ValueError as error:
        raise InvalidImage(f"{description} is not JSON: {error}") from None
    if not isinstance(fields, dict):
        raise InvalidImage(f"{description} is not an object")
    return fields


def manifest(data: bytes) -> Manifest:
    fields = document(data, "the manifest")
    layers = fields.get("layers")
    if not isinstance(layers, list) or len(layers) > _MAX_LAYERS:
        raise InvalidImage(f"the manifest has no list of at most {_MAX_LAYERS} layers")
    return Manifest(_blob(fields.get("config")), [_blob(layer) for layer in layers])


def _blob(descriptor: object) -> Blob:
    if not isinstance(descriptor, dict):
        raise InvalidImage("the manifest describes a blob that is not an object")
    size = descriptor.get("size")
    if not isinstance(size, int) or size < 0:
        raise InvalidImage(f"the manifest gives a blob the size {str(size)[:100]!r}")
    hexadecimal(descriptor.get("digest"))
    urls = descriptor.get("urls") or []
    if not isinstance(urls, list) or not all(_is_text(url) for url in urls):
        raise InvalidImage("the manifest gives a blob urls that are not a list of texts")
    return Blob(descriptor["digest"], size, tuple(url for url in urls if url.startswith(("http://", "https://"))))


def configuration(data: bytes, layers: int) -> tuple[dict[str, Any], list[str]]:
    """Parse and validate the configuration of an image with ``layers`` layers.

    Return its ``config`` section (Entrypoint, Env, User and so on) and the layers' diff ids. Raises
    :class:`InvalidImage`.
    """
    fields = document(data, "the image's configuration", CONFIGURATION)
    settings = fields.get("config") or {}
    rootfs = fields.get("rootfs") or {}
    if not isinstance(settings, dict) or not isinstance(rootfs, dict):
        raise InvalidImage("the image's configuration does not match the OCI image specification")
    check_settings(settings)
    volumes = settings.get("Volumes") or {}
    if not isinstance(volumes, dict) or not all(_is_text(path) for path in volumes):
        raise InvalidImage("the image's configuration has Volumes that are not an object with paths as keys")
    diff_ids = rootfs.get("diff_ids")
    if not isinstance(diff_ids, list) or len(diff_ids) != layers:
        raise InvalidImage("its manifest and its configuration name different layers")
    for diff_id in diff_ids:
        hexadecimal(diff_id)
    return settings, diff_ids


def check_settings(settings: dict[str, Any]) -> None:
    """Raise :class:`InvalidImage` if a setting for the image's process has the wrong type."""
    for name in _TEXTS:
        if settings.get(name) is not None and not _is_text(settings[name]):
            raise InvalidImage(f"the image's configuration has a {name} that is not a text")
    for name in _LISTS:
        values = settings.get(name)
        if values is None:
            continue
        if not isinstance(values, list) or not all(_is_text(value) for value in values):
            raise InvalidImage(f"the image's configuration has an {name} that is not a list of texts")


def _is_text(value: object) -> bool:
    return isinstance(value, str) and "\0" not in value
