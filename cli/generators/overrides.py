"""Merges the JSON of ``--overrides`` into a generated object."""

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError


class OverrideFlags(GlobalOptions):
    override_type: str = flags.string("how to apply --overrides: merge, strategic or json", default="merge")
    overrides: str = flags.string("JSON to merge into the generated object")


def apply_overrides(options: OverrideFlags, manifest: Object) -> Object:
    """Return the manifest with ``--overrides`` applied as a patch of ``--override-type``."""
    if not options.overrides:
        return manifest
    from minik8s.cli.resource import patching  # noqa: PLC0415 - loads the schemas

    if options.override_type not in patching.TYPES:
        raise CliError(f"invalid override type: {options.override_type}")
    try:
        return patching.apply(manifest, orjson.loads(options.overrides), patching.TYPES[options.override_type])
    except orjson.JSONDecodeError as error:
        raise CliError(f"invalid --overrides: {error}") from None
