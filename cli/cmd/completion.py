"""Shell completion, from the command table and the cluster."""

from __future__ import annotations

import os
import sys
from typing import TYPE_CHECKING, Any

from minik8s.cli.cmd.config import Kubeconfig
from minik8s.cli.cmd.plugin import plugins as plugins
from minik8s.cli.flags import flags_of, parse
from minik8s.cli.table import COMMANDS, CONNECTION, find, subcommands_of
from minik8s.cli.util.errors import UsageError
from minik8s.cli.util.session import Session, execute

if TYPE_CHECKING:
    from minik8s.cli.options.commands import CompletionOptions
    from minik8s.cli.options.shared import GlobalOptions


#: Each script calls ``mk8s __complete`` with the words typed so far. That prints one candidate per line, with a tab
#: before its description.
SCRIPTS = {
    "bash": """_mk8s() {
    local IFS=$'\\n' cur=${COMP_WORDS[COMP_CWORD]}
    COMPREPLY=($(mk8s __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null | cut -f1))
    [ ${#COMPREPLY[@]} -gt 0 ] || COMPREPLY=($(compgen -f -- "$cur"))
}
complete -o nosort -F _mk8s mk8s ./mk8s""",
    "zsh": """#compdef mk8s
_mk8s() {
    local -a found
    found=("${(@f)$(mk8s __complete "${(@)words[2,CURRENT]}" 2>/dev/null | sed 's/:/\\\\:/g; s/\\t/:/')}")
    if [ -n "$found[1]" ]; then _describe mk8s found; else _files; fi
}
compdef _mk8s mk8s""",
    "fish": """function __mk8s_complete
    set -l words (commandline -opc) (commandline -ct)
    mk8s __complete $words[2..-1] 2>/dev/null
end
complete -c mk8s -f -a '(__mk8s_complete)'""",
}


async def script(session: Session, options: CompletionOptions) -> int:
    if not options.words:
        raise UsageError("Shell not specified.")
    if len(options.words) > 1:
        raise UsageError("Too many arguments. Expected only the shell type.")
    if options.words[0] not in SCRIPTS:
        raise UsageError(f'Unsupported shell type "{options.words[0]}".')
    print(SCRIPTS[options.words[0]])
    return 0


def complete(arguments: list[str]) -> int:
    """Print the completions of the last argument, for ``mk8s __complete WORD... PREFIX``. Errors are suppressed."""
    *before, prefix = arguments or [""]
    name, rest = find(before)
    command = COMMANDS.get(name)
    global_flags = "" if command and command.takes_argv else CONNECTION
    flags = flags_of(global_flags + ((command.flags or "") if command else ""))
    if prefix.startswith("-"):
        _print_candidates([(f"--{flag.name}", flag.help) for flag in sorted(flags)], prefix)
    elif command is None or (subcommands_of(name) and not rest):
        listed = subcommands_of(name if command else "")
        _print_candidates([(candidate.name.rpartition(" ")[2], candidate.summary) for candidate in listed], prefix)
    if command is None or command.takes_argv or prefix.startswith("-") or not command.function:
        return 0

    async def complete_argument(session: Session, options: GlobalOptions) -> int:
        words = await _argument_candidates(session, command.usage, options)
        _print_candidates([(word, "") for word in words], prefix)
        return 0

    try:
        options = parse(flags, rest)
    except Exception:
        return 0
    sys.stderr = open(os.devnull, "w")  # noqa: SIM115
    execute(complete_argument, options)
    return 0


def _print_candidates(candidates: list[tuple[str, str]], prefix: str) -> None:
    for word, description in candidates:
        if word.startswith(prefix):
            print(f"{word}\t{description}" if description else word)


async def _argument_candidates(session: Session, usage: str, options: GlobalOptions) -> list[str]:
    """Return the resource types, object names or contexts that the command's usage line expects next."""
    words: list[str] = options.words
    before_flags = usage.split("--")[0]
    placeholder = next((word for word in ("POD", "NODE", "CONTEXT", "TYPE", "RESOURCE") if word in before_flags), "")
    if placeholder == "CONTEXT":
        return [entry["name"] for entry in Kubeconfig(options).entries("contexts")]
    if placeholder in ("POD", "NODE"):
        return [] if words else await _names(session, f"{placeholder.lower()}s")
    if not placeholder:
        return []
    if words:
        return await _names(session, words[0]) if "/" not in words[0] else []
    resources: list[Any] = await session.mapper.resources()
    return sorted(
        {
            resource.plural if not resource.group else f"{resource.plural}.{resource.group}"
            for resource in resources
            if "list" in resource.verbs
        }
    )


async def _names(session: Session, kind: str) -> list[str]:
    resource = await session.mapper.resolve(kind)
    listed = await resource.at(session.client).list(resource.in_namespace(session.namespace))
    return [item["metadata"]["name"] for item in listed["items"]]
