"""Prints objects as tables, YAML, JSON, names, JSONPath, Go templates or custom columns."""

import os
import re
import sys
from collections.abc import Callable, Iterable
from functools import cache
from typing import TYPE_CHECKING, Any

from minik8s.apimachinery.jsonpath import JSONPath, JSONPathError
from minik8s.apimachinery.meta import Object
from minik8s.cli.flaggroups import NoHeadersFlags, OutputFlags, PrintFlags
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import pretty_json
from minik8s.cli.util.terminal import columns
from minik8s.util.formats import reader

if TYPE_CHECKING:
    #: Renders a template, given the data and whether missing keys are allowed.
    type _Renderer = Callable[[Any, bool], str]


_BREAK = re.compile(r"[\f\n\r]")
_PLAIN_FORMATS = ("json", "yaml", "name")
_JSONPATH_FORMATS = ("jsonpath", "jsonpath-file", "jsonpath-as-json")
_GO_TEMPLATE_FORMATS = ("go-template", "go-template-file", "template", "templatefile")
FORMATS = (
    "custom-columns,custom-columns-file,go-template,go-template-file,json,jsonpath,jsonpath-as-json,jsonpath-file,name,"
    "template,templatefile,wide,yaml"
)


def dump_yaml(value: Any, *, fold: bool = False) -> str:
    """Serialize to YAML as kubectl does, with sorted keys and multi-line strings as blocks. ``fold`` also breaks long
    lines as it does, which is for output rather than for editing.
    """
    from minik8s.util.formats.yamlwriter import dump  # noqa: PLC0415

    return dump(value, width=80) if fold else dump(value)


def without_managed_fields(obj: Object) -> Object:
    """Return the object without ``metadata.managedFields``, which is shown only with ``--show-managed-fields``."""
    meta = obj.get("metadata") or {}
    if "managedFields" not in meta:
        return obj
    return {**obj, "metadata": {k: v for k, v in meta.items() if k != "managedFields"}}


def cell(value: Any) -> str:
    if value is None:
        return "<none>"
    if isinstance(value, bool):
        return "true" if value else "false"
    return str(value)


def _first_line(text: str) -> str:
    line, *more = _BREAK.split(text, maxsplit=1)
    return f"{line}..." if more else line


class TablePrinter:
    """Prints server-side Tables, with the extra columns of ``-o wide``, ``-A``, ``-L`` and ``--show-labels``."""

    def __init__(
        self,
        *,
        wide: bool = False,
        namespace: bool = False,
        show_labels: bool = False,
        label_columns: Iterable[str] = (),
        headers: bool = True,
        kind_prefix: str = "",
    ) -> None:
        self.wide = wide
        self.namespace = namespace
        self.show_labels = show_labels
        self.label_columns = list(label_columns)
        self.headers = headers
        self.kind_prefix = kind_prefix

    def _header(self, definitions: list[Object], indexes: list[int]) -> list[str]:
        names = [definitions[i]["name"].upper() for i in indexes]
        if self.namespace:
            names.insert(0, "NAMESPACE")
        names += [label.rsplit("/", 1)[-1].upper() for label in self.label_columns]
        return names + (["LABELS"] if self.show_labels else [])

    def _row(self, row: Object, indexes: list[int]) -> list[str]:
        meta = (row.get("object") or {}).get("metadata") or {}
        labels = meta.get("labels") or {}
        cells = [_first_line(cell(row["cells"][i])) for i in indexes]
        if self.kind_prefix:
            cells[0] = f"{self.kind_prefix}/{cells[0]}"
        if self.namespace:
            cells.insert(0, meta.get("namespace") or "")
        cells += [labels.get(label, "") for label in self.label_columns]
        if self.show_labels:
            cells.append(",".join(f"{k}={v}" for k, v in sorted(labels.items())) or "<none>")
        return cells

    def print(self, table: Object) -> None:
        definitions = table["columnDefinitions"]
        indexes = [i for i, definition in enumerate(definitions) if self.wide or not definition.get("priority")]
        rows = [self._row(row, indexes) for row in table.get("rows") or []]
        columns(rows, header=self._header(definitions, indexes) if self.headers else None)


def output_format(options: OutputFlags) -> str:
    """Combine ``-o`` and ``--template`` into one output format, such as ``go-template={{.kind}}``."""
    template = PrintFlags.of(options).template
    if template and options.output in ("json", "yaml") and "output" not in options.given:  # a command's default
        return f"go-template={template}"
    if template and options.output in ("", *_JSONPATH_FORMATS, *_GO_TEMPLATE_FORMATS):
        return f"{options.output or 'go-template'}={template}"
    return options.output.lower() if options.output.lower() in _PLAIN_FORMATS else str(options.output)


def check_format(options: OutputFlags) -> None:
    """Raise CliError if the output format is unknown, or its template is missing or malformed. Prints nothing."""
    output = output_format(options)
    if output not in ("", "wide", *_PLAIN_FORMATS):
        _parse_format(output)


def print_with_flags(
    options: OutputFlags, objects: list[Object], names: list[str], *, as_list: bool, list_metadata: Object | None = None
) -> None:
    """Print objects in the output format that the flags select."""
    print_objects(
        objects,
        output_format(options),
        names=names,
        as_list=as_list,
        list_metadata=list_metadata,
        managed=PrintFlags.of(options).show_managed_fields,
        missing_ok=PrintFlags.of(options).allow_missing_template_keys,
        headers=not NoHeadersFlags.of(options).no_headers,
    )


