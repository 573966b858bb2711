"""``mk8s get``: prints server-side tables, or objects in any output format. Upstream: ``kubectl/pkg/cmd/get``."""

import os
import re
import sys
from typing import Any

from minik8s.apimachinery.jsonpath import JSONPath, JSONPathError
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.describers.writer import age
from minik8s.cli.flaggroups import (
    AllNamespacesFlags,
    ChunkFlags,
    FieldSelectorFlags,
    FilenameFlags,
    NoHeadersFlags,
    PrintFlags,
    SelectorFlags,
    SubresourceFlags,
)
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder, manifests
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.errors import CliError, Failures, UsageError
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

_KEEP_BYTES = "surrogateescape"
_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"


class GetOptions(
    FilenameFlags,
    SelectorFlags,
    FieldSelectorFlags,
    AllNamespacesFlags,
    ChunkFlags,
    SubresourceFlags,
    PrintFlags,
    NoHeadersFlags,
):
    ignore_not_found: bool = flags.boolean("do not fail if an object does not exist")
    label_columns: list[str] = flags.string_slice("add a column for each of these labels", short="L")
    output_watch_events: bool = flags.boolean("with --watch: show ADDED, MODIFIED or DELETED for each change")
    raw: str = flags.string("send a GET request to this API path and print the response unchanged")
    server_print: bool = flags.boolean("use the server's table columns (false: only name and age)", default=True)
    show_kind: bool = flags.boolean("print names as type/name")
    show_labels: bool = flags.boolean("add a last column with all labels")
    sort_by: str = flags.string("sort by this JSONPath, such as .metadata.creationTimestamp")
    watch: bool = flags.boolean("after listing, print every change", short="w")
    watch_only: bool = flags.boolean("print changes without listing first")


@declare(
    "get",
    GetOptions,
    usage="TYPE[.VERSION][.GROUP][/NAME] [NAME...] [-l label]",
    examples="""
    mk8s get pods -n shop -o wide
    mk8s get deploy,svc -n shop -l app=web
    mk8s get pod web-0 -o jsonpath='{.status.podIP}'
    mk8s get pods -A --watch
    """,
)
async def get(session: Session, options: GetOptions) -> int:
    """Print or watch the selected objects, as tables unless ``-o`` names another format."""
    if options.raw:
        from minik8s.cli.resource.watching import until_request_timeout  # noqa: PLC0415

        is_endless = re.search(r"[?&](watch|follow)=(true|1)\b", options.raw)
        if is_endless:
            await until_request_timeout(session, _stream_raw, options.raw)
        else:
            sys.stdout.write((await session.client.request("GET", options.raw)).content.decode(errors=_KEEP_BYTES))
        return 0
    failures = Failures()
    types, named = await builder.resolve(session, options, options.words, failures)
    if not (types or named or manifests.given(options)):
        raise UsageError(
            'You must specify the type of resource to get. Use "mk8s api-resources" for a complete list of supported '
            "resources.\n\nerror: Required resource not specified.\n"
            'Use "mk8s explain <resource>" for a detailed description of that resource (e.g. mk8s explain pods).',
            bare=True,
        )

    if options.watch or options.watch_only:
        if failures.any:
            return failures.report()
        if options.sort_by:
            print("warning: --watch requested, --sort-by will be ignored", file=sys.stderr)
        return await _watch(session, options, types, named)
    if printing.output_format(options) in ("", "wide"):
        return await _print_tables(session, options, types, named, failures)
    return await _print_objects(session, options, types, named, failures)


async def _stream_raw(session: Session, path: str) -> None:
    async for chunk in session.client.stream(path):
        print(chunk.decode(errors=_KEEP_BYTES), end="", flush=True)


def _params(options: GetOptions, name: str = "") -> dict[str, Any]:
    field = f"metadata.name={name}" if name else options.field_selector
    return {"labelSelector": options.selector, "fieldSelector": field}


def _client_side_table(listed: dict[str, Any]) -> dict[str, Any]:
    """Build a Table of names and ages on the client, for ``--server-print=false``."""
    objects = listed.get("items", [listed])
    rows = [
        {"cells": [obj["metadata"]["name"], age(obj["metadata"].get("creationTimestamp"))], "object": obj}
        for obj in objects
    ]
    return {"kind": "Table", "metadata": {}, "columnDefinitions": [{"name": "Name"}, {"name": "Age"}], "rows": rows}


