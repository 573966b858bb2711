"""Describes a Python name's shape, and compares two shapes. It runs on any release."""

import inspect
import pkgutil
import re
import sys

_PLAIN = (type(None), bool, int, float, str, bytes)


def shape(name):
    """Return ``attribute``, or a callable's kind and parameters, such as ``def a b=1 * c=... **``.

    Raises AttributeError or ImportError if the name does not exist.
    """
    try:
        value = pkgutil.resolve_name(name)
    except AttributeError:
        owner, _, member = name.rpartition(".")
        if not _has_instance_attribute(pkgutil.resolve_name(owner), member):
            raise
        return "attribute"
    if inspect.isclass(value) and issubclass(value, BaseException):
        return "exception " + next(base for base in value.__mro__ if base.__module__ == "builtins").__name__
    if not (inspect.isclass(value) or inspect.isfunction(value) or inspect.ismethod(value)):
        return "attribute"
    if inspect.isclass(value) and issubclass(value, dict):
        return "attribute"
    words = ["async" if inspect.iscoroutinefunction(value) else "def"]
    for parameter in inspect.signature(value).parameters.values():
        if parameter.kind in (parameter.KEYWORD_ONLY, parameter.VAR_POSITIONAL) and not {"*", "*args"} & {*words}:
            words.append("*" if parameter.kind is parameter.KEYWORD_ONLY else "*args")
        if parameter.kind is parameter.VAR_KEYWORD:
            words.append("**")
        elif parameter.kind is not parameter.VAR_POSITIONAL and parameter.name != "self":
            words.append(parameter.name + _default(parameter))
    return " ".join(words)


def _default(parameter):
    if parameter.default is parameter.empty:
        return ""
    return "=" + (repr(parameter.default).replace(" ", "_") if type(parameter.default) in _PLAIN else "...")


def _has_instance_attribute(owner, member):
    classes = [each for each in getattr(owner, "__mro__", ()) if each.__module__.startswith("minik8s.")]
    if any(member in inspect.get_annotations(each) for each in classes):
        return True
    sources = (inspect.getsource(sys.modules[each.__module__]) for each in classes)
    return any(re.search(rf"self\.{member}(: .*)? = ", source) for source in sources)


def differences(promised, today):
    """Return why a call that fits the ``promised`` shape may fail, or mean something else, ``today``."""
    kind, *old = promised.split()
    todays_kind, *new = today.split()
    if kind == "name":
        return []
    if kind != todays_kind or (kind == "exception" and old != new):
        return [f"was {promised}, and is {today}"]
    problems = [f"lacks {word}" for word in old if word != "*" and word not in new and f"{word}=" not in today]
    if _positional(new)[: len(_positional(old))] != _positional(old):
        problems.append(f"has other positional parameters: {today}")
    return problems + [f"now requires {word}" for word in new if word.isidentifier() and word not in old]


def _positional(words):
    end = next((place for place, word in enumerate(words) if word.startswith("*")), len(words))
    return [word.partition("=")[0] for word in words[:end]]
