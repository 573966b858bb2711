"""``--record``: stores the command line as an object's change cause. Upstream: ``RecordFlags`` in cli-runtime."""

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import json_merge
from minik8s.cli.flaggroups import GlobalOptions, RecordFlags, SubresourceFlags
from minik8s.cli.resource import writer
from minik8s.cli.resource.builder import Info
from minik8s.cli.util.errors import print_error, program_name
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import MERGE_PATCH, ApiError

CHANGE_CAUSE = "kubernetes.io/change-cause"


def recorded(options: GlobalOptions, obj: Object) -> Object:
    """Return the object with the command line in its annotations, or unchanged without ``--record``."""
    if not RecordFlags.of(options).record:
        return obj
    meta = obj.get("metadata") or {}
    annotations = {**(meta.get("annotations") or {}), CHANGE_CAUSE: _command_line(options)}
    return {**obj, "metadata": {**meta, "annotations": annotations}}


async def record(session: Session, options: GlobalOptions, item: Info, obj: Object) -> Object:
    """Record the command with a patch of its own, after the change that gave ``obj``. A failure is only a warning."""
    patch = json_merge.diff(obj, recorded(options, obj))
    if not patch or writer.dry_run(options) == "client":
        return obj
    subresource = SubresourceFlags.of(options).subresource
    try:
        return await writer.send(
            session, options, "PATCH", item, patch, content_type=MERGE_PATCH, subresource=subresource
        )
    except ApiError as error:
        print_error(f"Warning: cannot record the command on {item.label}: {error.message}")
        return obj


def _command_line(options: GlobalOptions) -> str:
    # Whoever may read the object would learn the secrets.
    flags = [f"--{flag.name}={'CLASSIFIED' if flag.is_secret else text}" for flag, text in options.typed]
    return " ".join([program_name(), options.command, *options.words, *flags])
