"""``mk8s kuberc``: shows and edits the user's preferences. Upstream: ``kubectl/pkg/cmd/kuberc``."""

import os
from pathlib import Path
from typing import Any

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions, PrintFlags
from minik8s.cli.printers import printing
from minik8s.cli.util import kuberc
from minik8s.cli.util.errors import CliError
from minik8s.cli.util.session import Session, require
from minik8s.util.host import userfile

#: ``--section`` -> the flags that belong to it.
_SECTIONS = {
    "defaults": {"command", "option"},
    "aliases": {"command", "option", "name", "prependarg", "appendarg"},
    "credentialplugin": {"policy", "allowlist-entry"},
}
_EMPTY = {"apiVersion": kuberc.API_VERSION, "kind": "Preference"}


def _path(session: Session) -> str:
    if path := kuberc.path_of(session.options.kuberc):
        return path
    raise CliError("KUBERC is disabled via KUBERC=off environment variable")


class KubercViewOptions(PrintFlags):
    output: str = flags.string("output format: json, yaml or jsonpath=...", default="yaml", short="o")


@declare("kuberc view", KubercViewOptions)
async def view(session: Session, options: KubercViewOptions) -> int:
    path = _path(session)
    if not os.path.exists(path):
        raise CliError(f"kuberc file not found at {path}; 'mk8s kuberc set' creates it")
    preference = kuberc.choose(kuberc.documents(path) or [_EMPTY], path)
    printing.print_with_flags(options, [{"aliases": [], "defaults": [], **preference}], [], as_list=False)
    return 0


class KubercSetOptions(GlobalOptions):
    allowlist_entry: list[str] = flags.string_slice(
        "with --policy=Allowlist: a plugin that may run, as command=PROGRAM"
    )
    appendarg: list[str] = flags.string_array("a word that the alias adds at the end; may be repeated")
    command_: str = flags.string("the command that gets the defaults, or that the alias runs")
    name: str = flags.string("name of the alias")
    option: list[str] = flags.string_array("a default, as FLAG=VALUE; may be repeated")
    overwrite: bool = flags.boolean("change the entry if it exists")
    policy: str = flags.string("which credential plugins may run: AllowAll, DenyAll or Allowlist")
    prependarg: list[str] = flags.string_array("a word that the alias adds right after the command; may be repeated")
    section: str = flags.string("what to store: aliases, defaults or credentialplugin")


@declare(
    "kuberc set",
    KubercSetOptions,
    usage="--section=SECTION",
    examples="mk8s kuberc set --section=aliases --name=pods --command=get --prependarg=pods --option=output=wide",
)
async def set_entry(session: Session, options: KubercSetOptions) -> int:
    """Add or change one entry, keeping the file's other entries and documents."""
    require(options, "section")
    path = _path(session)
    if options.section not in _SECTIONS:
        raise CliError(f'--section must be "defaults", "aliases", or "credentialplugin", got: {options.section}')
    foreign = {flag for flags in _SECTIONS.values() for flag in flags} - _SECTIONS[options.section]
    if misplaced := options.given & foreign:
        raise CliError(f"--{min(misplaced)} should not be specified when --section={options.section}")
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    with userfile.locked(path):
        userfile.write(Path(path), _edited(path, options).encode())
    print(f"Updated {path}")
    return 0


def _edited(path: str, options: KubercSetOptions) -> str:
    """Return the file's text after the change."""
    documents = (kuberc.documents(path) if os.path.exists(path) else []) or [dict(_EMPTY)]
    preference = kuberc.choose(documents, path)
    if preference["apiVersion"] != kuberc.API_VERSION:
        raise CliError(f"{path} is in an older format; edit it by hand, or convert it to {kuberc.API_VERSION}")
    if options.section == "credentialplugin":
        _set_policy(preference, options)
    else:
        _set_command(preference, options)
    kuberc.validate(preference)
    return "---\n".join(map(printing.dump_yaml, documents))


def _set_command(preference: kuberc.Preference, options: KubercSetOptions) -> None:
    """Set an alias or a command's defaults. An overwritten entry keeps the fields that no flag gives."""
    is_alias = options.section == "aliases"
    if is_alias and not options.name:
        raise CliError("--name is required when --section=aliases")
    if not options.command_:
        raise CliError("--command is required when --section=aliases or --section=defaults")
    fields: dict[str, Any] = {
        "name": options.name,
        "command": options.command_,
        "options": [_option(text) for text in options.option],
        "prependArgs": options.prependarg,
        "appendArgs": options.appendarg,
    }
    key = "name" if is_alias else "command"
    entries = preference.get(options.section) or []
    entry: dict[str, Any] = next((entry for entry in entries if entry.get(key) == fields[key]), {})
    if not entry:
        preference[options.section] = [*entries, entry]
    elif not options.overwrite:
        conflict = 'alias "{}" already exists' if is_alias else 'defaults for command "{}" already exist'
        raise CliError(f"{conflict.format(fields[key])}, use --overwrite to replace")
    entry |= {field: value for field, value in fields.items() if value}


def _option(text: str) -> dict[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise CliError(f'invalid option format "{text}", expected flag=value')
    return {"name": name.lstrip("-"), "default": value}


def _set_policy(preference: kuberc.Preference, options: KubercSetOptions) -> None:
    if not options.policy:
        raise CliError("--policy is required when --section=credentialplugin")
    if options.policy not in kuberc.POLICIES:
        raise CliError(f'--policy must be  "AllowAll", "DenyAll", or "Allowlist", got: {options.policy}')
    if (options.policy == "Allowlist") != bool(options.allowlist_entry):
        rule = "may only be used" if options.allowlist_entry else "is required"
        raise CliError(f"--allowlist-entry {rule} when --section=credentialplugin and --policy=Allowlist")
    preference["credentialPluginPolicy"] = options.policy
    preference.pop("credentialPluginAllowlist", None)
    if options.allowlist_entry:
        preference["credentialPluginAllowlist"] = [_allowlist_entry(text) for text in options.allowlist_entry]


def _allowlist_entry(text: str) -> dict[str, str]:
    field, equals, value = text.partition("=")
    if not equals:
        raise CliError(f'improperly formatted allowlist entry: "{text}"')
    if field == "name":
        raise CliError('allowlist entry field "name" is deprecated, use "command" instead')
    if field != "command":
        raise CliError(f'unrecognized allowlist entry field: "{field}"')
    if not value.strip():
        raise CliError('empty value in allowlist entry for field "command"')
    return {"command": value}
