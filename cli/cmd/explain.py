"""``mk8s explain``: documents fields from the server's OpenAPI v3 schemas. Upstream: ``kubectl/pkg/explain``."""

import textwrap
from typing import Any

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.discovery import ApiResource
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session

type Schema = dict[str, Any]
#: How an empty enum value is printed.
_NO_TEXT = '""'
_ENUM_VALUES_SHOWN = 4
_WHOLE_WORDS: Any = {"break_long_words": False, "break_on_hyphens": False}


class ExplainOptions(GlobalOptions):
    api_version: str = flags.string("use this API version, such as apps/v1")
    output: str = flags.string("output format; only plaintext is supported", default="plaintext", short="o")
    recursive: bool = flags.boolean("list all nested fields, without their descriptions")


@declare(
    "explain",
    ExplainOptions,
    usage="TYPE [--recursive=FALSE|TRUE] [--api-version=api-version-group]",
    examples="mk8s explain deployment.spec.strategy",
)
async def explain(session: Session, options: ExplainOptions) -> int:
    """Print the documentation of a resource, or of a field such as ``pod.spec.containers``."""
    if not options.words:
        raise CliError(
            'You must specify the type of resource to explain. Use "mk8s api-resources" for a complete list of '
            "supported resources."
        )
    if len(options.words) > 1:
        raise CliError("We accept only this format: explain RESOURCE")
    if options.output != "plaintext":
        raise CliError(f"unrecognized format: {options.output}")

    name, path = await _split(session, options.words[0])
    resource = await _resource(session, options, name)
    api_path = f"apis/{resource.api_version}" if resource.group else f"api/{resource.version}"
    renderer = SchemaRenderer(await session.client.json("GET", f"/openapi/v3/{api_path}"))
    gvk = {"group": resource.group, "kind": resource.kind, "version": resource.version}
    schema = renderer.of_kind(gvk)

    if resource.group:
        print(f"GROUP:      {resource.group}")
    print(f"KIND:       {resource.kind}\nVERSION:    {resource.version}\n", flush=True)
    text = renderer.explained(schema, path, options.recursive)
    if not text:
        raise CliError(f'field "{path[-1]}" does not exist')
    print(text)
    return 0


async def _split(session: Session, text: str) -> tuple[str, list[str]]:
    """Split ``deployments.apps.spec`` into the resource, with its group if that is named, and the path of fields."""
    name, *path = text.split(".")
    resources = await session.mapper.resources()
    groups = {resource.group for resource in resources if name in (resource.plural, resource.kind.lower())}
    length = next((length for length in range(len(path), 0, -1) if ".".join(path[:length]) in groups), 0)
    return ".".join([name, *path[:length]]), path[length:]


async def _resource(session: Session, options: ExplainOptions, name: str) -> ApiResource:
    try:
        resource = await session.mapper.resolve(name)
    except CliError as error:
        raise CliError(str(error), bare=True) from None
    if not options.api_version:
        return resource
    for other in await session.mapper.resources():
        if other.plural == resource.plural and other.api_version == options.api_version:
            return other
    raise CliError(f'couldn\'t find resource for "{options.api_version}, Resource={resource.plural}"')


