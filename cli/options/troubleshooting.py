"""The option types of the commands in :mod:`cli.table.troubleshooting`."""

from typing import Protocol

from minik8s.cli.options.shared import (
    AttachFlags,
    Derived,
    DryRunFlags,
    FilenameFlags,
    GlobalOptions,
    PrintFlags,
    SelectorFlags,
)


class DescribeOptions(FilenameFlags, SelectorFlags, Protocol):
    """The options of ``mk8s describe``."""

    all_namespaces: bool
    chunk_size: int
    show_events: bool
    all: Derived[bool]


class LogsOptions(SelectorFlags, Protocol):
    """The options of ``mk8s logs``."""

    all_containers: bool
    all_pods: bool
    container: str
    follow: bool
    ignore_errors: bool
    insecure_skip_tls_verify_backend: bool
    limit_bytes: int
    max_log_requests: int
    pod_running_timeout: float
    prefix: bool
    previous: bool
    since: float
    since_time: str
    tail: int
    timestamps: bool


class AttachOptions(AttachFlags, Protocol):
    """The options of ``mk8s attach``."""

    pod_running_timeout: float


class ExecOptions(AttachFlags, Protocol):
    """The options of ``mk8s exec``."""

    filename: list[str]
    pod_running_timeout: float


class PortForwardOptions(GlobalOptions, Protocol):
    """The options of ``mk8s port-forward``."""

    address: list[str]
    pod_running_timeout: float


class AuthCanIOptions(GlobalOptions, Protocol):
    """The options of ``mk8s auth can-i``."""

    all_namespaces: bool
    no_headers: bool
    quiet: bool
    subresource: str
    list: bool


class AuthReconcileOptions(FilenameFlags, PrintFlags, DryRunFlags, Protocol):
    """The options of ``mk8s auth reconcile``."""

    remove_extra_permissions: bool
    remove_extra_subjects: bool


class AuthWhoamiOptions(PrintFlags, Protocol):
    """The options of ``mk8s auth whoami``."""


class EventsOptions(PrintFlags, Protocol):
    """The options of ``mk8s events``."""

    all_namespaces: bool
    chunk_size: int
    for_: str
    no_headers: bool
    types: list[str]
    watch: bool


class CpOptions(GlobalOptions, Protocol):
    """The options of ``mk8s cp``."""

    container: str
    no_preserve: bool
    retries: int


class DebugOptions(AttachFlags, Protocol):
    """The options of ``mk8s debug``."""

    arguments_only: bool
    attach: bool
    copy_to: str
    custom: str
    env: list[str]
    image: str
    image_pull_policy: str
    keep_annotations: bool
    keep_init_containers: bool
    keep_labels: bool
    keep_liveness: bool
    keep_readiness: bool
    keep_startup: bool
    profile: str
    replace: bool
    same_node: bool
    set_image: list[str]
    share_processes: bool
    target: str


class ProxyOptions(GlobalOptions, Protocol):
    """The options of ``mk8s proxy``."""

    accept_hosts: str
    accept_paths: str
    address: str
    api_prefix: str
    append_server_path: bool
    disable_filter: bool
    port: int
    reject_methods: str
    reject_paths: str
    unix_socket: str
