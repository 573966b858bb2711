"""Tracks which mutating webhooks or policies to reinvoke in the second admission pass.

If one of them changes the object, the admission chain runs again. That pass calls only those with
``reinvocationPolicy: IfNeeded`` that ran before a change. Upstream: ``reinvocationcontext.go`` of the mutating
webhook plugin.
"""

import orjson

from minik8s.apiserver.admission.chain import Attributes


class ReinvocationContext:
    """One plugin's record, for one request, of the webhooks or policies to call again."""

    def __init__(self) -> None:
        self._candidates: set[str] = set()
        """The webhooks or policies with ``reinvocationPolicy: IfNeeded`` that were called since the object last
        changed.
        """
        self._to_reinvoke: set[str] = set()
        self._last_output = b""

    def begin(self, attributes: Attributes) -> None:
        """Start a pass. If other plugins changed the object since the previous pass, mark all candidates for
        reinvocation.
        """
        if self._candidates and self._last_output != orjson.dumps(attributes.obj):
            self.schedule_candidates()

    def end(self, attributes: Attributes) -> None:
        """End a pass. Remember the object, so that the next pass can tell whether other plugins changed it."""
        if self._candidates and not attributes.is_reinvocation:
            self._last_output = orjson.dumps(attributes.obj)

    def should_call(self, attributes: Attributes, who: str) -> bool:
        """Return whether this pass calls the webhook or policy ``who``."""
        return not attributes.is_reinvocation or who in self._to_reinvoke

    def record_call(self, attributes: Attributes, who: str, *, changed: bool, wants_more: bool) -> None:
        """Record a call of ``who``: whether it changed the object, and whether it wants to be reinvoked."""
        if changed:
            attributes.needs_reinvocation = True
            self.schedule_candidates()
        if wants_more:
            self._candidates.add(who)

    def schedule_candidates(self) -> None:
        """Mark all that were called since the last change, and want it, for reinvocation."""
        self._to_reinvoke |= self._candidates
        self._candidates = set()


def reinvocation_context(attributes: Attributes, plugin: str) -> ReinvocationContext:
    """Return the plugin's context for this request, creating it on first use."""
    if attributes.reinvocation_state is None:
        attributes.reinvocation_state = {}
    context: ReinvocationContext = attributes.reinvocation_state.setdefault(plugin, ReinvocationContext())
    return context
