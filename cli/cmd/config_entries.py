"""``mk8s config set-context``, ``set-cluster`` and ``set-credentials``, which add or change one kubeconfig entry."""

import base64
from pathlib import Path

from minik8s.cli import flags
from minik8s.cli.cmd.config import Document, Kubeconfig, editing, single_argument
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError, print_error
from minik8s.cli.util.session import Session


class EmbedFlags(GlobalOptions):
    embed_certs: bool = flags.boolean("store the content of the files instead of their paths")


def _name_to_set(options: GlobalOptions, kind: str) -> str:
    if name := single_argument(options):
        return name
    raise CliError(f"you must specify a non-empty {kind} name")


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
@editing
async def set_context(session: Session, options: ConfigSetContextOptions) -> int:
    """Create a context, or change the fields that the flags name."""
    config = Kubeconfig(options)
    if options.current and options.words:
        raise CliError("you cannot specify both a context name and --current")
    if not (options.current or any(options.words)):
        raise CliError("you must specify a non-empty context name or --current")
    name = config.current if options.current else single_argument(options)
    if not name:
        raise CliError("no current context is set")

    config = Kubeconfig(options, holding=("contexts", name))
    outcome = "created" if config.find("contexts", name) is None else "modified"
    context = config.inner("contexts", name)
    context |= _given(options, cluster=options.cluster, user=options.user, namespace=options.namespace)
    config.write()
    print(f'Context "{name}" {outcome}.')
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
@editing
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
@editing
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
