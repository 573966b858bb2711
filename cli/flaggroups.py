"""The global flags, and the groups of flags that several commands share. Upstream: cli-runtime's ``genericclioptions``.

A command's options inherit the groups that it takes. Shared code acts on a group, never on a flag's name: it reads
``RecordFlags.of(options).record``, which has the default for a command without the group.
"""

import sys
from typing import Any

from minik8s.cli import flags
from minik8s.cli.flags import Options
from minik8s.util.strconv import parse_bool

_BARE_DRY_RUN = "unchanged"


def _read_dry_run(text: str) -> str:
    """Translate the values from the time when the flag was a boolean, with a warning. The writer checks the others."""
    if text == _BARE_DRY_RUN:
        print("--dry-run is deprecated and can be replaced with --dry-run=client.", file=sys.stderr)
        return "client"
    return _replace_boolean("--dry-run", text, "client", "none")


def read_cascade(text: str) -> str:
    return _replace_boolean("--cascade", text, "background", "orphan", prefix="warning: ")


def _replace_boolean(flag: str, text: str, if_true: str, if_false: str, prefix: str = "") -> str:
    if (boolean := parse_bool(text)) is None:
        return text
    value = if_true if boolean else if_false
    print(
        f"{prefix}{flag}={text} is deprecated (boolean value) and can be replaced with {flag}={value}.", file=sys.stderr
    )
    return value


def field_manager_flag(default: str) -> str:
    return flags.string("name recorded as the owner of the changed fields", default)


class GlobalOptions(Options):
    """The flags of every command that has a session. ``preference`` is the kuberc."""

    as_: str = flags.string("impersonate this user")
    as_group: list[str] = flags.string_array("impersonate this group; may be repeated")
    as_uid: str = flags.string("impersonate this UID")
    as_user_extra: list[str] = flags.string_array("impersonate with this KEY=VALUE of extra user data; may be repeated")
    cache_dir: str = flags.string("directory of the discovery cache", default="$HOME/.kube/cache")
    certificate_authority: str = flags.string("CA certificate file for verifying the server")
    client_certificate: str = flags.string("client certificate file")
    client_key: str = flags.string("private key file of the client certificate")
    cluster: str = flags.string("use this cluster entry of the kubeconfig")
    cluster_name: str = flags.string("use the kubeconfig and context of this mk8s cluster (default: the running one)")
    context: str = flags.string("use this context of the kubeconfig")
    disable_compression: bool = flags.boolean("accepted for compatibility; responses are never compressed")
    insecure_skip_tls_verify: bool = flags.boolean("do not verify the server's certificate")
    kubeconfig: str = flags.string("kubeconfig file (default: $KUBECONFIG, else the local cluster's)")
    kuberc: str = flags.string("file with aliases and default flags (default: $KUBERC, else ~/.kube/kuberc)")
    match_server_version: bool = flags.boolean("fail unless the server has the Kubernetes version of mk8s")
    namespace: str = flags.string("namespace to work in", short="n")
    password: str = flags.string("password for HTTP basic authentication", is_secret=True)
    request_timeout: str = flags.string("how long to wait for each response (0: no limit)", default="30s")
    server: str = flags.string("URL of the API server", short="s")
    tls_server_name: str = flags.string("host name to expect in the server's certificate")
    token: str = flags.string("bearer token to authenticate with", is_secret=True)
    user: str = flags.string("use this user entry of the kubeconfig")
    username: str = flags.string("user name for HTTP basic authentication", is_secret=True)
    v: int = flags.integer("log level: 6 logs each request, 8 also each response body", short="v")
    warnings_as_errors: bool = flags.boolean("exit with code 1 if the server sends a warning")

    def __init__(self) -> None:
        super().__init__()
        self.preference: dict[str, Any] = {}


class FileFlags(GlobalOptions):
    """``-f`` alone."""

    filename: list[str] = flags.string_slice("manifest files, directories or URLs, or - for standard input", short="f")


class FilenameFlags(FileFlags):
    """The flags that name manifests: ``-f``, ``-k`` and ``-R``."""

    kustomize: str = flags.string("build the objects from the kustomization in this directory", short="k")
    recursive: bool = flags.boolean("include the subdirectories of -f directories", short="R")


class SelectorFlags(GlobalOptions):
    selector: str = flags.string("select objects by label, such as app=web,tier!=db", short="l")


class FieldSelectorFlags(GlobalOptions):
    field_selector: str = flags.string("select objects by field, such as status.phase=Running")


class AllNamespacesFlags(GlobalOptions):
    all_namespaces: bool = flags.boolean("include all namespaces", short="A")


class AllFlags(GlobalOptions):
    all: bool = flags.boolean("select every object of the type in the namespace")


