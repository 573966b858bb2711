"""``mk8s config``: shows and edits kubeconfig files. Upstream: ``kubectl/pkg/cmd/config``."""

from __future__ import annotations

import base64
import os
from collections.abc import Awaitable, Callable, Coroutine
from functools import wraps
from pathlib import Path
from typing import Any, TypeVar

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions, NoHeadersFlags, PrintFlags
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cli.util.session import Session, kubeconfig_path, pretty_json
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.util.formats import reader
from minik8s.util.host import userfile
from minik8s.util.strconv import parse_bool

Document = dict[str, Any]
_Options = TypeVar("_Options", bound="GlobalOptions")
_SECTIONS = kubeconfigfile.SECTIONS
_BOOLEANS = ("insecure-skip-tls-verify", "disable-compression", "provideClusterInfo")
#: The fields of each section's entries.
_FIELDS = {section: {*kubeconfigfile.SHAPE[section][0][body], "extensions"} for section, body in _SECTIONS.items()}


class EmbedFlags(GlobalOptions):
    embed_certs: bool = flags.boolean("store the content of the files instead of their paths")


class Kubeconfig:
    """The kubeconfig file that the options select, read and written as a whole.

    If $KUBECONFIG lists several files, one is chosen as in kubectl: the first that defines the entry given by
    ``holding``, a (section, name) pair, or else the first that exists. With ``together``, the document is the merge
    of all the files and must not be written.
    """

    def __init__(
        self, options: GlobalOptions, *, together: bool = False, holding: tuple[str, str] | None = None
    ) -> None:
        paths = _kubeconfig_paths(options)
        documents = {file: kubeconfigfile.read(file) for file in paths if os.path.exists(file)}
        holders = [file for file, document in documents.items() if holding and _holds(document, *holding)]
        file = next(iter(holders or documents), paths[-1])
        self.path = Path(file)
        self.document: Document = documents.get(file, {})
        if together and len(documents) > 1:
            self.document = kubeconfigfile.merged(list(documents))
            for section in _SECTIONS:
                self.document[section].sort(key=_entry_name)
        current = (document.get("current-context") for document in documents.values())
        self.current: str = options.context or next(filter(None, current), "")

    def entries(self, section: str) -> list[Document]:
        return self.document.get(section) or []

    def find(self, section: str, name: str) -> Document | None:
        return next((entry for entry in self.entries(section) if entry["name"] == name), None)

    def inner(self, section: str, name: str) -> Document:
        """Return the body of the named cluster, context or user, creating the entry if it is missing."""
        entry = self.find(section, name)
        if entry is None:
            entry = {"name": name, _SECTIONS[section]: {}}
            self.document[section] = sorted([*self.entries(section), entry], key=_entry_name)
        if entry.get(_SECTIONS[section]) is None:
            entry[_SECTIONS[section]] = {}
        return entry[_SECTIONS[section]]

    def write(self) -> None:
        document = {"apiVersion": "v1", "kind": "Config", **self.document}
        if problem := kubeconfigfile.problem(document):
            _, message = problem
            raise CliError(f"{self.path} was not changed: {message}")
        userfile.write(self.path, printing.dump_yaml(document).encode())


def _editing(
    command: Callable[[Session, _Options], Awaitable[int]],
) -> Callable[[Session, _Options], Coroutine[Any, Any, int]]:
    """Decorate a command so that it holds the locks of all its kubeconfigs, from its first read to its last write."""

    @wraps(command)
    async def run(session: Session, options: _Options) -> int:
        paths = _kubeconfig_paths(options)
        if not any(map(os.path.exists, paths)):
            Path(paths[-1]).parent.mkdir(parents=True, exist_ok=True)
        with userfile.locked(*paths):
            return await command(session, options)

    return run


def _kubeconfig_paths(options: GlobalOptions) -> list[str]:
    """Return the file that the options select, else those in $KUBECONFIG, else the default one."""
    if path := kubeconfig_path(options):
        return [path]
    paths = [path for path in os.environ.get("KUBECONFIG", "").split(os.pathsep) if path]
    return paths or [os.path.expanduser("~/.kube/config")]


def _entry_name(entry: Document) -> str:
    return str(entry["name"])


