"""``mk8s certificate approve`` and ``deny``. Upstream: ``kubectl/pkg/cmd/certificates``."""

from datetime import UTC, datetime
from typing import NamedTuple

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import FilenameFlags, PrintFlags
from minik8s.cli.resource import builder, writer
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError


class _Decision(NamedTuple):
    verb: str
    condition_type: str
    opposite_type: str


_APPROVE = _Decision("approve", "Approved", "Denied")
_DENY = _Decision("deny", "Denied", "Approved")


class CertificateOptions(FilenameFlags, PrintFlags):
    force: bool = flags.boolean("add the condition even if the request already has it")


@declare("certificate approve", CertificateOptions, usage="(-f FILENAME | NAME)")
@declare("certificate deny", CertificateOptions, usage="(-f FILENAME | NAME)")
async def approve_or_deny(session: Session, options: CertificateOptions) -> int:
    """Approve or deny CertificateSigningRequests, depending on the command's name."""
    decision = _APPROVE if options.command.endswith("approve") else _DENY
    if not (options.words or options.filename or options.kustomize):
        raise CliError("one or more CSRs must be specified as <name> or -f <filename>")
    writer.check(options)
    words = [name if "/" in name else f"certificatesigningrequests/{name}" for name in options.words]

    failures = Failures()
    for item in await builder.select(session, options, words, failures=failures):
        try:
            await _decide(session, options, item, decision)
        except (ApiError, CliError) as error:
            failures.add(error)
    return failures.report()


async def _decide(session: Session, options: CertificateOptions, item: builder.Info, decision: _Decision) -> None:
    if item.resource.kind != "CertificateSigningRequest":
        raise CliError(
            f"can only handle CertificateSigningRequest.certificates.k8s.io objects, got {item.resource.kind}"
        )
    status = item.obj.get("status") or {}
    conditions = status.get("conditions") or []
    types = {condition["type"] for condition in conditions}
    if decision.opposite_type in types:
        raise CliError(f'certificate signing request "{item.name}" is already {decision.opposite_type}')
    added = [] if decision.condition_type in types else [_condition(decision)]
    if added or options.force:
        changed = {**item.obj, "status": {**status, "conditions": conditions + added}}
        item.object = await writer.send(session, options, "PUT", item, changed, subresource="approval")
    writer.report(options, item.label, decision.condition_type.lower(), item.obj)


def _condition(decision: _Decision) -> dict[str, str]:
    return {
        "type": decision.condition_type,
        "status": "True",
        "reason": f"Kubectl{decision.verb.capitalize()}",
        "message": f"This CSR was {decision.condition_type.lower()} by kubectl certificate {decision.verb}.",
        "lastUpdateTime": datetime.now(UTC).isoformat(timespec="seconds").replace("+00:00", "Z"),
    }
