"""The ``create`` subcommands for ConfigMaps, Secrets, namespaces, quotas, priority classes and disruption budgets."""

import base64
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

from minik8s.apimachinery import quantity, selectors
from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import CreateFlags, GlobalOptions, HashFlags
from minik8s.cli.generators import int_or_string, new_object
from minik8s.cli.resource.creation import creates
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import one_name
from minik8s.util.formats import reader


class FromFileFlags(CreateFlags, HashFlags):
    from_file: list[str] = flags.string_slice("[KEY=]PATH of a file, or a directory whose files become keys")


class DataFlags(FromFileFlags):
    from_env_file: list[str] = flags.string_slice("read KEY=VALUE lines from this file")
    from_literal: list[str] = flags.string_array("an entry as KEY=VALUE; may be repeated")


@declare("create namespace", CreateFlags, usage="NAME")
@creates("")
def namespace(options: CreateFlags) -> Object:
    return {**new_object("v1", "Namespace", one_name(options)), "spec": {}, "status": {}}


def _data(options: FromFileFlags) -> dict[str, bytes]:
    """Collect the keys and values of ``--from-literal``, ``--from-file`` and ``--from-env-file``."""
    data: dict[str, bytes] = {}
    for key, value, position in _entries(options):
        if not re.fullmatch(r"[-._a-zA-Z0-9]+", key):
            kind = "ConfigMap" if options.command == "create configmap" else "Secret"
            raise CliError(
                f'{position}"{key}" is not a valid key name for a {kind}: a valid config key must consist of '
                "alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex "
                "used for validation is '[-._a-zA-Z0-9]+')"
            )
        if key in data and options.command == "create configmap":
            field = "Data" if _is_text(data[key]) else "BinaryData"
            place = f'in {field} for ConfigMap "{one_name(options)}"'
            raise CliError(f'{position}cannot add key "{key}", another key by that name already exists {place}')
        if key in data:
            raise CliError(f"{position}cannot add key {key}, another key by that name already exists")
        data[key] = value
    return dict(sorted(data.items()))


def _entries(options: FromFileFlags) -> Iterator[tuple[str, bytes, str]]:
    """Yield each key and value that the flags give, with the prefix for its errors: an env file's name and line."""
    literals = DataFlags.of(options).from_literal
    env_files = DataFlags.of(options).from_env_file
    if env_files and (options.from_file or literals):
        raise CliError("from-env-file cannot be combined with from-file or from-literal")
    for source in options.from_file:
        key, equals, path = source.partition("=")
        if equals and not (key and path):
            raise CliError(f"--from-file {source}: expected KEY=PATH or PATH")
        files = _files(path if equals else source)
        if equals and Path(path).is_dir():
            raise CliError("cannot give a key name for a directory path")
        for file in files:
            yield key if equals else file.name, reader.read_bytes(file), ""
    for literal in literals:
        key, equals, value = literal.partition("=")
        if not (key and equals):
            raise CliError(f"invalid literal source {literal}, expected key=value")
        yield key, os.fsencode(value), ""
    for path in env_files:
        for line, key, value in reader.env_file(_read(path), path):
            yield key, value.encode(errors="surrogateescape"), f"{path}: line {line}: "


def _is_text(value: bytes) -> bool:
    return value.decode(errors="replace").encode() == value


def _files(path: str) -> list[Path]:
    location = Path(path)
    try:
        if location.is_dir():
            return sorted(entry for entry in location.iterdir() if entry.is_file() and not entry.is_symlink())
        location.stat()
    except OSError as error:
        raise CliError(f"error reading {path}: {str(error.strerror).lower()}") from None
    return [location]


def _read(path: str) -> bytes:
    try:
        return reader.read_bytes(path)
    except reader.ReadError as error:
        raise CliError(f"error reading {error}") from None


@declare("create configmap", DataFlags, usage="NAME [--from-file=[key=]source] [--from-literal=key1=value1]")
@creates("configmap:")
def config_map(options: DataFlags) -> Object:
    manifest = new_object("v1", "ConfigMap", one_name(options))
    text = {}
    binary = {}
    for key, value in _data(options).items():
        if _is_text(value):
            text[key] = value.decode()
        else:
            binary[key] = base64.b64encode(value).decode()
    return {**manifest, **({"data": text} if text else {}), **({"binaryData": binary} if binary else {})}


def _secret(options: GlobalOptions, type_: str, data: dict[str, bytes]) -> Object:
    manifest = new_object("v1", "Secret", one_name(options))
    if data:
        manifest["data"] = {key: base64.b64encode(value).decode() for key, value in data.items()}
    return {**manifest, "type": type_} if type_ else manifest


class CreateSecretGenericOptions(DataFlags):
    type: str = flags.string("type of the secret")


@declare(
    "create secret generic",
    CreateSecretGenericOptions,
    usage="NAME [--type=string] [--from-file=[key=]source] [--from-literal=key1=value1]",
)
@creates("secret")
def generic_secret(options: CreateSecretGenericOptions) -> Object:
    return _secret(options, options.type, _data(options))


class CreateSecretTlsOptions(CreateFlags, HashFlags):
    cert: str = flags.string("path of the certificate")
    key: str = flags.string("path of the private key")


@declare("create secret tls", CreateSecretTlsOptions, usage="NAME --cert=path/to/cert/file --key=path/to/key/file")
@creates("secret")
def tls_secret(options: CreateSecretTlsOptions) -> Object:
    if not (options.cert and options.key):
        raise CliError("key and cert must be specified")
    data = {"tls.crt": _read(options.cert), "tls.key": _read(options.key)}
    from minik8s.cli.generators.keypair import check_key_pair  # noqa: PLC0415

    check_key_pair(data["tls.crt"], data["tls.key"])
    return _secret(options, "kubernetes.io/tls", data)