def _holds(document: Document, section: str, name: str) -> bool:
    """Return whether the document has the named entry or, if ``name`` is empty, sets the top-level field."""
    if not name:
        return bool(document.get(section))
    return section in _SECTIONS and any(entry["name"] == name for entry in document.get(section) or [])


def _single_argument(options: GlobalOptions) -> str:
    if len(options.words) != 1:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    return options.words[0]


def _name_to_set(options: GlobalOptions, kind: str) -> str:
    if name := _single_argument(options):
        return name
    raise CliError(f"you must specify a non-empty {kind} name")


@declare("config current-context", GlobalOptions)
async def current_context(session: Session, options: GlobalOptions) -> int:
    config = Kubeconfig(options, together=True)
    if not config.current:
        raise CliError("current-context is not set")
    print(config.current)
    return 0


@declare("config use-context", GlobalOptions, usage="CONTEXT_NAME")
@_editing
async def use_context(session: Session, options: GlobalOptions) -> int:
    config = Kubeconfig(options)
    name = _single_argument(options)
    if not name:
        raise CliError("empty context names are not allowed")
    if Kubeconfig(options, together=True).find("contexts", name) is None:
        raise CliError(f'no context exists with the name: "{name}"')
    config.document["current-context"] = name
    config.write()
    print(f'Switched to context "{name}".')
    return 0


class ConfigGetContextsOptions(NoHeadersFlags):
    output: str = flags.string("set to name to print only the names", short="o")


@declare("config get-contexts", ConfigGetContextsOptions, usage="[(-o|--output=)name)]")
async def get_contexts(session: Session, options: ConfigGetContextsOptions) -> int:
    """Print the named contexts, or all, and mark the current one."""
    config = Kubeconfig(options, together=True)
    if options.output not in ("", "name"):
        raise CliError("output must be one of '' or 'name': " + options.output)
    for name in options.words:
        if config.find("contexts", name) is None:
            raise CliError(f"context {name} not found")

    contexts = [entry for entry in config.entries("contexts") if not options.words or entry["name"] in options.words]
    contexts.sort(key=_entry_name)
    if options.output == "name":
        for entry in contexts:
            print(entry["name"])
        return 0

    rows = []
    for entry in contexts:
        context = entry["context"] or {}
        mark = "*" if entry["name"] == config.current else ""
        rows.append([mark, entry["name"], *(context.get(field) or "" for field in ("cluster", "user", "namespace"))])
    printing.columns(
        rows, header=None if options.no_headers else ["CURRENT", "NAME", "CLUSTER", "AUTHINFO", "NAMESPACE"]
    )
    return 0


@declare("config get-clusters", GlobalOptions)
@declare("config get-users", GlobalOptions)
async def get_names(session: Session, options: GlobalOptions) -> int:
    """Print the names of all clusters or users, for ``get-clusters`` and ``get-users``."""
    print("NAME")
    section = options.command.rpartition("-")[2]
    for entry in sorted(Kubeconfig(options, together=True).entries(section), key=_entry_name):
        print(entry["name"])
    return 0


@declare("config delete-cluster", GlobalOptions, usage="NAME")
@declare("config delete-context", GlobalOptions, usage="NAME")
@declare("config delete-user", GlobalOptions, usage="NAME")
@_editing
async def delete_entry(session: Session, options: GlobalOptions) -> int:
    """Delete a kubeconfig entry, for ``delete-cluster``, ``delete-context`` and ``delete-user``."""
    name = _single_argument(options)
    kind = options.command.rpartition("-")[2]
    config = Kubeconfig(options, holding=(f"{kind}s", name))
    if config.find(f"{kind}s", name) is None:
        raise CliError(f"cannot delete {kind} {name}, not in {config.path}")
    config.document[f"{kind}s"] = [entry for entry in config.entries(f"{kind}s") if entry["name"] != name]
    config.write()
    if kind == "context" and name == config.current:
        print_error(
            'warning: this removed your active context, use "mk8s config use-context" to select a different one'
        )
    print(f"deleted {kind} {name} from {config.path}")
    return 0


