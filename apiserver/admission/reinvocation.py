"""Tracks which mutating webhooks or policies to reinvoke in the second admission pass.

If one of them changes the object, the admission chain runs again. That pass calls only those with
``reinvocationPolicy: IfNeeded`` that ran before a change. Upstream: ``reinvocationcontext.go`` of the mutating
webhook plugin.
"""

import orjson

from minik8s.apiserver.admission_chain import Attributes


class ReinvocationContext:
    def __init__(self) -> None:
        self._asked: set[str] = set()
        """The webhooks or policies with ``reinvocationPolicy: IfNeeded`` that were called since the object last
        changed.
        """
        self._due: set[str] = set()
        self._output = b""

    def begin(self, attributes: Attributes) -> None:
        """Start a pass. If other plugins changed the object since the previous pass, mark all candidates for
        reinvocation.
        """
        if self._asked and self._output != orjson.dumps(attributes.obj):
            self._changed()

    def end(self, attributes: Attributes) -> None:
        if self._asked and not attributes.is_reinvocation:
            self._output = orjson.dumps(attributes.obj)

    def asks(self, attributes: Attributes, who: str) -> bool:
        return not attributes.is_reinvocation or who in self._due

    def asked(self, attributes: Attributes, who: str, *, changed: bool, wants_more: bool) -> None:
        if changed:
            attributes.needs_reinvocation = True
            self._changed()
        if wants_more:
            self._asked.add(who)

    def _changed(self) -> None:
        self._due |= self._asked
        self._asked = set()


def reinvocation_context(attributes: Attributes, plugin: str) -> ReinvocationContext:
    if attributes.reinvocation_state is None:
        attributes.reinvocation_state = {}
    found: ReinvocationContext = attributes.reinvocation_state.setdefault(plugin, ReinvocationContext())
    return found
