"""The server's filters with an audit log beside them: the same application, which tells what happens at four places."""

import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from minik8s.apimachinery.errors import StatusError
from minik8s.apiserver.app import App
from minik8s.apiserver.audit import policy
from minik8s.apiserver.audit.event import AuditContext
from minik8s.apiserver.audit.log import LogFile
from minik8s.apiserver.audit.webhook import EventPoster
from minik8s.apiserver.authorization.action import action_of
from minik8s.apiserver.context import Context
from minik8s.apiserver.genericwebhook import GenericWebhook
from minik8s.apiserver.options import Options
from minik8s.apiserver.pieces import whole
from minik8s.apiserver.request import Receive, Request, Scope, Send
from minik8s.apiserver.response import JSON, Response, Stream
from minik8s.apiserver.user import User
from minik8s.componentbase.world import here

log = logging.getLogger(__name__)
_STORY = "audit"
_SWITCHED = 101


class AuditedApp(App):
    def __init__(self, context: Context, rules: policy.Policy, logs: Sequence[LogFile | EventPoster]) -> None:
        super().__init__(context)
        self._policy, self._logs = rules, logs

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        scope["received"] = here().time()
        try:
            await super().__call__(scope, receive, send)
        finally:
            story: AuditContext | None = scope.get(_STORY)
            if story is not None:
                self._tell(story, "ResponseComplete")

    async def _answer(self, request: Request) -> Response | Stream | None:
        answer = await super()._answer(request)
        # Without a story nobody was recognized: that is written, too.
        story = self._begun(request, User(""))
        if story is None:
            return answer
        if answer is None:
            story.status = story.status or _SWITCHED
            return None
        story.status = answer.status
        answer.headers = [*answer.headers, (b"audit-id", story.id.encode("latin-1"))]
        if isinstance(answer, Stream):
            self._tell(story, "ResponseStarted")
        elif story.wants_response and answer.content_type == JSON:
            story.answered = whole(answer.body)
        return answer

    def _judge(self, request: Request) -> None:
        story = self._begun(request, request.user)
        try:
            super()._judge(request)
        except StatusError as refusal:
            if story is not None and refusal.code == 403:
                story.record_decision(False, self._reason(request))
            raise
        if story is not None:
            story.record_decision(True, self._reason(request))

    def _front_app(self) -> Any:
        """Discovery, health and so on answer by themselves: what they say is heard on its way."""
        front = super()._front_app()

        async def heard(scope: Scope, receive: Receive, send: Send) -> None:
            story: AuditContext | None = scope.get(_STORY)

            async def hear(message: Any) -> None:
                if story is not None and message["type"] == "http.response.start":
                    story.status = message["status"]
                    message["headers"] = [*message["headers"], (b"audit-id", story.id.encode("latin-1"))]
                await send(message)

            await front(scope, receive, hear)

        return heard

    def _begun(self, request: Request, user: User) -> AuditContext | None:
        """The request's story, None when the policy wants none. The first to ask begins it."""
        scope = request.scope
        if _STORY not in scope:
            action = action_of(request)
            if action.verb == "list" and request.flag("watch"):
                action = replace(action, verb="watch")
            decision = self._policy.decide(user, action)
            scope[_STORY] = None
            if decision.level != policy.NONE:
                scope[_STORY] = AuditContext(request, user, action, decision, scope["received"])
                request.receive = scope[_STORY].capture_body(request.receive)
                self._tell(scope[_STORY], "RequestReceived")
        story: AuditContext | None = scope[_STORY]
        return story

    def _reason(self, request: Request) -> str:
        return self._context.authorizer.decide(request.user, action_of(request))[1]

    def _tell(self, story: AuditContext, stage: str) -> None:
        if stage in story.decision.omitted:
            return
        for each in self._logs:
            try:
                each.write(story.line(stage))
            except Exception:
                # As upstream by default: the request is served, and whoever runs the cluster reads it here.
                log.exception("the audit log misses an event of request %r", story.id)


def audited(context: Context) -> App:
    """Raises ValueError for a policy that is wrong or a file that cannot be written."""
    options = context.options
    rules = policy.read(options.audit_policy_file)
    logs: list[LogFile | EventPoster] = [_file(options)] if options.audit_log_path else []
    if options.audit_webhook_config_file:
        server = GenericWebhook("--audit-webhook-config-file", options.audit_webhook_config_file)
        seconds = options.audit_webhook_batch_max_wait
        logs.append(EventPoster(server, options.audit_webhook_batch_max_size, seconds))
    return AuditedApp(context, rules, logs)


def _file(options: Options) -> LogFile:
    try:
        return LogFile(
            options.audit_log_path,
            limit=options.audit_log_maxsize,
            backups=options.audit_log_maxbackup,
            days=options.audit_log_maxage,
        )
    except OSError as error:
        raise ValueError(f"--audit-log-path: {error}") from None
