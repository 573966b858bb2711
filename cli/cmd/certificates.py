"""``mk8s certificate approve`` and ``deny``. Upstream: ``kubectl/pkg/cmd/certificates``."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING

from minik8s.cli.resource import builder, writer
from minik8s.cli.util.errors import CliError, Failures
from minik8s.cli.util.session import Session
from minik8s.kubeclient.rest import ApiError

if TYPE_CHECKING:
    from minik8s.cli.options.commands import CertificateOptions


async def approve_or_deny(session: Session, options: CertificateOptions) -> int:
    """Approve or deny CertificateSigningRequests, depending on the command's name."""
    approve = options.command.endswith("approve")
    if not (options.words or options.filename or options.kustomize):
        raise CliError("one or more CSRs must be specified as <name> or -f <filename>")
    words = ["certificatesigningrequests", *options.words] if options.words else []
    failures = Failures()
    kind, other, done = ("Approved", "Denied", "approved") if approve else ("Denied", "Approved", "denied")
    for item in await builder.select(session, options, words, failures=failures):
        conditions = (item.found.get("status") or {}).get("conditions") or []
        if any(condition["type"] == other for condition in conditions):
            raise CliError(f"certificate signing request {item.name} is already {other.lower()}")
        if options.force or not any(condition["type"] == kind for condition in conditions):
            now = datetime.now(UTC).isoformat(timespec="seconds").replace("+00:00", "Z")
            condition = {"type": kind, "status": "True", "reason": f"Kubectl{'Approve' if approve else 'Deny'}"}
            condition |= {"message": f"This CSR was {done} by kubectl certificate {'approve' if approve else 'deny'}."}
            condition |= {"lastUpdateTime": now}
            changed = {
                **item.found,
                "status": {**(item.found.get("status") or {}), "conditions": [*conditions, condition]},
            }
            try:
                item.object = await item.resource.at(session.client).update(changed, subresource="approval")
            except ApiError as error:
                failures.add(error)
                continue
        writer.report(options, item.label, done, item.found)
    return failures.report()
