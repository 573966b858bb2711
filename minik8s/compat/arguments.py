"""Lets a function take a keyword argument under its old name. Each call pays for a wrapper, so not on hot paths."""

import functools
import inspect
from typing import Any


def accept_old_keyword(owner: Any, name: str, old: str, new: str) -> None:
    """Wrap the function ``name`` of a module or class; for a class, its constructor."""
    function = inspect.getattr_static(owner, name)
    if isinstance(function, type):
        accept_old_keyword(function, "__new__" if issubclass(function, tuple) else "__init__", old, new)
        return
    decorator: Any = type(function) if isinstance(function, classmethod | staticmethod) else None
    function = function.__func__ if decorator else function

    def call(*arguments: Any, **keywords: Any) -> Any:
        if old in keywords:
            keywords[new] = keywords.pop(old)
        return function(*arguments, **keywords)

    async def call_async(*arguments: Any, **keywords: Any) -> Any:
        return await call(*arguments, **keywords)

    wrapper: Any = functools.wraps(function)(call_async if inspect.iscoroutinefunction(function) else call)
    wrapper.old_keywords = {**getattr(function, "old_keywords", {}), old: new}
    setattr(owner, name, decorator(wrapper) if decorator else wrapper)