class ChunkFlags(GlobalOptions):
    chunk_size: int = flags.integer("fetch lists in pages of this many objects (0: no paging)", default=500)


class SubresourceFlags(GlobalOptions):
    subresource: str = flags.string("operate on this subresource, such as status or scale")


class OutputFlags(GlobalOptions):
    """``-o`` alone."""

    output: str = flags.string(
        "format: json, yaml, name, wide, go-template[-file]=..., jsonpath[-file]=..., custom-columns[-file]=...",
        short="o",
    )


class PrintFlags(OutputFlags):
    """``-o`` and the flags that adjust its formats."""

    allow_missing_template_keys: bool = flags.boolean(
        "print nothing for a missing template field instead of failing", default=True
    )
    show_managed_fields: bool = flags.boolean("include metadata.managedFields in JSON and YAML output")
    template: str = flags.string("template text or file for -o go-template and -o jsonpath")


class NoHeadersFlags(GlobalOptions):
    no_headers: bool = flags.boolean("omit the header line")


class DryRunFlags(GlobalOptions):
    dry_run: str = flags.custom(
        _read_dry_run,
        "none, server (validate without storing) or client (send no write)",
        "none",
        implied=_BARE_DRY_RUN,
    )


class ValidateFlags(GlobalOptions):
    validate: str = flags.string(
        "how to treat unknown fields: strict (reject), warn or ignore", default="strict", implied="strict"
    )


class LocalFlags(GlobalOptions):
    local: bool = flags.boolean("change the objects in the files and print them, without calling the server")


class FieldManagerFlags(GlobalOptions):
    """Each command declares the flag anew, with its own default."""

    field_manager: str = field_manager_flag("")


class RecordFlags(GlobalOptions):
    record: bool = flags.boolean(
        "store this command line as the object's change cause (deprecated)",
        deprecated="--record will be removed in the future",
    )


class ResourceVersionFlags(GlobalOptions):
    resource_version: str = flags.string("fail unless the object has this resourceVersion")


class WriteFlags(PrintFlags, DryRunFlags):
    """The flags needed to write an object and print the result."""


class GeneratorFlags(WriteFlags, FieldManagerFlags):
    """The flags needed to create a generated object and print it."""

    save_config: bool = flags.boolean("store the manifest in the last-applied annotation, for a later apply")


class CreateFlags(GeneratorFlags, ValidateFlags):
    """The flags of ``create`` and its subcommands."""

    field_manager: str = field_manager_flag("kubectl-create")


class HashFlags(GlobalOptions):
    append_hash: bool = flags.boolean("add a hash of the content to the name")


class GracePeriodFlags(GlobalOptions):
    grace_period: int = flags.integer(
        "seconds allowed for graceful termination (-1: the pod's own setting)", default=-1
    )


class DeleteFlags(OutputFlags, GracePeriodFlags):
    """The flags that control a deletion, which is a side effect of most commands that have them."""

    cascade: str = flags.custom(
        read_cascade,
        "how to delete the dependents of a deleted object: background, foreground or orphan",
        "background",
        implied="background",
    )
    force: bool = flags.boolean("delete and recreate an object that cannot be updated in place")
    grace_period: int = flags.integer(
        "seconds of graceful termination when an object is deleted (-1: the pod's own setting)", default=-1
    )
    timeout: float = flags.duration("how long to wait for a deletion (0: no limit)")
    wait: bool = flags.boolean("wait until deleted objects have been removed")


class EditorFlags(PrintFlags):
    windows_line_endings: bool = flags.boolean("use CRLF line endings in the editor")


class RawFlags(FilenameFlags, OutputFlags):
    """The flags that send a file to a raw API path."""

    raw: str = flags.string("send the file in a PUT request to this API path")


class PodRunningTimeoutFlags(GlobalOptions):
    pod_running_timeout: float = flags.duration("how long to wait for a matching pod to exist", default="1m0s")


class AttachFlags(GlobalOptions):
    """The flags that connect standard streams to a container."""

    container: str = flags.string("container to use (default: the pod's default container)", short="c")
    quiet: bool = flags.boolean("print only the container's output", short="q")
    stdin: bool = flags.boolean("send standard input to the container", short="i")
    tty: bool = flags.boolean("allocate a terminal for the session", short="t")


class DetachFlags(GlobalOptions):
    detach_keys: str = flags.string(
        "with -it: the keys that end the session and leave the process running", default="ctrl-p,ctrl-q"
    )


class SubjectFlags(GlobalOptions):
    """The flags that name RBAC subjects. Here ``--user`` replaces the global flag."""

    group: list[str] = flags.string_array("group to bind; may be repeated")
    serviceaccount: list[str] = flags.string_array("ServiceAccount to bind, as NAMESPACE:NAME; may be repeated")
    users: list[str] = flags.string_array("user to bind; may be repeated", name="user")
