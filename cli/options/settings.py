"""The option types of the commands in :mod:`cli.table.settings`."""

from typing import Protocol

from minik8s.cli.options.shared import DryRunFlags, FilenameFlags, GlobalOptions, PrintFlags, SelectorFlags


class LabelOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s label``."""

    all: bool
    all_namespaces: bool
    field_manager: str
    field_selector: str
    local: bool
    overwrite: bool
    resource_version: str
    list: bool


class AnnotateOptions(FilenameFlags, PrintFlags, SelectorFlags, DryRunFlags, Protocol):
    """The options of ``mk8s annotate``."""

    all: bool
    all_namespaces: bool
    field_manager: str
    field_selector: str
    local: bool
    overwrite: bool
    resource_version: str
    list: bool


class CompletionOptions(GlobalOptions, Protocol):
    """The options of ``mk8s completion``."""


class ApiResourcesOptions(GlobalOptions, Protocol):
    """The options of ``mk8s api-resources``."""

    api_group: str
    cached: bool
    categories: list[str]
    namespaced: bool
    no_headers: bool
    output: str
    sort_by: str
    verbs: list[str]


class ApiVersionsOptions(GlobalOptions, Protocol):
    """The options of ``mk8s api-versions``."""


class ConfigCurrentContextOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config current-context``."""


class ConfigDeleteOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config delete-cluster``, ``config delete-context``, ``config delete-user``."""


class ConfigGetNamesOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config get-clusters``, ``config get-users``."""


class ConfigGetContextsOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config get-contexts``."""

    no_headers: bool
    output: str


class ConfigRenameContextOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config rename-context``."""


class ConfigSetOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config set``."""

    set_raw_bytes: bool


class ConfigSetClusterOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config set-cluster``."""

    embed_certs: bool
    proxy_url: str


class ConfigSetContextOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config set-context``."""

    current: bool
    user: str


class ConfigSetCredentialsOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config set-credentials``."""

    auth_provider: str
    auth_provider_arg: list[str]
    embed_certs: bool
    exec_api_version: str
    exec_arg: list[str]
    exec_command: str
    exec_env: list[str]
    exec_interactive_mode: str
    exec_provide_cluster_info: bool


class ConfigUnsetOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config unset``."""


class ConfigUseContextOptions(GlobalOptions, Protocol):
    """The options of ``mk8s config use-context``."""


class ConfigViewOptions(PrintFlags, Protocol):
    """The options of ``mk8s config view``."""

    flatten: bool
    merge: bool
    minify: bool
    raw: bool


class VersionOptions(GlobalOptions, Protocol):
    """The options of ``mk8s version``."""

    client: bool
    output: str


class PluginListOptions(GlobalOptions, Protocol):
    """The options of ``mk8s plugin list``."""

    name_only: bool
