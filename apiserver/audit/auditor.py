"""Applies the audit policy to requests, and builds the audit backends from the ``--audit-*`` flags."""

from collections.abc import Sequence

from minik8s.apiserver.audit import policy
from minik8s.apiserver.audit.event import AuditContext, Backend
from minik8s.apiserver.audit.log import LogFile
from minik8s.apiserver.audit.webhook import BatchingWebhookBackend
from minik8s.apiserver.authorization.action import action_of
from minik8s.apiserver.options import Options
from minik8s.apiserver.request import Request
from minik8s.apiserver.webhooks.generic import GenericWebhook
from minik8s.util.world import current_world


class PolicyAuditor:
    """Starts an audit context for each request that the policy wants logged."""

    def __init__(self, rules: policy.Policy, backends: Sequence[Backend]) -> None:
        self._policy = rules
        self._backends = backends
        self._buffered = [backend for backend in backends if isinstance(backend, BatchingWebhookBackend)]

    def begin(self, request: Request) -> AuditContext | None:
        """Return the request's audit context, or None if its audit level is ``None``. Call before impersonation."""
        action = action_of(request)
        decision = self._policy.decide(request.user, action)
        if decision.level == policy.NONE:
            return None
        return AuditContext(request, request.user, action, decision, current_world().time(), self._backends)

    def stop_batching(self) -> None:
        for backend in self._buffered:
            backend.stop_batching()

    async def shutdown(self, seconds: float) -> None:
        for backend in self._buffered:
            await backend.shutdown(seconds)


def from_options(options: Options) -> PolicyAuditor:
    """Read the policy and open the backends. Raises ValueError for an invalid policy or an unwritable log file."""
    rules = policy.read(options.audit_policy_file)
    backends: list[Backend] = [_log_file(options)] if options.audit_log_path else []
    if options.audit_webhook_config_file:
        webhook = GenericWebhook("--audit-webhook-config-file", options.audit_webhook_config_file)
        max_wait = options.audit_webhook_batch_max_wait
        backends.append(BatchingWebhookBackend(webhook, options.audit_webhook_batch_max_size, max_wait))
    return PolicyAuditor(rules, backends)


def _log_file(options: Options) -> LogFile:
    try:
        return LogFile(
            options.audit_log_path,
            limit=options.audit_log_maxsize,
            backups=options.audit_log_maxbackup,
            days=options.audit_log_maxage,
        )
    except OSError as error:
        raise ValueError(f"--audit-log-path: {error}") from None
