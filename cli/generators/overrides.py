"""Merges the JSON of ``--overrides`` into a generated object."""

from __future__ import annotations

from typing import TYPE_CHECKING

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import json_merge
from minik8s.cli.util.errors import CliError

if TYPE_CHECKING:
    from minik8s.cli.options.shared import OverrideFlags


def apply_overrides(options: OverrideFlags, manifest: Object) -> Object:
    """Return the manifest with ``--overrides`` applied as a JSON merge patch."""
    if not options.overrides:
        return manifest
    if options.override_type != "merge":
        raise CliError("--override-type: only merge is supported here")
    try:
        return json_merge.apply(manifest, orjson.loads(options.overrides))
    except orjson.JSONDecodeError as error:
        raise CliError(f"invalid --overrides: {error}") from None