@declare("config rename-context", GlobalOptions, usage="CONTEXT_NAME NEW_NAME")
@_editing
async def rename_context(session: Session, options: GlobalOptions) -> int:
    """Rename a context, and also ``current-context``, which may be in another file."""
    if len(options.words) != 2:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    old, new = options.words
    if not new:
        raise CliError("You must specify a new non-empty context name")
    config = Kubeconfig(options, holding=("contexts", old))
    entry = config.find("contexts", old)
    if entry is None:
        raise CliError(f'cannot rename the context "{old}", it\'s not in {config.path}')
    if Kubeconfig(options, together=True).find("contexts", new) is not None:
        raise CliError(f'cannot rename the context "{old}", the context "{new}" already exists in {config.path}')

    entry["name"] = new
    config.write()
    config = Kubeconfig(options, holding=("current-context", ""))
    if config.document.get("current-context") == old:
        config.document["current-context"] = new
        config.write()
    print(f'Context "{old}" renamed to "{new}".')
    return 0


class ConfigSetContextOptions(GlobalOptions):
    cluster: str = flags.string("cluster entry that the context refers to")
    current: bool = flags.boolean("change the active context")
    user: str = flags.string("user entry that the context refers to")


@declare(
    "config set-context",
    ConfigSetContextOptions,
    usage="[NAME | --current] [--cluster=cluster_nickname] [--user=user_nickname] [--namespace=namespace]",
    examples="mk8s config set-context --current --namespace=shop",
)
@_editing
async def set_context(session: Session, options: ConfigSetContextOptions) -> int:
    """Create a context, or change the fields that the flags name."""
    config = Kubeconfig(options)
    if options.current and options.words:
        raise CliError("you cannot specify both a context name and --current")
    if not (options.current or any(options.words)):
        raise CliError("you must specify a non-empty context name or --current")
    name = config.current if options.current else _single_argument(options)
    if not name:
        raise CliError("no current context is set")

    config = Kubeconfig(options, holding=("contexts", name))
    outcome = "created" if config.find("contexts", name) is None else "modified"
    context = config.inner("contexts", name)
    context |= _given(options, cluster=options.cluster, user=options.user, namespace=options.namespace)
    config.write()
    print(f'Context "{name}" {outcome}.')
    return 0


def _parse_property(path: str) -> tuple[str, str, list[str]]:
    """Split a path like ``users.NAME.exec.command`` into its section, the entry's name, and the fields below it.

    A name may have dots: as in kubectl, it ends before the first word that is a field of such entries.
    """
    if path == "current-context":
        return path, "", []
    section, *words = path.split(".")
    if section not in _SECTIONS or not words or not words[0]:
        raise CliError(f"unable to parse {path} after [] at api.Config")
    fields = _FIELDS[section]
    end = next((index for index in range(1, len(words)) if words[index] in fields), len(words))
    return section, ".".join(words[:end]), words[end:]


def _parent(body: Document, fields: list[str], path: str) -> Document:
    """Return the mapping that holds the last of these nested fields, creating those that are missing."""
    for field in fields[:-1]:
        if body.get(field) is None:
            body[field] = {}
        body = body[field]
        if not isinstance(body, dict):
            raise CliError(f"unable to parse one or more field values of {path}")
    return body


class ConfigSetOptions(GlobalOptions):
    set_raw_bytes: bool = flags.boolean("for a *-data property: take the value as raw bytes, not as base64")


@declare("config set", ConfigSetOptions, usage="PROPERTY_NAME PROPERTY_VALUE")
@_editing
async def set_property(session: Session, options: ConfigSetOptions) -> int:
    if len(options.words) != 2:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    path, value = options.words
    if not value:
        raise CliError("you cannot use set to unset a property")
    section, name, fields = _parse_property(path)
    config = Kubeconfig(options, holding=(section, name))
    if not name:
        config.document[section] = value
    elif not fields:
        raise CliError(f"can't set a map to a value: {path} names no field of an entry")
    else:
        field = fields[-1]
        if field.endswith("-data"):
            value = base64.b64encode(os.fsencode(value) if options.set_raw_bytes else _decoded(value)).decode()
        holder = _parent(config.inner(section, name), fields, path)
        boolean = parse_bool(value) if field in _BOOLEANS else None
        holder[field] = value if boolean is None else boolean
    config.write()
    print(f'Property "{path}" set.')
    return 0


