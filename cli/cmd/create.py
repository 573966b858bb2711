"""``mk8s create -f``, and the decorator that turns a generator into a subcommand.

Upstream: ``kubectl/pkg/cmd/create``.
"""

from __future__ import annotations

import sys
from collections.abc import Awaitable, Callable
from functools import wraps
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.meta import Object
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests, writer
from minik8s.cli.resource.last_applied import saved
from minik8s.cli.util.environment import environment_with_context
from minik8s.cli.util.errors import CliError, Failures, UsageError, print_error, server_error_hint
from minik8s.cli.util.session import Session, pretty_json
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import CreateOptions
    from minik8s.cli.options.shared import GeneratorFlags, RawFlags


async def create_from_files(session: Session, options: CreateOptions) -> int:
    """Create each object of ``-f`` or ``-k``. One that is rejected does not stop the others."""
    if not manifests.given(options) and options.words:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    if options.raw:
        return await send_raw(session, options, "POST")

    failures = Failures()
    items = builder.filter_by_labels(await builder.from_files(session, options, failures), options.selector)
    if not items and not failures.any:
        raise CliError("no objects passed to create")
    if options.edit:
        items = await _edited(session, options, items)

    for item in items:
        try:
            if writer.dry_run(options) == "none":
                await session.mapper.served(item.resource)
            created = await writer.send(session, options, "POST", item, saved(item.obj, options.save_config))
        except ApiError as error:
            failures.add(error, f'creating "{item.source}"')
            continue
        item.name = created["metadata"].get("name") or ""
        writer.report(options, item.label, "created", created)
    return failures.report()


async def _edited(session: Session, options: CreateOptions, items: list[builder.Info]) -> list[builder.Info]:
    """Open the manifests in the user's editor, and return the edited ones; none if nothing was changed."""
    from minik8s.cli.util.editor import launch_editor

    text = "---\n".join(printing.dump_yaml(item.obj) for item in items)
    with environment_with_context(options) as variables:
        written = launch_editor(text, windows=options.windows_line_endings, environment=variables)
    if written == text:
        print_error("Edit cancelled, no changes made.")
        return []
    edited = manifests.parse(written.encode(), "the edited file")
    return [await builder.from_manifest(session, manifest, "the edited file") for manifest in edited]


async def send_raw(session: Session, options: RawFlags, method: str) -> int:
    """Send the single ``-f`` file unchanged to the path in ``--raw``, and print the response."""
    if len(options.filename) != 1:
        raise CliError("--raw can only use a single local file or stdin")
    [path] = options.filename
    body = sys.stdin.buffer.read() if path == "-" else open(path, "rb").read()  # noqa: SIM115
    response = await session.client.request(method, options.raw, body=body)
    sys.stdout.write(response.content.decode())
    return 0


Generator = Callable[[Any], Object] | Callable[[Session, Any], Awaitable[Object]]


def creates(what: str) -> Callable[[Generator], Callable[[Session, GeneratorFlags], Awaitable[int]]]:
    """Return a decorator that turns a function which builds a manifest from flags into a ``create`` subcommand.

    The function takes the options. One that needs the API server is async and takes the session and the options.
    ``what`` names the object in error messages.
    """

    def decorate(generate: Any) -> Callable[[Session, GeneratorFlags], Awaitable[int]]:
        @wraps(generate)
        async def command(session: Session, options: GeneratorFlags) -> int:
            needs_session = generate.__code__.co_argcount != 1
            manifest = await generate(session, options) if needs_session else generate(options)
            await create_generated(session, options, manifest, what)
            return 0

        return command

    return decorate


async def create_generated(session: Session, options: GeneratorFlags, manifest: Object, what: str) -> None:
    """Create a generated object and print the result. ``what`` names the object if the server rejects it."""
    meta = manifest["metadata"]
    outcome = getattr(options, "done", "created")
    if session.options.namespace and manifest["kind"] not in _WITHOUT_NAMESPACE_FIELD:
        manifest["metadata"] = {"name": meta["name"], "namespace": session.namespace, **meta}
    if getattr(options, "append_hash", False):
        from minik8s.cli.kustomize.generators import digest

        meta = {**manifest["metadata"], "name": f"{meta['name']}-{digest(manifest, meta['name'])}"}
        manifest["metadata"] = meta
    manifest = saved(manifest, options.save_config)

    if writer.dry_run(options) == "client":
        group = manifest["apiVersion"].rpartition("/")[0]
        label = manifest["kind"].lower() + (f".{group}" if group else "") + f"/{meta['name']}"
        if printing.output_format(options) == "json":
            print(pretty_json(manifest, sort=False))
        else:
            writer.report(options, label, outcome, manifest)
        return

    item = await builder.from_manifest(session, manifest)
    try:
        created = await writer.send(session, options, "POST", item, manifest)
    except ApiError as error:
        if not what:
            raise
        raise CliError(f"failed to create {what} {error.message}{server_error_hint(error)}") from None
    if not getattr(options, "silent", False):
        writer.report(options, item.label, outcome, created)


#: Kinds that are cluster-scoped, or whose namespace kubectl puts only in the request path.
_WITHOUT_NAMESPACE_FIELD = (
    "Namespace",
    "ClusterRole",
    "ClusterRoleBinding",
    "PriorityClass",
    "HorizontalPodAutoscaler",
)
