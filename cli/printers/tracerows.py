"""Chooses and orders the rows of a trace's timeline.

A *step* is a span that a process took up by itself (a reconcile, a scheduling cycle, a pod sync) with the spans that
it called. Steps are listed in order of start, each after the watch event that caused it.

The short form leaves out reads, service account tokens, and steps that changed nothing. It shows each sort of step in
full once, and its repetitions on one line.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from minik8s.apimachinery.meta import Object

_METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE")
_UID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
#: A pod template hash inside a name, in the alphabet that Kubernetes uses for generated names.
_HASH = re.compile(r"-[bcdf4-9]{8,10}\b")
#: How many milestones of a sort, and scheduling cycles, are shown in full: scores differ, and people look for them.
_SHOWN_IN_FULL = 3
_MAX_DEPTH = 12


class Row(NamedTuple):
    """One span to print. ``step`` is the top-level span under which it is grouped, and ``problem`` an error message or
    empty.
    """

    span: Object
    step: Object
    depth: int
    text: str
    problem: str


def rows(spans: list[Object], *, everything: bool) -> list[Row]:
    """Return the rows for spans that are sorted by start: one for each span, or the short form."""
    tree = _Tree(spans)
    return list(tree.all_rows()) if everything else _with_innermost_problems(list(tree.short_rows()))


def _with_innermost_problems(shown_rows: list[Row]) -> list[Row]:
    """Keep an error message only on the row where it arose, not on those that it passed through."""
    for index, row in enumerate(shown_rows):
        for later in shown_rows[index + 1 :] if row.problem else ():
            if later.depth <= row.depth:
                break
            if later.problem and later.problem in row.problem:
                shown_rows[index] = row._replace(problem="")
    return shown_rows


def _method(span: Object) -> str:
    """Return the HTTP method of an API request's span, or an empty string for any other span."""
    first: str = span["name"].partition(" ")[0]
    return first if span["kind"] == "server" and first in _METHODS else ""


def _status(span: Object) -> object:
    return span["attributes"].get("http.response.status_code")


def _lost_race(span: Object, step: Object) -> bool:
    """Return whether a span is a component's request that met a conflict, and that the component will retry."""
    return _status(span) == 409 and step["kind"] == "consumer"


def _problem(span: Object, step: Object) -> str:
    if _lost_race(span, step):
        return ""
    refusal = span["attributes"].get("message", "") if _method(span) not in ("", "GET", "HEAD") else ""
    return str(span["error"] or refusal)


def _label(span: Object) -> str:
    if span["name"] == "Exited" and not span["error"]:
        return f"Exited {span['summary']}: {span['attributes'].get('milestone')}"
    name = _method(span) or span["name"].removeprefix("etcdserverpb.KV/")
    separator = " " if _method(span) or span["kind"] == "consumer" or not span["parentSpanId"] else ": "
    return f"{name}{separator}{span['summary']}" if span["summary"] else str(name)


def _short_label(span: Object) -> str:
    text = _label(span)
    if span["kind"] == "consumer":
        text = text.replace("Watch event ", "Watch ").replace("-controller ", " ").replace(" default/", " ")
    if _status(span) in (200, 201):
        text = text.rpartition(" ")[0]
    return _HASH.sub("-…", text) if span["parentSpanId"] else text


def _row(span: Object, step: Object, depth: int, text: str) -> Row:
    note = " (conflict, retried)" if _lost_race(span, step) else ""
    return Row(span, step, depth, text + note, _problem(span, step))


def _is_plumbing(span: Object) -> bool:
    """Return whether a span is a read, or a request by which a component gets a service account's token."""
    by_manager = span["attributes"].get("user") == "system:kube-controller-manager"
    for_token = span["name"].endswith("/token") or (by_manager and span["name"].endswith("/serviceaccounts"))
    return _method(span) in ("GET", "HEAD") or (bool(_method(span)) and for_token)