def _decoded(text: str) -> bytes:
    try:
        return base64.b64decode("".join(text.splitlines()), validate=True)
    except ValueError:
        raise CliError("error decoding input value: it is not base64; --set-raw-bytes takes it as it is") from None


@declare("config unset", GlobalOptions, usage="PROPERTY_NAME")
@_editing
async def unset_property(session: Session, options: GlobalOptions) -> int:
    """Remove a field, a whole cluster, context or user, or all the entries of a section."""
    path = _single_argument(options)
    if path in _SECTIONS:
        while (config := Kubeconfig(options, holding=(path, ""))).entries(path):  # each file in $KUBECONFIG
            del config.document[path]
            config.write()
        print(f'Property "{path}" unset.')
        return 0
    section, name, fields = _parse_property(path)
    config = Kubeconfig(options, holding=(section, name))
    if not name:
        config.document.pop(section, None)
    elif (entry := config.find(section, name)) is None:
        raise CliError(f"current map key `{name}` is invalid")
    elif not fields:
        config.entries(section).remove(entry)
    elif (body := config.inner(section, name)).get(fields[0]) is not None:
        _parent(body, fields, path).pop(fields[-1], None)
    config.write()
    print(f'Property "{path}" unset.')
    return 0


class ConfigSetClusterOptions(EmbedFlags):
    certificate_authority: str = flags.string("CA certificate file for verifying the server")
    insecure_skip_tls_verify: bool = flags.boolean("do not verify the server's certificate")
    proxy_url: str = flags.string("URL of the proxy for reaching the server")
    server: str = flags.string("URL of the API server")
    tls_server_name: str = flags.string("host name to expect in the server's certificate")


@declare(
    "config set-cluster",
    ConfigSetClusterOptions,
    usage="NAME [--server=server] [--certificate-authority=path/to/certificate/authority]",
)
@_editing
async def set_cluster(session: Session, options: ConfigSetClusterOptions) -> int:
    """Create a cluster entry, or change the fields that the flags name."""
    name = _name_to_set(options, "cluster")
    if options.insecure_skip_tls_verify and options.certificate_authority:
        raise CliError("you cannot specify a certificate authority and insecure mode at the same time")
    if options.embed_certs and not options.certificate_authority:
        raise CliError("you must specify a --certificate-authority to embed")
    config = Kubeconfig(options, holding=("clusters", name))
    cluster = config.inner("clusters", name)
    if "server" in options.given:  # the name belonged to the former server
        cluster.pop("tls-server-name", None)
    cluster |= _given(options, server=options.server, tls_server_name=options.tls_server_name)
    cluster |= _given(options, insecure_skip_tls_verify=options.insecure_skip_tls_verify)
    if "proxy-url" in options.given:
        cluster["proxy-url"] = options.proxy_url
    _set_file(options, cluster, "certificate-authority", options.certificate_authority)
    # The two contradict each other, so setting one clears the other.
    if "insecure-skip-tls-verify" in options.given and options.insecure_skip_tls_verify:
        cluster.pop("certificate-authority", None)
        cluster.pop("certificate-authority-data", None)
    elif options.certificate_authority:
        cluster.pop("insecure-skip-tls-verify", None)
    config.write()
    print(f'Cluster "{name}" set.')
    return 0


class ConfigSetCredentialsOptions(EmbedFlags):
    auth_provider: str = flags.string("name of the auth provider plugin")
    auth_provider_arg: list[str] = flags.string_array("KEY=VALUE setting of the auth provider; may be repeated")
    client_certificate: str = flags.string("client certificate file")
    client_key: str = flags.string("private key file of the client certificate")
    exec_api_version: str = flags.string("API version of the credential plugin")
    exec_arg: list[str] = flags.string_array("argument for the credential plugin; may be repeated")
    exec_command: str = flags.string("program to run as the credential plugin")
    exec_env: list[str] = flags.string_array("KEY=VALUE in the credential plugin's environment; may be repeated")
    exec_interactive_mode: str = flags.string("whether the credential plugin may prompt: Never, IfAvailable or Always")
    exec_provide_cluster_info: bool = flags.boolean("pass the cluster's details to the credential plugin")
    password: str = flags.string("password for HTTP basic authentication")
    token: str = flags.string("bearer token to authenticate with")
    username: str = flags.string("user name for HTTP basic authentication")


