"""Shell completion, from the commands' declarations and the cluster."""

import os
import sys
from typing import Any

from minik8s.cli.cmd.config import Kubeconfig
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import FlagError, declared_flags, parse
from minik8s.cli.registry import MODULES, SUMMARIES, find, load, subcommands_of
from minik8s.cli.util.errors import UsageError
from minik8s.cli.util.session import Session, execute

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


@declare("completion", GlobalOptions, usage="SHELL", examples="mk8s completion bash >> ~/.bashrc")
async def script(session: Session, options: GlobalOptions) -> int:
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
    command = load(name) if name in MODULES else None
    if prefix.startswith("-"):
        accepted = declared_flags(command.options_type if command else GlobalOptions)
        _print_candidates(sorted({f"--{flag.name}": flag.help for flag in accepted}.items()), prefix)
    elif not name or not rest:
        _print_candidates([(other.rpartition(" ")[2], SUMMARIES[other]) for other in subcommands_of(name)], prefix)
    if command is None or command.is_local or prefix.startswith("-"):
        return 0

    async def complete_argument(session: Session, options: GlobalOptions) -> int:
        words = await _argument_candidates(session, command.usage, options)
        _print_candidates([(word, "") for word in words], prefix)
        return 0

    try:
        options = parse(command.options_type, rest)
    except FlagError:
        return 0
    assert isinstance(options, GlobalOptions)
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