class _Tree:
    """A trace's spans, grouped into top-level steps and the calls that each span makes."""

    def __init__(self, spans: list[Object]) -> None:
        self._by_id = {span["spanId"]: span for span in spans}
        self._steps: list[Object] = []
        self._calls: dict[str, list[Object]] = defaultdict(list)
        for span in self._by_id.values():
            if span["kind"] == "consumer" or span["parentSpanId"] not in self._by_id:
                self._steps.append(span)
            else:
                self._calls[span["parentSpanId"]].append(span)
        self._seen: Counter[object] = Counter()

    def _descend(self, span: Object, depth: int = 0) -> Iterator[tuple[Object, int]]:
        yield span, depth
        for call in self._calls[span["spanId"]] if depth < _MAX_DEPTH else ():
            yield from self._descend(call, depth + 1)

    def all_rows(self) -> Iterator[Row]:
        for step in self._steps:
            for span, depth in self._descend(step):
                yield _row(span, step, depth, _label(span))

    def short_rows(self) -> Iterator[Row]:
        """Yield the rows of the short form, which the module's docstring describes."""
        for step in self._steps:
            calls = [call for call in self._calls[step["spanId"]] if not _is_plumbing(call)]
            if step["kind"] != "consumer":
                yield from self._full_rows(step, step, 0)
            elif "milestone" in step["attributes"]:
                if self._is_first((step["name"], step["error"]), _SHOWN_IN_FULL):
                    yield _row(step, step, 0, _short_label(step))
            elif not self._has_effect(step, calls):
                continue
            elif self._is_repetition(step, calls):
                yield Row(step, step, 0, self._step_label(step, calls) + _outcome(step, calls), "")
            else:
                cause = self._by_id.get(step["parentSpanId"])
                if cause is not None and cause["name"] == "Watch event" and self._is_first(cause["spanId"]):
                    yield Row(cause, step, 0, _short_label(cause), "")
                first, *others = self._full_rows(step, step, 0)
                yield first._replace(text=self._step_label(step, calls))
                yield from others

    def _is_first(self, key: object, times: int = 1) -> bool:
        """Count an occurrence of ``key``, and return whether it is among the first ``times``."""
        self._seen[key] += 1
        return self._seen[key] <= times

    def _has_effect(self, step: Object, calls: list[Object]) -> bool:
        """Return whether a step changed something or failed. A conflict is routine: the step is retried."""
        if any(call["kind"] == "client" or (_method(call) and _status(call) != 409) for call in calls):
            return True
        failed = step["error"] or any(call["error"] for call in calls)
        return step["name"] == "Schedule" or bool(failed and not any(_status(call) == 409 for call in calls))

    def _is_repetition(self, step: Object, calls: list[Object]) -> bool:
        """Return whether enough steps with the same source, calls and failures have been shown in full."""
        step_type = (
            step["source"],
            frozenset((call["name"], bool(_problem(call, step))) for call in calls),
            bool(step["error"]),
        )
        return not self._is_first(step_type, _SHOWN_IN_FULL if step["name"] == "Schedule" else 1)

    def _step_label(self, step: Object, calls: list[Object]) -> str:
        """Return a step's label, with the name of the object that it wrote in place of a UID."""
        target = next((call["summary"].split("/")[1] for call in calls if call["summary"].count("/") == 2), "")
        return _HASH.sub("-…", _UID.sub(lambda uid: target or uid[0][:8], _short_label(step)))

    def _full_rows(self, span: Object, step: Object, depth: int) -> Iterator[Row]:
        yield _row(span, step, depth, _short_label(span))
        if depth < _MAX_DEPTH and (not _method(span) or self._shows_children(span, step)):
            for call in self._calls[span["spanId"]]:
                if not _is_plumbing(call):
                    yield from self._full_rows(call, step, depth + 1)

    def _shows_children(self, request: Object, step: Object) -> bool:
        """Return whether to show a request's child spans. They are shown for the user's first write, the first pod's
        creation, and each resource's first request that calls a webhook or is rejected by admission.
        """
        inside = [span for span, depth in self._descend(request) if depth]
        if any(span["error"] or span["name"].endswith("webhook") for span in inside):
            return self._is_first(("admission", request["name"]))
        if step["kind"] != "consumer":
            return self._is_first("own request")
        return _method(request) == "POST" and request["name"].endswith("/pods") and self._is_first("pod")


def _outcome(step: Object, calls: list[Object]) -> str:
    """Return a short summary of a repeated step's calls."""
    if step["error"] or any(_problem(call, step) for call in calls):
        return ": failed"
    for call in calls:
        if call["name"] == "Score":
            return f": {call['attributes'].get('node')}"
        if "rules" in call["attributes"]:
            return f": {call['summary']}"
    return ""