@declare(
    "config set-credentials",
    ConfigSetCredentialsOptions,
    usage="NAME [--client-certificate=path/to/certfile] [--client-key=path/to/keyfile] [--token=bearer_token]",
)
@_editing
async def set_credentials(session: Session, options: ConfigSetCredentialsOptions) -> int:
    """Create a user entry, or change the fields that the flags name."""
    name = _name_to_set(options, "user")
    _check_credentials(options)
    config = Kubeconfig(options, holding=("users", name))
    user = config.inner("users", name)
    user |= _given(options, token=options.token, username=options.username, password=options.password)
    # A user with both a token and a password is invalid.
    if options.token:
        user.pop("username", None)
        user.pop("password", None)
    elif options.username or options.password:
        user.pop("token", None)
    _set_exec(options, user)
    _set_auth_provider(options, user)
    _set_file(options, user, "client-certificate", options.client_certificate)
    _set_file(options, user, "client-key", options.client_key)
    config.write()
    print(f'User "{name}" set.')
    return 0


def _check_credentials(options: ConfigSetCredentialsOptions) -> None:
    if options.token and (options.username or options.password):
        raise CliError(
            "you cannot specify more than one authentication method at the same time: --token, --username/--password"
        )
    if options.embed_certs and not (options.client_certificate or options.client_key):
        raise CliError("you must specify a --client-certificate or --client-key to embed")
    if options.exec_interactive_mode not in ("", "IfAvailable", "Never", "Always"):
        raise CliError("invalid interactive mode type, can be only IfAvailable, Never, Always")


def _updated(settings: Document, changes: list[str], flag: str) -> Document:
    """Return the settings after a flag's changes: ``KEY=VALUE`` sets one, and ``KEY-`` removes one."""
    updated = dict(settings)
    for change in changes:
        key, equals, value = change.partition("=")
        if key and equals:
            updated[key] = value
        elif key.endswith("-"):
            updated.pop(key[:-1], None)
        else:
            raise CliError(f"invalid {flag} format: {change}")
    return updated


def _set_auth_provider(options: ConfigSetCredentialsOptions, user: Document) -> None:
    """Change a user's auth provider. It keeps its other settings, such as its tokens, unless its name changes."""
    provider = user.get("auth-provider") or {}
    if options.auth_provider not in ("", provider.get("name")):
        provider = {"name": options.auth_provider}
    if provider:
        settings = _updated(provider.get("config") or {}, options.auth_provider_arg, "auth-provider-arg")
        user["auth-provider"] = {**provider, "config": settings or None}
    elif options.auth_provider_arg:
        print_error("warning: --auth-provider-arg has no effect without --auth-provider")


def _set_exec(options: ConfigSetCredentialsOptions, user: Document) -> None:
    """Change a user's credential plugin by the ``--exec-*`` flags that were set."""
    if not any(name.startswith("exec-") for name in options.given):
        return
    existing = user.get("exec") or {}
    if "exec-command" in options.given:  # the arguments belonged to the former command
        existing.pop("args", None)
    elif not existing:
        print_error("warning: an --exec-* flag has no effect without --exec-command")
        return
    environment = {variable.get("name"): variable.get("value") for variable in existing.get("env") or []}
    environment = _updated(environment, options.exec_env, "exec-env")
    variables = [{"name": name, "value": value} for name, value in environment.items()]
    flags = {
        "exec-api-version": ("apiVersion", options.exec_api_version),
        "exec-arg": ("args", options.exec_arg),
        "exec-command": ("command", options.exec_command),
        "exec-env": ("env", variables),
        "exec-interactive-mode": ("interactiveMode", options.exec_interactive_mode),
        "exec-provide-cluster-info": ("provideClusterInfo", options.exec_provide_cluster_info),
    }
    user["exec"] = existing | {field: value for flag, (field, value) in flags.items() if flag in options.given}


