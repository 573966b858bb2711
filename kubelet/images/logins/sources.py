"""Finds the logins of ``docker login`` and ``podman login``, in their files or with the credential helpers they name.

Credentials are ``username`` and ``password``, or an ``identitytoken``, which is an OAuth 2 refresh token. The helpers'
protocol is that of docker/docker-credential-helpers, and Podman's files are described in containers-auth.json(5).
"""

import base64
import logging
import os
import shutil
import sys
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple, override

from minik8s.images import machinelogins
from minik8s.util.formats import gostructs
from minik8s.util.host import programs
from minik8s.util.linux import privileges

log = logging.getLogger(__name__)

#: Where upstream's kubelet looks for logins. They apply unless ``DOCKER_CONFIG`` is set.
DOCKER_FILES = ("~/.docker/config.json", "/.docker/config.json")

_CONFIG = gostructs.fields(
    "credsStore", auths={"*": gostructs.fields("auth", "identitytoken")}, credHelpers={"*": None}
)
_HUB = "https://index.docker.io/v1/"
_HUB_HOSTS = ("index.docker.io", "registry-1.docker.io")
_HELPER_SECONDS = 30.0  # a locked keychain waits for a password that nobody will type
_NOT_FOUND = "credentials not found in native keychain"
_TOKEN_USER = "<token>"  # a helper's way to say that the secret is an identity token
_MAX_MESSAGE = 300  # characters
#: Only a rootless cluster's namespaces have this directory.
_MACHINES_RUN = "/run/.host"


class LoginFile(NamedTuple):
    """A file of logins, and the program whose ``login`` writes it."""

    path: Path
    program: str
    read: Callable[[Path], bytes] = Path.read_bytes


class Login(NamedTuple):
    """A login, stored in ``file`` under ``key``, or else in the credential helper that the file names."""

    credentials: dict[str, str]
    file: LoginFile
    key: str
    helper: str = ""

    @override
    def __str__(self) -> str:
        user = self.credentials.get("username")
        place = f"from {self.helper}, which {self.file.path} names" if self.helper else f"in {self.file.path}"
        return f"the login of {user} {place}" if user else f"the login {place}"

    @property
    def remedy(self) -> str:
        return f"renew it with `{self.file.program} login {self.key}`"


class _HelperError(Exception):
    """A credential helper is missing or has failed."""


def files(docker_defaults: Sequence[str]) -> list[LoginFile]:
    """Return the user's files in the order to try them. ``$DOCKER_CONFIG`` replaces ``docker_defaults``."""
    docker_folder = os.environ.get("DOCKER_CONFIG")
    docker = [f"{docker_folder}/config.json"] if docker_folder else docker_defaults
    by_program = {"docker": docker, "podman": _podman_paths()}
    found = [LoginFile(Path(os.path.expanduser(path)), name) for name, paths in by_program.items() for path in paths]
    if on_machine := machinelogins.file():
        found.append(LoginFile(on_machine, "docker", machinelogins.read))
    return found


def _podman_paths() -> list[str]:
    if chosen := os.environ.get("REGISTRY_AUTH_FILE"):
        return [chosen]
    lasting = f"{os.environ.get('XDG_CONFIG_HOME') or '~/.config'}/containers/auth.json"
    if runtime_folder := os.environ.get("XDG_RUNTIME_DIR"):
        return [f"{runtime_folder}/containers/auth.json", lasting]
    user = privileges.outer_user() if _is_mapped_to_root() else os.geteuid()
    # Rootless Podman sets the variable to the first of these by itself. Skopeo does not.
    return [f"/run/user/{user}/containers/auth.json", f"/run/containers/{user}/auth.json", lasting]


def _is_mapped_to_root() -> bool:
    """Return whether this is a plain user's process, which is root only in its cluster's user namespace."""
    return os.geteuid() == 0 and os.path.isdir(_MACHINES_RUN) and privileges.outer_user() != 0


