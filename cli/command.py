"""The decorators that declare a function as an ``mk8s`` command. Upstream: ``cobra.Command``.

:mod:`cli.registry` names the module that declares each command. A function may serve several, with a decorator each.
"""

from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any, Concatenate, NamedTuple

from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.flags import Options

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session


class Command(NamedTuple):
    """A declared command. :func:`declare` and :func:`declare_local` explain the fields."""

    name: str
    function: Callable[..., Any]
    options_type: type[Options]
    usage: str
    flag_error_code: int
    examples: str = ""
    description: str = ""
    is_local: bool = False
    keeps_unknown_flags: bool = False
    parses_flags: bool = True


#: The commands of the modules that have been imported, by name.
DECLARED: dict[str, Command] = {}


def declare[GlobalT: GlobalOptions, ResultT: Awaitable[int], **P](
    name: str, options_type: type[GlobalT], *, usage: str = "", examples: str = "", flag_error_code: int = 1
) -> Callable[
    [Callable[Concatenate[Session, GlobalT, P], ResultT]], Callable[Concatenate[Session, GlobalT, P], ResultT]
]:
    """Declare an ``async (session, options) -> exit code`` as a command with kubectl's global flags and kuberc.

    ``usage`` follows the name in the help, and also tells shell completion what to offer. ``flag_error_code`` is the
    exit code for flags that cannot be parsed.
    """

    def register(function: Any) -> Any:
        DECLARED[name] = Command(name, function, options_type, usage, flag_error_code, examples)
        return function

    return register


def declare_local[LocalT: Options](
    name: str,
    options_type: type[LocalT],
    description: str,
    *,
    usage: str = "",
    flag_error_code: int = 1,
    keeps_unknown_flags: bool = False,
    parses_flags: bool = True,
) -> Callable[[Callable[[LocalT], int]], Callable[[LocalT], int]]:
    """Declare an ``(options) -> exit code`` as a command without a session, global flags or kuberc.

    Its options declare its positional arguments too, and it raises FlagError for flags that do not fit together.
    ``description`` opens its help. With ``keeps_unknown_flags``, it gets those and any other arguments in
    ``options.words``. Without ``parses_flags``, it stands in for another program, and gets only ``options.argv``.
    """

    def register(function: Callable[[LocalT], int]) -> Callable[[LocalT], int]:
        DECLARED[name] = Command(
            name,
            function,
            options_type,
            usage,
            flag_error_code,
            description=description,
            is_local=True,
            keeps_unknown_flags=keeps_unknown_flags,
            parses_flags=parses_flags,
        )
        return function

    return register