async def _list(session: Session, options: GetOptions, resource: ApiResource, accept: str) -> dict[str, Any]:
    """Fetch all pages of a List or Table and return them combined."""
    if accept == _TABLE and not options.server_print:
        return _client_side_table(await _list(session, options, resource, "application/json"))
    namespace = None if options.all_namespaces else resource.in_namespace(session.namespace)
    path = resource.at(session.client).path(namespace)
    params = {**_params(options), "limit": options.chunk_size or ""}
    if options.sort_by and "Table" in accept:
        params["includeObject"] = "Object"
    combined: dict[str, Any] = {}
    while True:
        page = await session.client.json("GET", path, params=params, headers={"accept": accept})
        key = "rows" if page["kind"] == "Table" else "items"
        if not combined:
            combined = page
        else:
            combined[key] = (combined.get(key) or []) + (page.get(key) or [])
        token = page["metadata"].get("continue")
        if not token:
            return combined
        params["continue"] = token


async def _get_one(session: Session, options: GetOptions, item: builder.Info, accept: str) -> dict[str, Any]:
    path = item.resource.at(session.client).path(item.namespace, item.name, options.subresource or None)
    if accept == _TABLE and not options.server_print:
        return _client_side_table(await session.client.json("GET", path))
    params = {"includeObject": "Object"} if options.sort_by and accept == _TABLE else {}
    return await session.client.json("GET", path, params=params, headers={"accept": accept})


async def _get_or_none(
    session: Session, options: GetOptions, item: builder.Info, accept: str, failures: Failures
) -> dict[str, Any] | None:
    """Fetch an object, or return None if it is not found. The error goes to ``failures`` unless ``--ignore-not-found``
    is set.
    """
    if not item.name:
        failures.add(CliError("resource name may not be empty"))
        return None
    try:
        return await _get_one(session, options, item, accept)
    except ApiError as error:
        if not error.not_found:
            raise
        if not options.ignore_not_found:
            failures.add(error)
        return None


def _printer(options: GetOptions, resource: ApiResource, *, several: bool) -> printing.TablePrinter:
    return printing.TablePrinter(
        wide=options.output == "wide",
        namespace=options.all_namespaces and resource.namespaced,
        show_labels=options.show_labels,
        label_columns=options.label_columns,
        headers=not options.no_headers,
        kind_prefix=resource.full_name if several or options.show_kind else "",
    )


async def _fetch_tables(
    session: Session, options: GetOptions, types: list[ApiResource], named: list[builder.Info], failures: Failures
) -> list[tuple[ApiResource, dict[str, Any]]]:
    """Fetch a Table for each type, and one for each run of named objects of the same type."""
    tables: list[tuple[ApiResource, dict[str, Any]]] = []
    for item in named:
        table = await _get_or_none(session, options, item, _TABLE, failures)
        if table is None:
            continue
        if tables:
            last_resource, last_table = tables[-1]
            if last_resource == item.resource:
                last_table["rows"] += table["rows"]
                continue
        tables.append((item.resource, table))
    for resource in types:
        tables.append((resource, await _list(session, options, resource, _TABLE)))
    return tables


async def _print_tables(
    session: Session, options: GetOptions, types: list[ApiResource], named: list[builder.Info], failures: Failures
) -> int:
    tables = await _fetch_tables(session, options, types, named, failures)
    several = len({resource for resource, _ in tables}) > 1
    tables = [(resource, table) for resource, table in tables if table.get("rows")]
    for number, (resource, table) in enumerate(tables):
        if number and not options.no_headers:
            print()
        if options.sort_by:
            _sort(table["rows"], options.sort_by, lambda row: row["object"])
        _printer(options, resource, several=several).print(table)

    if not (named or tables or failures.any or options.ignore_not_found):
        are_cluster_scoped = types and not any(resource.namespaced for resource in types)
        scope = "" if options.all_namespaces or are_cluster_scoped else f" in {session.namespace} namespace."
        print(f"No resources found{scope}", file=sys.stderr)
    return failures.report()


def _sort(rows: list[Any], expression: str, object_of: Any) -> None:
    """Sort rows in place by the value of a JSONPath expression in each row's object."""
    from minik8s.cli.printers.sorting import order  # noqa: PLC0415

    try:
        path = JSONPath.relaxed(expression)
        matches = [path.values(object_of(row), missing_ok=True) for row in rows]
        if rows and not any(matches):
            raise CliError(f'couldn\'t find any field with path "{path.template}" in the list of objects')
        rows[:] = [rows[index] for index in order([values[0] if values else None for values in matches])]
    except (JSONPathError, TypeError) as error:
        raise CliError(f"--sort-by {expression}: {error}") from None


