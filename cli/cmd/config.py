"""``mk8s config``: shows and edits kubeconfig files. Upstream: ``kubectl/pkg/cmd/config``."""

import base64
import os
from collections.abc import Awaitable, Callable, Coroutine
from functools import wraps
from pathlib import Path
from typing import Any

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions, NoHeadersFlags, PrintFlags
from minik8s.cli.printers import printing
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cli.util.session import Session, kubeconfig_path, pretty_json
from minik8s.cli.util.terminal import columns
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.util.formats import reader
from minik8s.util.host import userfile
from minik8s.util.strconv import parse_bool

type Document = dict[str, Any]
_SECTIONS = kubeconfigfile.SECTIONS
_BOOLEANS = ("insecure-skip-tls-verify", "disable-compression", "provideClusterInfo")
#: The fields of each section's entries.
_FIELDS = {section: {*kubeconfigfile.SHAPE[section][0][body], "extensions"} for section, body in _SECTIONS.items()}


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


def editing[Options: GlobalOptions](
    command: Callable[[Session, Options], Awaitable[int]],
) -> Callable[[Session, Options], Coroutine[Any, Any, int]]:
    """Decorate a command so that it holds the locks of all its kubeconfigs, from its first read to its last write."""

    @wraps(command)
    async def run(session: Session, options: Options) -> int:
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


def single_argument(options: GlobalOptions) -> str:
    if len(options.words) != 1:
        raise UsageError(f"Unexpected args: [{' '.join(options.words)}]")
    return options.words[0]


@declare("config current-context", GlobalOptions)
async def current_context(session: Session, options: GlobalOptions) -> int:
    config = Kubeconfig(options, together=True)
    if not config.current:
        raise CliError("current-context is not set")
    print(config.current)
    return 0


@declare("config use-context", GlobalOptions, usage="CONTEXT_NAME")
@editing
async def use_context(session: Session, options: GlobalOptions) -> int:
    config = Kubeconfig(options)
    name = single_argument(options)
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
    columns(rows, header=None if options.no_headers else ["CURRENT", "NAME", "CLUSTER", "AUTHINFO", "NAMESPACE"])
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
@editing
async def delete_entry(session: Session, options: GlobalOptions) -> int:
    """Delete a kubeconfig entry, for ``delete-cluster``, ``delete-context`` and ``delete-user``."""
    name = single_argument(options)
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
@editing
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
@editing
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
@editing
async def unset_property(session: Session, options: GlobalOptions) -> int:
    """Remove a field, a whole cluster, context or user, or all the entries of a section."""
    path = single_argument(options)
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
