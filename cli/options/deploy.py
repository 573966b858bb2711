"""The option types of the commands in :mod:`cli.table.deploy`."""

from typing import Protocol

from minik8s.cli.options.shared import (
    DeleteFlags,
    Derived,
    DryRunFlags,
    FilenameFlags,
    GlobalOptions,
    PrintFlags,
    PruneFlags,
    SelectorFlags,
)


class RolloutHistoryOptions(FilenameFlags, PrintFlags, SelectorFlags, Protocol):
    """The options of ``mk8s rollout history``."""

    revision: int
    all: Derived[bool]


class RolloutPauseOptions(FilenameFlags, PrintFlags, SelectorFlags, Protocol):
    """The options of ``mk8s rollout pause``."""

    field_manager: str
    all: Derived[bool]
    dry_run: Derived[str]


class RolloutRestartOptions(FilenameFlags, PrintFlags, SelectorFlags, Protocol):
    """The options of ``mk8s rollout restart``."""

    field_manager: str
    all: Derived[bool]
    dry_run: Derived[str]


class RolloutResumeOptions(FilenameFlags, PrintFlags, SelectorFlags, Protocol):
    """The options of ``mk8s rollout resume``."""

    field_manager: str
    all: Derived[bool]
    dry_run: Derived[str]


class RolloutStatusOptions(FilenameFlags, SelectorFlags, Protocol):
    """The options of ``mk8s rollout status``."""

    revision: int
    timeout: float
    watch: bool
    all: Derived[bool]


class RolloutUndoOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s rollout undo``."""

    to_revision: int
    all: Derived[bool]
    field_manager: Derived[str]


class AutoscaleOptions(FilenameFlags, PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s autoscale``."""

    cpu_percent: int
    field_manager: str
    max: int
    min: int
    name: str
    save_config: bool
    done: Derived[str]


class ScaleOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s scale``."""

    all: bool
    current_replicas: int
    replicas: int
    resource_version: str
    timeout: float


class ApplyOptions(FilenameFlags, PrintFlags, DeleteFlags, PruneFlags, DryRunFlags, Protocol):
    """The options of ``mk8s apply``."""

    all: bool
    field_manager: str
    force_conflicts: bool
    openapi_patch: bool
    overwrite: bool
    server_side: bool
    subresource: str
    validate: str


class ApplyViewLastAppliedOptions(FilenameFlags, SelectorFlags, Protocol):
    """The options of ``mk8s apply view-last-applied``."""

    all: bool
    output: str


class ApplySetLastAppliedOptions(PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s apply set-last-applied``."""

    create_annotation: bool
    filename: list[str]


class ApplyEditLastAppliedOptions(FilenameFlags, PrintFlags, Protocol):
    """The options of ``mk8s apply edit-last-applied``."""

    field_manager: str
    validate: str
    windows_line_endings: bool
    dry_run: Derived[str]


class PatchOptions(FilenameFlags, PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s patch``."""

    field_manager: str
    local: bool
    patch: str
    patch_file: str
    subresource: str
    type: str


class WaitOptions(FilenameFlags, PrintFlags, SelectorFlags, Protocol):
    """The options of ``mk8s wait``."""

    all: bool
    all_namespaces: bool
    field_selector: str
    for_: str
    local: bool
    timeout: float


class DiffOptions(FilenameFlags, PruneFlags, Protocol):
    """The options of ``mk8s diff``."""

    concurrency: int
    field_manager: str
    force_conflicts: bool
    server_side: bool
    show_managed_fields: bool


class ReplaceOptions(FilenameFlags, PrintFlags, DeleteFlags, DryRunFlags, Protocol):
    """The options of ``mk8s replace``."""

    field_manager: str
    raw: str
    save_config: bool
    subresource: str
    validate: str


class KustomizeOptions(GlobalOptions, Protocol):
    """The options of ``mk8s kustomize``."""

    output: str