class SchemaRenderer:
    """Renders the OpenAPI schemas of one API version as text. It follows references and stops at cycles."""

    def __init__(self, document: Schema) -> None:
        self._schemas: dict[str, Schema] = document["components"]["schemas"]

    def of_kind(self, wanted: dict[str, str]) -> Schema:
        for schema in self._schemas.values():
            if wanted in (schema.get("x-kubernetes-group-version-kind") or []):
                return schema
        raise CliError(f"GVK {wanted} not found in OpenAPI schema")

    def _resolved(self, schema: Schema) -> Schema:
        return self._schemas.get(schema.get("$ref", "").rpartition("/")[2], schema)

    def _nested_schemas(self, schema: Schema) -> list[Schema]:
        """Return the nested schemas that may define more fields: ``allOf``, ``items`` and ``additionalProperties``."""
        nested = list(schema.get("allOf") or [])
        for name in ("items", "additionalProperties"):
            if isinstance(schema.get(name), dict) and schema[name]:
                nested.append(schema[name])
        return nested

    def explained(self, schema: Schema, path: list[str], recursive: bool, seen: frozenset[str] = frozenset()) -> str:
        """Return the ``explain`` text for the field at ``path`` in ``schema``, without the group, kind and version
        header.

        The result is empty if there is no such field. ``recursive`` also lists nested fields. ``seen`` holds the
        ``$ref`` values already visited, to stop at cycles.
        """
        reference = schema.get("$ref", "")
        if path and reference in seen:
            return ""
        resolved = self._resolved(schema)
        if not path:
            described = wrapped(self._description(resolved) or "<empty>", 76, 4)
            fields = "".join(self._fields(resolved, 1, recursive, frozenset()))
            return f"DESCRIPTION:\n{described}\n" + (f"FIELDS:\n{fields}" if fields else "")
        first, *rest = path
        field = (resolved.get("properties") or {}).get(first)
        if field is not None:
            head = "" if rest else f"FIELD: {first} <{self._type(field)}>\n{_enum_lines(field)}\n"
            inner = self.explained(field, rest, recursive)
            return head + inner if inner else ""
        seen = seen | {reference} if reference else seen
        return next(
            filter(None, (self.explained(inner, path, recursive, seen) for inner in self._nested_schemas(resolved))), ""
        )

    def _description(self, schema: Schema) -> str:
        resolved = self._resolved(schema)
        description = f"{resolved['description']}\n" if resolved.get("description") else ""
        return description + "".join(self._description(inner) for inner in self._nested_schemas(resolved))

    def _fields(self, schema: Schema, level: int, recursive: bool, seen: frozenset[str]) -> list[str]:
        """Return the lines that list a schema's fields: with descriptions, or if ``recursive`` with nested fields."""
        reference = schema.get("$ref", "")
        if reference in seen:
            return []
        seen = seen | {reference} if reference else seen
        resolved = self._resolved(schema)
        lines = list[str]()
        for name, field in sorted((resolved.get("properties") or {}).items()):
            required = " -required-" if name in (resolved.get("required") or []) else ""
            lines.append(f"{'  ' * level}{name}\t<{self._type(field)}>{required}\n")
            if field.get("enum"):
                lines.append(f"{'  ' * level}enum: {_enum_summary(field['enum'])}\n")
            if recursive:
                lines += self._fields(field, level + 1, recursive, seen)
            else:
                description = field.get("description") or "<no description>"
                lines.append(wrapped(description, 78 - 2 * level, 2 * level + 2) + "\n\n")
        for inner in self._nested_schemas(resolved):
            lines += self._fields(inner, level, recursive, seen)
        return lines

    def _type(self, schema: Schema) -> str:
        """Return the schema's type name, such as ``string``, ``[]Container`` or ``map[string]Quantity``."""
        if schema.get("items"):
            return f"[]{self._type(schema['items'])}"
        if schema.get("additionalProperties"):
            inner = schema["additionalProperties"]
            return f"map[string]{self._type(inner if isinstance(inner, dict) else {})}"
        if len(schema.get("allOf") or []) == 1 and not schema.get("properties"):
            return self._type(schema["allOf"][0])
        if schema.get("$ref"):
            type_ = self._resolved(schema).get("type", "object")
            return schema["$ref"].rpartition(".")[2] if type_ == "object" else type_
        type_ = schema.get("type") or "Object"
        return "Object" if type_ == "object" else type_


def _enum_lines(schema: Schema) -> str:
    """Format the schema's enum values, one per line. Return a blank line if it has none."""
    if not schema.get("enum"):
        return "\n"
    return "ENUM:\n" + "".join(f"    {value or _NO_TEXT}\n" for value in schema["enum"])


def _enum_summary(values: list[Any]) -> str:
    texts = [str(value or _NO_TEXT) for value in values[:_ENUM_VALUES_SHOWN]]
    if len(values) > _ENUM_VALUES_SHOWN:
        texts.append("....")
    return ", ".join(texts)


def wrapped(text: str, width: int, indent: int) -> str:
    """Wrap and indent each line of the text separately, keeping a final newline."""
    lines = [piece for line in text.split("\n") for piece in textwrap.wrap(line, width, **_WHOLE_WORDS) or [""]]
    return "\n".join(" " * indent + line for line in lines)
