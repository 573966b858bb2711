"""Reads a user's aliases, default flags and credential plugin policy. Upstream: ``kubectl/pkg/kuberc``."""

import os
import shutil
from typing import Any

from minik8s.cli.flags import Options, accepted_flags
from minik8s.cli.util.errors import CliError, print_error
from minik8s.util.formats import reader
from minik8s.util.formats.shapes import mismatch

type Preference = dict[str, Any]

API_VERSION = "kubectl.config.k8s.io/v1beta1"
POLICIES = ("AllowAll", "DenyAll", "Allowlist")
_ALPHA_VERSION = "kubectl.config.k8s.io/v1alpha1"
_LOG_LEVEL = 5
_OPTIONS = [{"name": str, "default": str}]
_ENTRY = {"command": str, "options": _OPTIONS, "flags": _OPTIONS}
_SHAPE = {
    "apiVersion": str,
    "kind": str,
    "defaults": [_ENTRY],
    "overrides": [_ENTRY],
    "aliases": [{**_ENTRY, "name": str, "prependArgs": [str], "appendArgs": [str]}],
    "credentialPluginPolicy": str,
    "credentialPluginAllowlist": [{"command": str, "name": str}],
}


def path_of(flag: str) -> str:
    """Return the file that ``--kuberc`` or ``$KUBERC`` names, else the default one; nothing with ``KUBERC=off``."""
    variable = os.environ.get("KUBERC", "")
    if variable == "off" and flag:
        raise CliError("KUBERC=off and passing kuberc flag are mutually exclusive")
    return "" if variable == "off" else flag or variable or os.path.expanduser("~/.kube/kuberc")


def documents(path: str) -> list[Any]:
    try:
        return [document.value for document in reader.documents(reader.read_bytes(path), path) if document.value]
    except reader.ReadError as error:
        remedy = "; correct the file or remove it" if os.path.exists(path) else ""
        raise CliError(f"kuberc: {error}{remedy}") from None


def choose(candidates: list[Any], path: str) -> Preference:
    """Return the first document in a version that we know, since one file may serve several releases of kubectl."""
    for document in candidates:
        is_preference = isinstance(document, dict) and document.get("kind") == "Preference"
        if is_preference and document.get("apiVersion") in (API_VERSION, _ALPHA_VERSION):
            if problem := mismatch(document, _SHAPE):
                raise CliError(f"kuberc: {path}: {problem}")
            return document
    raise CliError(f"kuberc: no valid preferences found in {path}: it needs a Preference of {API_VERSION}")


def load(flag: str, verbosity: int) -> Preference:
    """Return the preferences in force. As in kubectl, an unreadable file is only a warning unless it was named."""
    if os.environ.get("KUBECTL_KUBERC", "").lower() == "false" or not (path := path_of(flag)):
        return {}
    try:
        candidates = documents(path)
        preference = choose(candidates, path) if candidates else {}
    except CliError as error:
        if flag or os.environ.get("KUBERC"):
            raise
        print_error(f"Warning: {error}; no preferences are applied")
        return {}
    if not preference and verbosity >= _LOG_LEVEL:
        print_error(f"kuberc: no preferences found in {path}")
    for field in sorted(preference.keys() - _SHAPE.keys()):
        print_error(f'kuberc: ignoring strict decoding error in {path}: unknown field "{field}"')
    validate(preference)
    return preference


def validate(preference: Preference) -> None:
    names = [alias.get("name") or "" for alias in preference.get("aliases") or ()]
    for name in names:
        if not (name.isascii() and name.isalpha()) or names.count(name) > 1:
            raise CliError(f'kuberc: invalid alias name "{name}": it must be unique, and have only letters')
    policy = preference.get("credentialPluginPolicy") or "AllowAll"
    if policy not in POLICIES:
        raise CliError(f'kuberc: credentialPluginPolicy "{policy}" is not one of {", ".join(POLICIES)}')
    if (policy == "Allowlist") != bool(preference.get("credentialPluginAllowlist")):
        raise CliError("misconfigured credential plugin allowlist: the policy Allowlist needs one, and no other does")


def set_defaults(entry: dict[str, Any], options: Options) -> None:
    """Set the options of an alias, or of a command's defaults, that the command line did not. Raises FlagError too."""
    by_name = {flag.name: flag for flag in accepted_flags(type(options))}
    typed = set(options.given)
    for option in entry.get("options") or entry.get("flags") or ():
        flag = by_name.get(option.get("name"))
        if flag is None:
            raise CliError(f"kuberc: invalid flag {option.get('name')} for command {entry.get('command')}")
        if flag.name not in typed:
            flag.assign(options, option.get("default") or "")


def check_credential_plugin(preference: Preference, program: str) -> None:
    """Raise CliError unless the policy lets a kubeconfig run this program."""
    policy = preference.get("credentialPluginPolicy")
    if policy == "DenyAll":
        raise CliError(f'the credential plugin "{program}" may not run: the policy in your kuberc is DenyAll')
    if policy == "Allowlist":
        names = [entry.get("command") or entry.get("name") or "" for entry in preference["credentialPluginAllowlist"]]
        if (shutil.which(program) or program) not in [shutil.which(name) or name for name in names]:
            raise CliError(f'"{program}" is not permitted by the credential plugin allowlist in your kuberc')
