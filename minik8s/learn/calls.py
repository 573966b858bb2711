"""Shows that a component runs the learner's functions: it logs the first call of each, and marks calls in a trace."""

import functools
import json
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from minik8s.componentbase.tracing import tracehooks

#: What a function has done for a committed entry: on the leader, but all members run the same code.
_RAFT_DECISIONS = {
    "Raft._on_vote_response": "had elected the leader of term {term}",
    "maybe_commit": "committed index {index}",
}
#: The module of each of the learner's functions that this process has loaded.
_modules: dict[str, str] = {}


def log_line(function: str) -> str:
    return f"mk8s learn: calling your {function}\n"


def log_first_calls(module: str, functions: list[str]) -> None:
    """Wrap these functions of a module. The module calls this in its last line."""
    for function in functions:
        _modules[function] = module
        class_name, _, name = function.rpartition(".")
        owner = getattr(sys.modules[module], class_name) if class_name else sys.modules[module]
        setattr(owner, name, _logging_once(getattr(owner, name), function))


def _logging_once(function: Callable[..., Any], name: str) -> Callable[..., Any]:
    unwritten = [log_line(name)]

    @functools.wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        if unwritten:
            print(unwritten.pop(), end="", file=sys.stderr, flush=True)
        step = tracehooks.active()
        if step is not None and f"your.{name}" not in step.attributes:
            step.attributes[f"your.{name}"] = True
            with step.child("YOUR CODE", name, function):
                pass  # only a mark: the requests that the function sends stay the step's own
        return function(*arguments, **keywords)

    return call


def marking_commits(timed: Callable[..., Awaitable[bytes]]) -> Callable[..., Awaitable[bytes]]:
    """Wrap ``timeline.timed``. The store has no spans, so its marks go to the API server with a commit's times."""

    async def call(*arguments: Any) -> bytes:
        line, _, reply = (await timed(*arguments)).partition(b"\n")
        times = json.loads(line)
        times["marks"] = [
            ("YOUR CODE", f"{function} {decision.format_map(times)}", _modules[function])
            for function, decision in _RAFT_DECISIONS.items()
            if function in _modules and "index" in times
        ]
        return json.dumps(times).encode() + b"\n" + reply

    return call
