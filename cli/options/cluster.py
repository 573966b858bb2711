"""The option types of the commands in :mod:`cli.table.cluster`."""

from typing import Protocol

from minik8s.cli.options.shared import DryRunFlags, FilenameFlags, GlobalOptions, PrintFlags, SelectorFlags


class ClusterInfoOptions(GlobalOptions, Protocol):
    """The options of ``mk8s cluster-info``."""


class ClusterInfoDumpOptions(PrintFlags, Protocol):
    """The options of ``mk8s cluster-info dump``."""

    all_namespaces: bool
    namespaces: list[str]
    output_directory: str
    pod_running_timeout: float


class CordonOptions(SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s cordon``."""


class UncordonOptions(SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s uncordon``."""


class DrainOptions(SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s drain``."""

    chunk_size: int
    delete_emptydir_data: bool
    disable_eviction: bool
    force: bool
    grace_period: int
    ignore_daemonsets: bool
    pod_selector: str
    skip_wait_for_delete_timeout: int
    timeout: float


class CertificateOptions(FilenameFlags, PrintFlags, Protocol):
    """The options of ``mk8s certificate approve``, ``certificate deny``."""

    force: bool


class TaintOptions(PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s taint``."""

    all: bool
    field_manager: str
    overwrite: bool
    validate: str


class TopNodeOptions(SelectorFlags, Protocol):
    """The options of ``mk8s top node``."""

    no_headers: bool
    show_capacity: bool
    sort_by: str
    use_protocol_buffers: bool


class TopPodOptions(SelectorFlags, Protocol):
    """The options of ``mk8s top pod``."""

    all_namespaces: bool
    containers: bool
    field_selector: str
    no_headers: bool
    sort_by: str
    sum: bool
    use_protocol_buffers: bool
