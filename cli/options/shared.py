"""Protocols that declare the types of the global flags, and of the groups of flags that several commands share."""

from typing import Annotated, Protocol, TypeVar

_T = TypeVar("_T")

#: Marks an option that is not a flag: the command sets it itself, for the shared code that it calls.
Derived = Annotated[_T, "derived"]


class GlobalOptions(Protocol):
    """The options that every command has: its name, its positional arguments and the global flags.

    ``--user`` is left out, because it is a string in most commands and a list of subjects in the RBAC ones.
    """

    command: str
    words: list[str]
    before_dash: int | None
    given: set[str]
    shadowed: set[str]
    typed: list[tuple[str, str]]
    as_: str
    as_group: list[str]
    as_uid: str
    as_user_extra: list[str]
    kuberc: str
    match_server_version: bool
    cache_dir: str
    certificate_authority: str
    client_certificate: str
    client_key: str
    cluster: str
    cluster_name: str
    context: str
    disable_compression: bool
    insecure_skip_tls_verify: bool
    kubeconfig: str
    namespace: str
    password: str
    request_timeout: str
    server: str
    tls_server_name: str
    token: str
    username: str
    v: int
    warnings_as_errors: bool


class ConnectionOptions(GlobalOptions, Protocol):
    """The options that configure the client. ``user`` is a list in commands where it names RBAC subjects."""

    user: str | list[str]


class FilenameFlags(GlobalOptions, Protocol):
    """The flags that name manifests: ``-f``, ``-k`` and ``-R``."""

    filename: list[str]
    kustomize: str
    recursive: bool


class SelectorFlags(GlobalOptions, Protocol):
    """The label selector ``-l``."""

    selector: str


class OutputFlags(GlobalOptions, Protocol):
    """The output format ``-o``."""

    output: str


class PrintFlags(OutputFlags, Protocol):
    """``-o`` and the flags that adjust its formats."""

    allow_missing_template_keys: bool
    show_managed_fields: bool
    template: str


class DryRunFlags(GlobalOptions, Protocol):
    """The ``--dry-run`` strategy."""

    dry_run: str


class WriteFlags(DryRunFlags, OutputFlags, Protocol):
    """The flags needed to write an object and print the result."""


class GeneratorFlags(WriteFlags, Protocol):
    """The flags needed to create a generated object and print it."""

    save_config: bool


class DeleteFlags(GlobalOptions, Protocol):
    """The flags that control deletion in commands that delete as a side effect."""

    cascade: str
    force: bool
    grace_period: int
    timeout: float
    wait: bool


class PruneFlags(SelectorFlags, Protocol):
    """The pruning flags of ``apply`` and ``diff``."""

    prune: bool
    prune_allowlist: list[str]


class RawFlags(GlobalOptions, Protocol):
    """The flags that send a file to a raw API path."""

    filename: list[str]
    raw: str


class EditorFlags(OutputFlags, Protocol):
    """The flags of the commands that open an editor."""

    windows_line_endings: bool


class AttachFlags(GlobalOptions, Protocol):
    """The flags that connect standard streams to a container."""

    container: str
    quiet: bool
    stdin: bool
    tty: bool


class CordonFlags(DryRunFlags, SelectorFlags, Protocol):
    """The flags that ``cordon``, ``uncordon`` and ``drain`` share."""


class MetadataFlags(WriteFlags, Protocol):
    """The flags that ``label`` and ``annotate`` share."""

    filename: list[str]
    kustomize: str
    local: bool
    overwrite: bool
    resource_version: str
    list: bool


class RolloutFlags(GlobalOptions, Protocol):
    """The options that select the workloads of a ``rollout`` subcommand."""

    all: Derived[bool]
    filename: list[str]
    kustomize: str


class TopFlags(SelectorFlags, Protocol):
    """The flags that the ``top`` subcommands share."""

    sort_by: str


class RuleFlags(GlobalOptions, Protocol):
    """The flags that describe an RBAC policy rule."""

    resource: list[str]
    resource_name: list[str]
    verb: list[str]


class SubjectFlags(GlobalOptions, Protocol):
    """The flags that name RBAC subjects. Here ``--user`` replaces the global flag."""

    group: list[str]
    serviceaccount: list[str]
    user: list[str]


class FromFileFlags(GlobalOptions, Protocol):
    """The flag that reads ConfigMap or Secret data from files."""

    from_file: list[str]


class ServicePortFlags(GlobalOptions, Protocol):
    """The ports of ``create service``."""

    tcp: list[str]


class OverrideFlags(GlobalOptions, Protocol):
    """The flags that merge JSON into a generated object."""

    override_type: str
    overrides: str


class EmbedFlags(GlobalOptions, Protocol):
    """The flag that embeds files in a kubeconfig."""

    embed_certs: bool


class ClusterNameFlags(GlobalOptions, Protocol):
    """The flag that names a local cluster."""

    name: str
