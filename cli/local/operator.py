"""``mk8s operator check``: runs :mod:`minik8s.operatorcheck.command`, and turns its errors into an exit code."""

from typing import TYPE_CHECKING

from minik8s.apimachinery.meta import Object
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.resource import manifests
from minik8s.cli.util.errors import CliError, print_error
from minik8s.operatorcheck import CheckError, command
from minik8s.util.formats.printable import printable

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session

_EXIT_NOT_CHECKED = 2
#: Global flags that would suggest that the check uses an existing cluster.
_CLUSTER_FLAGS = ("kubeconfig", "context", "cluster", "cluster-name", "server")


class OperatorCheckOptions(GlobalOptions):
    setup: list[str] = flags.string_array(
        "manifests or a kustomization to apply before the operator starts; may be repeated"
    )
    apply: list[str] = flags.string_array(
        "the samples, which are created, changed field by field, and deleted; may be repeated"
    )
    steps: str = flags.string("file with the steps to take instead, after the samples are created")
    deployment: str = flags.string("the setup's Deployment that is the operator (default: the one with a role binding)")
    accept: str = flags.string("file with the identities of findings that do not fail the check")
    budget: float = flags.duration("how long the check may take", default="5m")
    resume: str = flags.string("an earlier report of --json; explore only the fault points that have not passed there")
    settle: float = flags.duration(
        "how long nothing must change until the operator counts as done with a step", default="5s"
    )
    timeout: float = flags.duration("how long the operator gets to recover from a fault", default="70s")
    jobs: int = flags.integer("runs at a time (default: three for each CPU)")
    seed: int = flags.integer(
        "decides the order of the fault points, and which writes fail with 500 and which with 503"
    )
    only: list[str] = flags.string_array(
        "check only this fault point, as a report names it, or none with 'undisturbed'; may be repeated"
    )
    host_network: bool = flags.boolean("let COMMAND use this machine's network, one run at a time")
    in_cluster: bool = flags.boolean("give COMMAND a Pod's token and $KUBERNETES_SERVICE_HOST even with --host-network")
    json: str = flags.string("file to write the report to as JSON")
    junit: str = flags.string("file to write the report to as JUnit XML")


@declare(
    "operator check",
    OperatorCheckOptions,
    usage="[-- COMMAND [ARGUMENT...]]",
    examples="""
    mk8s operator check --setup config/crd --apply config/samples -- ./bin/manager
    mk8s operator check --setup config/default --apply config/samples -- ./bin/manager   # with webhooks and RBAC
    mk8s operator check --setup config/default --apply config/samples --junit check.xml  # run the Deployment's image
    """,
    flag_error_code=2,  # 1 means findings
)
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