class CreateSecretDockerRegistryOptions(FromFileFlags):
    from_file: list[str] = flags.string_slice("[KEY=]PATH of a Docker config file, instead of the --docker-* flags")
    docker_email: str = flags.string("email address of the registry account")
    docker_password: str = flags.string("password of the registry account")
    docker_server: str = flags.string("address of the registry", default="https://index.docker.io/v1/")
    docker_username: str = flags.string("user name of the registry account")


@declare(
    "create secret docker-registry",
    CreateSecretDockerRegistryOptions,
    usage="NAME --docker-username=user --docker-password=password --docker-email=email",
)
@creates("secret")
def docker_secret(options: CreateSecretDockerRegistryOptions) -> Object:
    """Build a ``dockerconfigjson`` Secret from a file, or from one registry's credentials."""
    if options.from_file:
        return _secret(options, "kubernetes.io/dockerconfigjson", _data(options))
    if not (options.docker_username and options.docker_password and options.docker_server):
        raise CliError(
            "either --from-file or the combination of --docker-username, --docker-password and --docker-server is "
            "required"
        )
    login = f"{options.docker_username}:{options.docker_password}"
    entry = {"username": options.docker_username, "password": options.docker_password}
    if options.docker_email:
        entry["email"] = options.docker_email
    entry["auth"] = base64.b64encode(login.encode()).decode()
    text = json.dumps({"auths": {options.docker_server: entry}}, separators=(",", ":"))
    return _secret(options, "kubernetes.io/dockerconfigjson", {".dockerconfigjson": text.encode()})


class CreateQuotaOptions(CreateFlags):
    hard: str = flags.string("resource limits, such as cpu=1,pods=5")
    scopes: str = flags.string("count only objects in these scopes, such as BestEffort")


@declare("create quota", CreateQuotaOptions, usage="NAME [--hard=key1=value1,key2=value2] [--scopes=Scope1,Scope2]")
@creates("quota:")
def quota(options: CreateQuotaOptions) -> Object:
    hard: dict[str, str] = {}
    for part in filter(None, options.hard.split(",")):
        name, equals, value = part.partition("=")
        if not equals:
            raise CliError(f"Invalid argument syntax {part}, expected <resource>=<value>")
        try:
            hard[name] = quantity.canonical(value)
        except ValueError as error:
            raise CliError(str(error)) from None
    scopes = [scope for scope in options.scopes.split(",") if scope]
    spec = {**({"hard": hard} if hard else {}), **({"scopes": scopes} if scopes else {})}
    return {**new_object("v1", "ResourceQuota", one_name(options)), "spec": spec, "status": {}}


class CreatePriorityClassOptions(CreateFlags):
    description: str = flags.string("note on when to use this class")
    global_default: bool = flags.boolean("use this class for pods that name none")
    preemption_policy: str = flags.string("PreemptLowerPriority or Never", default="PreemptLowerPriority")
    value: int = flags.integer("the priority; pods with higher values are scheduled first")


@declare("create priorityclass", CreatePriorityClassOptions, usage="NAME --value=VALUE --global-default=BOOL")
@creates("priorityclass:")
def priority_class(options: CreatePriorityClassOptions) -> Object:
    manifest = {**new_object("scheduling.k8s.io/v1", "PriorityClass", one_name(options)), "value": options.value}
    if options.global_default:
        manifest["globalDefault"] = True
    if options.description:
        manifest["description"] = options.description
    return {**manifest, "preemptionPolicy": options.preemption_policy}


class CreatePodDisruptionBudgetOptions(CreateFlags):
    max_unavailable: str = flags.string("number or percentage of pods that may be unavailable")
    min_available: str = flags.string("number or percentage of pods that must stay available")
    selector: str = flags.string("label selector for the pods to protect")


@declare(
    "create poddisruptionbudget", CreatePodDisruptionBudgetOptions, usage="NAME --selector=SELECTOR --min-available=N"
)
@creates("poddisruptionbudgets:")
def disruption_budget(options: CreatePodDisruptionBudgetOptions) -> Object:
    name = one_name(options)
    if not options.selector:
        raise CliError("a selector must be specified")
    if not (options.min_available or options.max_unavailable):
        raise CliError("one of min-available or max-unavailable must be specified")
    if options.min_available and options.max_unavailable:
        raise CliError("min-available and max-unavailable cannot be both specified")
    field = "minAvailable" if options.min_available else "maxUnavailable"
    text = options.min_available or options.max_unavailable
    counts = dict.fromkeys(("disruptionsAllowed", "currentHealthy", "desiredHealthy", "expectedPods"), 0)
    spec = {field: int_or_string(text), "selector": _label_selector(options.selector)}
    return {**new_object("policy/v1", "PodDisruptionBudget", name), "spec": spec, "status": counts}


def _label_selector(text: str) -> Object:
    """Parse a selector such as ``app=web,tier in (a,b),canary`` into a LabelSelector."""
    operators = {
        selectors.IN: "In",
        selectors.NOT_IN: "NotIn",
        selectors.EXISTS: "Exists",
        selectors.NOT_EXISTS: "DoesNotExist",
    }
    try:
        requirements = selectors.parse_labels(text).requirements
    except selectors.SelectorError as error:
        raise CliError(f'couldn\'t parse the selector string "{text}": {error}') from None
    selector: Object = {}
    for key, operator, values in requirements:
        if operator == selectors.EQUALS:
            selector.setdefault("matchLabels", {})[key] = values[0]
        elif operator in operators:
            expression = {"key": key, "operator": operators[operator], **({"values": sorted(values)} if values else {})}
            selector.setdefault("matchExpressions", []).append(expression)
        else:
            raise CliError(f'"{operator}" is not a valid label selector operator')
    return selector
