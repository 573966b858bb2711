"""``mk8s operator check``: runs :mod:`minik8s.operatorcheck.command`, and turns its errors into an exit code."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError, print_error
from minik8s.operatorcheck import CheckError, command
from minik8s.util.formats.printable import printable

if TYPE_CHECKING:
    from minik8s.cli.options.commands import OperatorCheckOptions
    from minik8s.cli.util.session import Session

_EXIT_NOT_CHECKED = 2
#: Global flags that would suggest that the check uses an existing cluster.
_CLUSTER_FLAGS = ("kubeconfig", "context", "cluster", "cluster-name", "server")


async def check(session: Session, options: OperatorCheckOptions) -> int:
    """Check an operator. Return 1 if there are findings, 2 if it could not be checked, and 130 if interrupted."""
    try:
        _check_arguments(options)
        return command.run(options, _read_manifests)
    except command.ERRORS as error:
        lines = str(error).expandtabs().splitlines()
        print_error("error: " + "\n".join(map(printable, lines)))
        if isinstance(error, command.InvalidOptions):
            print_error("See 'mk8s operator check -h' for help and examples")
        return _EXIT_NOT_CHECKED


def _check_arguments(options: OperatorCheckOptions) -> None:
    if options.words and options.before_dash != 0:
        raise command.InvalidOptions(f"unexpected argument {options.words[0]}: the operator's command goes after --")
    for flag in _CLUSTER_FLAGS:
        if flag in options.given:
            raise command.InvalidOptions(f"--{flag} has no use here: the check starts clusters of its own")


def _read_manifests(path: str) -> list[Object]:
    try:
        return manifests.read([path])
    except CliError as error:
        raise CheckError(str(error)) from None
