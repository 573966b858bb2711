"""``mk8s federation get``: asks all members at once, and prints their answers as one. Upstream: ``karmadactl get``."""

import asyncio
import sys
from typing import NamedTuple

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import AllNamespacesFlags, FieldSelectorFlags, NoHeadersFlags, PrintFlags, SelectorFlags
from minik8s.cli.printers import printing
from minik8s.cli.resource import builder
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cli.util.session import Session, concurrent
from minik8s.cli.util.terminal import escaped
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.kubeclient.federation import GROUP, load_member_config, members
from minik8s.kubeclient.rest import ApiError
from minik8s.kubeclient.transport.wire import TransportError

_TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io,application/json"
#: Added to each object in JSON, YAML and template output.
_CLUSTER_ANNOTATION = f"{GROUP}/cluster"


class _Response(NamedTuple):
    """One Table, List or object from one member."""

    cluster: str
    resource: ApiResource
    document: Object


class FederationGetOptions(SelectorFlags, FieldSelectorFlags, AllNamespacesFlags, PrintFlags, NoHeadersFlags):
    clusters: list[str] = flags.string_slice("ask only these members", short="C")
    label_columns: list[str] = flags.string_slice("add a column for each of these labels", short="L")
    show_labels: bool = flags.boolean("add a column with all labels")
    timeout: float = flags.duration("how long to wait for a member's first response (0: no limit)", default="5s")


@declare(
    "federation get",
    FederationGetOptions,
    usage="TYPE[.VERSION][.GROUP][/NAME] [NAME...] [-l label]",
    examples="""
    mk8s federation get pods -o wide
    mk8s federation get deployments,services -A -l app=web
    mk8s federation get nodes -C east,west
    """,
)
@concurrent
async def get(session: Session, options: FederationGetOptions) -> int:
    """Print objects from every member. Return 1 if a member gave no answer, or a named object is in none."""
    by_name = _check_arguments(options)
    clusters = await _chosen_members(session, options)
    as_table = printing.output_format(options) in ("", "wide")
    queries = (_query_member(session, options, cluster, as_table) for cluster in clusters.values())
    responses: list[_Response] = []
    failures: dict[str, str] = {}
    for name, outcome in zip(clusters, await asyncio.gather(*queries), strict=True):
        if isinstance(outcome, str):
            failures[name] = outcome
        else:
            responses += outcome

    printed = _print_tables(options, responses) if as_table else _print_objects(options, responses)
    for name, reason in failures.items():
        print_error(f"error: member {name} {escaped(reason)}")
    if len(failures) == len(clusters):
        return 1

    missing = _missing(options.words, responses) if by_name else []
    for name in missing:
        print_error(f'error: "{escaped(name)}" was not found in any member{" that answered" if failures else ""}')
    if as_table and not printed and not by_name:
        scope = "" if options.all_namespaces else f" in {session.namespace} namespace."
        print(f"No resources found{scope}", file=sys.stderr)
    return 1 if failures or missing else 0


def _check_arguments(options: FederationGetOptions) -> bool:
    """Validate the arguments, and return whether they select objects by name."""
    if not options.words:
        raise UsageError("give the type of resource to get, such as 'mk8s federation get pods'")
    by_name = len(options.words) > 1 or "/" in options.words[0]
    if by_name and (options.selector or options.field_selector):
        raise CliError("name cannot be provided when a selector is specified")
    if by_name and options.all_namespaces:
        raise CliError("a resource cannot be retrieved by name across all namespaces")
    return by_name


def _missing(words: list[str], responses: list[_Response]) -> list[str]:
    """Return the names on the command line that no member has."""
    requested = [word.partition("/")[2] for word in words] if "/" in words[0] else words[1:]
    existing = set()
    for response in responses:
        objects = [row["object"] for row in response.document.get("rows") or ()] or [response.document]
        existing |= {obj["metadata"].get("name") for obj in objects}
    return [name for name in requested if name not in existing]


async def _chosen_members(session: Session, options: FederationGetOptions) -> dict[str, Object]:
    all_members = await members(session.client)
    if not all_members:
        raise CliError(
            "this cluster has no members: add one with 'mk8s federation join', or select the hub with --cluster-name"
        )
    if unknown := [name for name in options.clusters if name not in all_members]:
        raise CliError(f"{unknown[0]!r} is not a member (members: {', '.join(all_members)})")
    return {name: cluster for name, cluster in all_members.items() if name in (options.clusters or all_members)}