async def _print_objects(
    session: Session, options: GetOptions, types: list[ApiResource], named: list[builder.Info], failures: Failures
) -> int:
    """Fetch the selected objects and print them in the format of ``-o``."""
    objects: list[dict[str, Any]] = []
    names: list[str] = []
    for item in named:
        obj = await _get_or_none(session, options, item, "application/json", failures)
        if obj is None:
            continue
        objects.append(obj)
        names.append(item.label)
    for resource in types:
        for obj in (await _list(session, options, resource, "application/json"))["items"]:
            objects.append({"apiVersion": resource.api_version, "kind": resource.kind, **obj})
            names.append(f"{resource.full_name}/{obj['metadata']['name']}")

    single = _names_one_object(options) if manifests.given(options) else len(named) == 1
    if (single and failures.any) or (not objects and options.ignore_not_found):
        return failures.report()
    if options.sort_by and len(objects) > 1:
        rows = list(zip(objects, names, strict=True))
        _sort(rows, options.sort_by, lambda row: row[0])
        objects = [obj for obj, _ in rows]
        names = [name for _, name in rows]
    printing.print_with_flags(options, objects, names, as_list=not single)
    return failures.report()


def _names_one_object(options: GetOptions) -> bool:
    """Return whether ``-f`` or ``-k`` is one file or kustomization, whose only object is printed without a List."""
    paths = options.filename
    return not paths or (len(paths) == 1 and paths != ["-"] and not os.path.isdir(paths[0]))


async def _watch(session: Session, options: GetOptions, types: list[ApiResource], named: list[builder.Info]) -> int:
    """Print one object or all of one type, and then each change until the watch ends."""
    from minik8s.cli.resource.watching import until_request_timeout  # noqa: PLC0415

    printing.check_format(options)
    if len(types) + len(named) != 1:
        raise CliError("watch is only supported on individual resources and resource collections: name one of either")
    if named:
        [item] = named
        resource = item.resource
        namespace = item.namespace
        name = item.name
    else:
        [resource] = types
        namespace = None if options.all_namespaces else resource.in_namespace(session.namespace)
        name = ""
    path = resource.at(session.client).path(namespace)
    as_table = printing.output_format(options) in ("", "wide")
    headers = {"accept": _TABLE if as_table else "application/json"}
    if name:  # fail on a missing object instead of watching forever
        await _get_one(session, options, named[0], "application/json")

    params = _params(options, name)
    listed = await session.client.json("GET", path, params=params, headers=headers)
    printer = _printer(options, resource, several=False)
    event_printer = _EventPrinter(options, printer, resource, listed.get("columnDefinitions") or [])
    if not options.watch_only:
        for content in _printable_parts(listed, as_table):
            event_printer.show("ADDED", content)

    params = {**params, "watch": "true", "resourceVersion": listed["metadata"]["resourceVersion"]}

    async def follow(session: Session) -> None:
        async for event in session.client.watch(path, params=params, headers=headers):
            for content in _printable_parts(event.object, as_table):
                event_printer.show(event.type, content)

    await until_request_timeout(session, follow)
    return 0


def _printable_parts(document: dict[str, Any], table: bool) -> list[dict[str, Any]]:
    """Split a response into what is printed at once: a Table with all its rows, or each object by itself."""
    if table:
        return [{**document, "rows": document["rows"]}] if document.get("rows") else []
    return document.get("items", [document])


class _EventPrinter:
    """Prints watch events as they arrive. The table header is printed only with the first."""

    def __init__(
        self, options: GetOptions, printer: printing.TablePrinter, resource: ApiResource, definitions: list[Any]
    ) -> None:
        self.options = options
        self.printer = printer
        self.resource = resource
        self.definitions = definitions

    def show(self, type_: str, content: dict[str, Any]) -> None:
        if printing.output_format(self.options) in ("", "wide"):
            self.definitions = content.get("columnDefinitions") or self.definitions
            table = {**content, "columnDefinitions": self.definitions}
            if self.options.output_watch_events:
                event = {"name": "Event", "priority": 0}
                table["columnDefinitions"] = [event, *self.definitions]
                table["rows"] = [{**row, "cells": [type_, *row["cells"]]} for row in content["rows"]]
            self.printer.print(table)
            self.printer.headers = False
            return
        obj = {"apiVersion": self.resource.api_version, "kind": self.resource.kind, **content}
        if self.options.output_watch_events:
            obj = {"object": obj, "type": type_}
        name = f"{self.resource.full_name}/{content['metadata']['name']}"
        if self.options.output == "yaml":
            print("---")
        printing.print_with_flags(self.options, [obj], [name], as_list=False)