def find(login_files: Sequence[LoginFile], name: str, problems: list[str]) -> Iterator[Login]:
    """Yield the distinct logins for ``name``, which is ``REGISTRY[/REPOSITORY]``. Blocks while a helper runs.

    A file or a helper that cannot be used is skipped, logged, and described in ``problems``.
    """

    def report(problem: str) -> None:
        log.warning("%s", problem)
        problems.append(problem)

    registry = name.partition("/")[0]
    seen = []
    for file in login_files:
        try:
            config = gostructs.loads(file.read(file.path), _CONFIG)
            try:
                login = _from_helper(file, config, registry)
            except _HelperError as error:
                report(f"cannot get the login for {registry} from {error}")
                login = None
            login = login or _from_file(file, config.get("auths") or {}, name)
        except FileNotFoundError, NotADirectoryError:
            continue
        except (OSError, ValueError, AttributeError, TypeError) as error:
            is_in_closed_folder = isinstance(error, OSError) and not os.path.exists(
                file.path
            )  # such as root's /run/containers
            if not is_in_closed_folder:
                report(f"{file.path} has no usable logins: {error}")
            continue
        if login and login.credentials not in seen:
            seen.append(login.credentials)
            yield login


def _from_file(file: LoginFile, auths: dict[str, Any], name: str) -> Login | None:
    """Return the most specific login: Podman also stores them for a repository, and for each namespace above it."""
    parts = name.split("/")
    scopes = ["/".join(parts[:length]) for length in range(len(parts), 0, -1)]
    aliases = [key for key in auths if _registry_of(key) == parts[0]]
    for key in (*scopes, *aliases):
        entry = auths.get(key) or {}
        scope = key if key in scopes else parts[0]
        if token := entry.get("identitytoken"):
            return Login({"identitytoken": token}, file, scope)
        if encoded := entry.get("auth"):
            user, _, password = base64.b64decode(encoded).decode().partition(":")
            return Login({"username": user, "password": password}, file, scope)
    return None


def _registry_of(key: str) -> str:
    """Return the registry that a key stands for. Older versions of Docker, and some clouds' tools, write a URL."""
    if key.startswith(_HUB) and key != _HUB:  # Docker keeps the tokens of its web login there, which pull nothing
        return ""
    host = key.partition("://")[2].partition("/")[0] or key
    return "docker.io" if host in _HUB_HOSTS else host


def _from_helper(file: LoginFile, config: dict[str, Any], registry: str) -> Login | None:
    """Ask the registry's credential helper for its login. Return None if there is none. Raises _HelperError."""
    server = _HUB if (file.program, registry) == ("docker", "docker.io") else registry
    helper = (config.get("credHelpers") or {}).get(server, config.get("credsStore"))
    if not helper:
        return None
    program = f"docker-credential-{helper}"
    try:
        credentials = _run_helper(program, server)
    except _HelperError as error:
        raise _HelperError(f"{program}, which {file.path} names: {error}") from None
    return Login(credentials, file, registry, program) if credentials else None


def _run_helper(program: str, server: str) -> dict[str, str] | None:
    path = shutil.which(program)
    if path is None:
        raise _HelperError("it is not on the PATH; install it, or remove it from that file")
    command = [path, "get"]
    if _is_mapped_to_root():
        command = [sys.executable, "-I", "-S", str(Path(__file__).with_name("asuser.py")), *command]
    try:
        result = programs.run(command, stdin=server.encode(), timeout=_HELPER_SECONDS)
    except OSError as error:
        raise _HelperError(str(error)) from None
    if result.code:
        message = " ".join((result.stdout + result.stderr).decode(errors="replace").split())
        if _NOT_FOUND in message:
            return None
        raise _HelperError(message if result.timed_out else f"exit code {result.code}: {message[:_MAX_MESSAGE]}")
    try:
        fields = gostructs.loads(result.stdout, gostructs.fields("Username", "Secret"))
        user = fields["Username"]
        secret = fields["Secret"]
    except ValueError, LookupError, TypeError:
        raise _HelperError("its output is not JSON with Username and Secret") from None
    if not secret:
        return None
    return {"identitytoken": secret} if user == _TOKEN_USER else {"username": user, "password": secret}