async def _query_member(
    hub: Session, options: FederationGetOptions, cluster: Object, as_table: bool
) -> list[_Response] | str:
    """Return what one member has, or why it gave no answer. Each member resolves type names with its own discovery."""
    member = Session(hub.options, concurrent=True)
    member.namespace = hub.namespace
    member.warned = hub.warned
    try:
        member.config = await load_member_config(hub.client, cluster)
    except ConfigError as error:
        return f"was not asked: {error}"
    try:
        async with asyncio.timeout(options.timeout or None):
            await member.client.request("GET", "/version")
        return await _fetch(member, options, meta.name(cluster), {"accept": _TABLE} if as_table else {})
    except (TransportError, TimeoutError) as error:
        return f"did not answer: {str(error) or f'no response within {options.timeout:g} s (see --timeout)'}"
    except (ApiError, CliError, ConfigError) as error:
        return f"failed: {error}"
    finally:
        await member.close()


async def _fetch(
    member: Session, options: FederationGetOptions, cluster: str, headers: dict[str, str]
) -> list[_Response]:
    """Fetch the named objects that one member has, and every page of the named types."""
    types, named = await builder.parse_names(member, options.words)
    responses = []
    for item in named:
        path = item.resource.at(member.client).path(item.namespace, item.name)
        try:
            responses.append(_Response(cluster, item.resource, await member.client.json("GET", path, headers=headers)))
        except ApiError as error:
            if not error.not_found:
                raise
    for resource in types:
        path = resource.at(member.client).path(
            None if options.all_namespaces else resource.in_namespace(member.namespace)
        )
        params = {"labelSelector": options.selector, "fieldSelector": options.field_selector, "limit": 500}
        while True:
            page = await member.client.json("GET", path, params=params, headers=headers)
            responses.append(_Response(cluster, resource, {"items": None, **page}))
            if not page["metadata"].get("continue"):
                break
            params["continue"] = page["metadata"]["continue"]
    return responses


def _print_tables(options: FederationGetOptions, responses: list[_Response]) -> bool:
    """Print one table for each resource, and return whether there was any row."""
    by_resource: dict[str, list[_Response]] = {}
    for response in responses:
        by_resource.setdefault(response.resource.full_name, []).append(response)
    tables = {name: _merge(parts) for name, parts in by_resource.items()}
    filled = [name for name, table in tables.items() if table["rows"]]
    for name in filled:
        if name != filled[0]:
            print()
        printing.TablePrinter(
            wide=options.output == "wide",
            namespace=options.all_namespaces and by_resource[name][0].resource.namespaced,
            show_labels=options.show_labels,
            label_columns=options.label_columns,
            headers=not options.no_headers,
            kind_prefix=name if len(tables) > 1 else "",
        ).print(tables[name])
    return bool(filled)


def _merge(parts: list[_Response]) -> Object:
    """Join the members' Tables, with CLUSTER as the second column. Columns are matched by name: versions differ."""
    columns: dict[str, Object] = {}
    for part in parts:
        for column in part.document.get("columnDefinitions") or ():
            columns.setdefault(column["name"], column)
    rows = []
    for part in parts:
        for row in part.document.get("rows") or ():
            cells_by_name = {
                definition["name"]: cell
                for definition, cell in zip(part.document["columnDefinitions"], row["cells"], strict=False)
            }
            cells = [cells_by_name.get(name) for name in columns]
            rows.append({**row, "cells": [*cells[:1], part.cluster, *cells[1:]]})
    definitions = list(columns.values())
    return {"columnDefinitions": [*definitions[:1], {"name": "Cluster"}, *definitions[1:]], "rows": rows}


def _print_objects(options: FederationGetOptions, responses: list[_Response]) -> bool:
    objects = []
    names = []
    for cluster, resource, document in responses:
        is_list = document["kind"] == f"{resource.kind}List"
        for obj in (document["items"] or ()) if is_list else [document]:
            obj["metadata"]["annotations"] = {**meta.annotations(obj), _CLUSTER_ANNOTATION: cluster}
            objects.append({"apiVersion": resource.api_version, "kind": resource.kind, **obj})
            names.append(f"{resource.full_name}/{meta.name(obj)}")
    printing.print_with_flags(options, objects, names, as_list=True)
    return bool(objects)