def print_objects(
    objects: list[Object],
    output: str,
    *,
    names: list[str],
    as_list: bool,
    managed: bool = False,
    missing_ok: bool = True,
    headers: bool = True,
    list_metadata: Object | None = None,
) -> None:
    """Print objects in the format ``output``.

    ``names`` holds each object's ``type/name``, for ``-o name``. ``as_list`` wraps even a single object in a List.
    """
    if not managed and output in _PLAIN_FORMATS:
        objects = [without_managed_fields(obj) for obj in objects]
    metadata = {"resourceVersion": ""} if list_metadata is None else list_metadata
    as_one_list: Any = {"apiVersion": "v1", "items": objects, "kind": "List", "metadata": metadata}
    value = as_one_list if as_list or len(objects) != 1 else objects[0]
    if output == "name":
        sys.stdout.writelines(f"{name}\n" for name in names)
    elif output == "json":
        print(pretty_json(value))
    elif output == "yaml":
        sys.stdout.write(dump_yaml(value, fold=True))
    elif isinstance(parsed := _parse_format(output), list):
        _custom_columns(parsed, objects, headers)
    else:
        sys.stdout.write(parsed(value, missing_ok))
    sys.stdout.flush()


def _parse_format(output: str) -> _Renderer | list[tuple[str, str]]:
    """Parse a format that has an argument, into a template's renderer or into custom columns."""
    kind, _, argument = output.partition("=")
    if kind in ("custom-columns", "custom-columns-file"):
        return _column_file(argument) if kind.endswith("file") else _column_spec(argument)
    if kind not in _JSONPATH_FORMATS + _GO_TEMPLATE_FORMATS:
        raise CliError(
            f'unable to match a printer suitable for the output format "{output}", allowed formats are: {FORMATS}'
        )
    if not argument:
        raise CliError("template format specified but no template given")
    template = _read(argument) if kind.endswith("file") else argument
    return _json_path(kind, template) if kind in _JSONPATH_FORMATS else _go_template(template)


def _json_path(kind: str, template: str) -> _Renderer:
    if "{" not in template and kind != "jsonpath-as-json":
        return lambda value, missing_ok: template  # the whole template is literal text
    try:
        path = JSONPath(template)
    except JSONPathError as error:
        raise CliError(f"error parsing jsonpath {template}, {error}") from None

    def render(value: Any, missing_ok: bool) -> str:
        try:
            if kind == "jsonpath-as-json":
                return "".join(f"{pretty_json(matches)}\n" for matches in path.results(value, missing_ok=missing_ok))
            return path.render(value, missing_ok=missing_ok)
        except JSONPathError as error:
            quoted = pretty_json(template)
            raise CliError(f"error executing jsonpath {quoted}: Error executing template: {error}") from None

    return render


def _go_template(template: str) -> _Renderer:
    from minik8s.cli.printers import gofunctions, gotemplate  # noqa: PLC0415

    try:
        parsed = gotemplate.Template(template)
    except gofunctions.TemplateError as error:
        raise CliError(f"error parsing template {template}, template: output:{error}") from None

    def render(value: Any, missing_ok: bool) -> str:
        try:
            return parsed.render(value, missing_ok=missing_ok)
        except gofunctions.TemplateError as error:
            print(f"Error executing template: template: output:{error}", flush=True)  # kubectl tells both streams
            raise CliError(f'error executing template "{template}": template: output:{error}') from None

    return render


def _read_file(path: str) -> str:
    return reader.decode(reader.read_bytes(path), path)


#: A pipe such as ``<(...)`` can be read only once, but its template is checked first and then used for each object.
_read_pipe = cache(_read_file)


def _read(path: str) -> str:
    try:
        return _read_file(path) if os.path.isfile(path) else _read_pipe(path)
    except reader.ReadError as error:
        raise CliError(f"error reading template {path}, open {path}: {error.detail}") from None


def _column_spec(spec: str) -> list[tuple[str, str]]:
    """Parse ``NAME:.metadata.name,...`` into a ``(header, path)`` pair for each column."""
    if not spec:
        raise CliError("custom-columns format specified but no custom columns given")
    parts = spec.split(",")
    for part in parts:
        if ":" not in part:
            raise CliError(f"unexpected custom-columns spec: {part}, expected <header>:<json-path-expr>")
    return [part.partition(":")[::2] for part in parts]


def _column_file(path: str) -> list[tuple[str, str]]:
    """Read custom columns from a file with a line of headers and a line of paths, or one line in the flag's syntax."""
    lines = _read(path).strip().splitlines()
    if len(lines) == 1 and ":" in lines[0]:
        return _column_spec(lines[0])
    if len(lines) < 2:
        raise CliError(f"{path}: expected one line of space separated headers and one of space separated column specs")
    headers = lines[0].split()
    paths = lines[1].split()
    if len(headers) != len(paths):
        raise CliError(
            f"{path}: line 2: number of headers ({len(headers)}) and field specifications ({len(paths)}) don't match"
        )
    return list(zip(headers, paths, strict=True))


def _custom_columns(spec: list[tuple[str, str]], objects: list[Object], headers: bool) -> None:
    from minik8s.cli.printers.gofunctions import shown  # noqa: PLC0415

    cells = []
    for name, expression in spec:
        try:
            path = JSONPath.relaxed(expression)
            matches = [path.values(obj, missing_ok=True) for obj in objects]
        except JSONPathError as error:
            raise CliError(f"column {name}: {error}") from None
        cells.append([",".join(map(shown, values)) if values else "<none>" for values in matches])
    columns([list(row) for row in zip(*cells, strict=True)], header=[name for name, _ in spec] if headers else None)
