"""Keeps our pytest plugins harmless in a pytest that is too old for them, since every run of a project loads them.

There they have no hook that acts on tests, and their fixtures fail with :data:`TOO_OLD`.
"""

from collections.abc import Callable
from typing import Any

import pluggy
import pytest


def _refusal() -> str:
    has_wrappers = tuple(map(int, pluggy.__version__.split(".")[:2])) >= (1, 2)
    if has_wrappers and hasattr(pytest, "StashKey"):
        return ""
    return (
        f"minik8s's fixtures need pytest 7 and pluggy 1.2 or newer, not {pytest.__version__} and {pluggy.__version__}: "
        "upgrade them, or take no fixture and run: mk8s with -- pytest"
    )


#: Why the fixtures do not work in this pytest; empty if they do.
TOO_OLD = _refusal()


def hookimpl[F: Callable[..., object]](**options: Any) -> Callable[[F], F]:
    """Like ``pytest.hookimpl``. In an old pytest, the function becomes None, which is no hook."""
    if TOO_OLD:
        drop: Any = lambda _function: None  # noqa: E731
        return drop
    return pytest.hookimpl(**options)


def stash_key() -> Any:
    return None if TOO_OLD else pytest.StashKey()
