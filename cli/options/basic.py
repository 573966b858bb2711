"""The option types of the commands in :mod:`cli.table.basic`."""

from typing import Protocol

from minik8s.cli.options.shared import (
    DeleteFlags,
    Derived,
    DryRunFlags,
    FilenameFlags,
    GlobalOptions,
    PrintFlags,
    SelectorFlags,
)


class GetOptions(FilenameFlags, PrintFlags, SelectorFlags, Protocol):
    """The options of ``mk8s get``."""

    all_namespaces: bool
    chunk_size: int
    field_selector: str
    ignore_not_found: bool
    label_columns: list[str]
    no_headers: bool
    output_watch_events: bool
    raw: str
    server_print: bool
    show_kind: bool
    show_labels: bool
    sort_by: str
    subresource: str
    watch: bool
    watch_only: bool


class DeleteOptions(FilenameFlags, DeleteFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s delete``."""

    all: bool
    all_namespaces: bool
    field_selector: str
    ignore_not_found: bool
    interactive: bool
    now: bool
    output: str
    raw: str


class EditOptions(FilenameFlags, PrintFlags, Protocol):
    """The options of ``mk8s edit``."""

    field_manager: str
    output_patch: bool
    save_config: bool
    subresource: str
    validate: str
    windows_line_endings: bool
    dry_run: Derived[str]


class ExplainOptions(GlobalOptions, Protocol):
    """The options of ``mk8s explain``."""

    api_version: str
    output: str
    recursive: bool
