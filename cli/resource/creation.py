"""Creates and prints a generated object, for ``create KIND``, ``run``, ``expose`` and ``autoscale``."""

from collections.abc import Awaitable, Callable
from functools import wraps
from typing import Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.flaggroups import GeneratorFlags, HashFlags
from minik8s.cli.kustomize.generators import digest
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, writer
from minik8s.cli.resource.last_applied import saved
from minik8s.cli.resource.recorder import recorded
from minik8s.cli.util.errors import CliError, server_error_hint
from minik8s.cli.util.session import Session, pretty_json
from minik8s.kubeclient.rest import ApiError

type Generator = Callable[[Any], Object] | Callable[[Session, Any], Awaitable[Object]]


def creates(what: str) -> Callable[[Generator], Callable[[Session, GeneratorFlags], Awaitable[int]]]:
    """Return a decorator that turns a function which builds a manifest from flags into a ``create`` subcommand.

    The function takes the options. One that needs the API server is async and takes the session and the options.
    ``what`` names the object in error messages.
    """

    def decorate(generate: Any) -> Callable[[Session, GeneratorFlags], Awaitable[int]]:
        @wraps(generate)
        async def command(session: Session, options: GeneratorFlags) -> int:
            writer.check(options)
            needs_session = generate.__code__.co_argcount != 1
            manifest = await generate(session, options) if needs_session else generate(options)
            await create_generated(session, options, manifest, what)
            return 0

        return command

    return decorate


async def create_generated(
    session: Session, options: GeneratorFlags, manifest: Object, what: str, outcome: str = "created"
) -> None:
    """Create a generated object and print the result. ``what`` names the object if the server rejects it."""
    try:
        created = await create(session, options, manifest)
    except ApiError as error:
        if not what:
            raise
        raise CliError(f"failed to create {what} {error.message}{server_error_hint(error)}") from None
    report(options, created, outcome)


async def create(session: Session, options: GeneratorFlags, manifest: Object) -> Object:
    """Complete a generated object as the flags say, create it and return the result."""
    meta = manifest["metadata"]
    # kubectl's run and expose put the namespace only into what they print.
    names_namespace = options.command not in ("run", "expose") or writer.dry_run(options) == "client"
    if session.options.namespace and names_namespace and manifest["kind"] not in _CLUSTER_SCOPED:
        manifest["metadata"] = {"name": meta["name"], "namespace": session.namespace, **meta}
    if HashFlags.of(options).append_hash:
        manifest["metadata"] = {**manifest["metadata"], "name": f"{meta['name']}-{digest(manifest, meta['name'])}"}
    manifest = saved(recorded(options, manifest), options.save_config)
    if writer.dry_run(options) == "client":  # needs no server, not even for discovery
        return manifest
    return await writer.send(session, options, "POST", await builder.from_manifest(session, manifest), manifest)


def report(options: GeneratorFlags, created: Object, outcome: str) -> None:
    if writer.dry_run(options) == "client" and printing.output_format(options) == "json":
        print(pretty_json(created, sort=False))
        return
    group = created["apiVersion"].rpartition("/")[0]
    kind = created["kind"].lower() + (f".{group}" if group else "")
    writer.report(options, f"{kind}/{created['metadata']['name']}", outcome, created)


_CLUSTER_SCOPED = ("Namespace", "ClusterRole", "ClusterRoleBinding", "PriorityClass")