def _given(options: GlobalOptions, **values: object) -> Document:
    """Return the values whose flags were given, by the flags' names."""
    return {flag: value for name, value in values.items() if (flag := name.replace("_", "-")) in options.given}


def _set_file(options: EmbedFlags, inner: Document, field: str, file: str) -> None:
    """Store the file named by the ``--FIELD`` flag in the kubeconfig entry ``inner``, if that flag was given.

    The entry gets the file's absolute path or, with ``--embed-certs``, its base64 content under ``FIELD-data``.
    """
    if field not in options.given:
        return
    path = Path(file)
    inner.pop(field, None)
    inner.pop(f"{field}-data", None)
    if not options.embed_certs:
        inner[field] = str(path.absolute())
        return
    try:
        inner[f"{field}-data"] = base64.b64encode(path.read_bytes()).decode()
    except OSError as error:
        raise CliError(f"could not read {field} data from {path}: {error.strerror}") from None


def _minified(config: Kubeconfig) -> Document:
    """Return the kubeconfig with only the current context, its cluster and its user."""
    context = config.find("contexts", config.current)
    if context is None and config.current:
        raise CliError(f'context "{config.current}" does not exist')
    if context is None:
        raise CliError("current-context must exist in order to minify")
    entries = {section: config.find(section, context["context"].get(key, "")) for section, key in _SECTIONS.items()}
    entries["contexts"] = context
    for kind in ("cluster", "user"):
        if (name := context["context"].get(kind)) and not entries[f"{kind}s"]:
            raise CliError(f"cannot locate {kind} {name}")
    sections = {section: [entry] if entry else None for section, entry in entries.items()}
    return {**config.document, **sections, "current-context": config.current}


class ConfigViewOptions(PrintFlags):
    flatten: bool = flags.boolean("embed the content of certificate and key files")
    merge: bool = flags.boolean("combine all files in $KUBECONFIG", default=True)
    minify: bool = flags.boolean("show only the entries that the active context uses")
    output: str = flags.string("output format: json, yaml or jsonpath=...", default="yaml", short="o")
    raw: bool = flags.boolean("include keys, certificates and tokens")


@declare("config view", ConfigViewOptions, examples="mk8s config view --minify")
async def view(session: Session, options: ConfigViewOptions) -> int:
    """Print the kubeconfig. Credentials are redacted unless ``--raw`` or ``--flatten`` is set."""
    if not (options.merge or options.kubeconfig):
        raise CliError("if merge==false a precise file must be specified")
    config = Kubeconfig(options, together=options.merge)
    document = _minified(config) if options.minify else config.document
    document = {
        "kind": "Config",
        "apiVersion": "v1",
        "preferences": {},
        "clusters": None,
        "users": None,
        "contexts": None,
        "current-context": "",
        **document,
    }
    if options.flatten:
        document = _flatten(document, config.path.parent)
    output = document if options.raw or options.flatten else _redacted(document)
    if options.output == "json":
        print(pretty_json(output, sort=False))
    else:
        printing.print_with_flags(options, [output], [], as_list=False)
    return 0


def _flatten(value: Any, folder: Path) -> Any:
    """Return a copy of the kubeconfig with certificate and key files embedded as ``*-data`` fields."""
    if isinstance(value, list):
        return [_flatten(v, folder) for v in value]
    if not isinstance(value, dict):
        return value
    flattened = {k: _flatten(v, folder) for k, v in value.items()}
    for field in ("certificate-authority", "client-certificate", "client-key"):
        if flattened.get(field):
            flattened[f"{field}-data"] = base64.b64encode(
                reader.read_bytes(folder / str(flattened.pop(field)))
            ).decode()
    return flattened


def _redacted(value: Any) -> Any:
    hidden = {
        "certificate-authority-data": "DATA+OMITTED", "client-certificate-data": "DATA+OMITTED",
        "client-key-data": "DATA+OMITTED", "token": "REDACTED", "password": "REDACTED",
    }  # fmt: skip
    if isinstance(value, dict):
        return {k: hidden[k] if k in hidden and v else _redacted(v) for k, v in value.items()}
    return [_redacted(v) for v in value] if isinstance(value, list) else value
