"""Reads a ``configuration-snippet`` that only sets and removes headers. Pure.

The grammar is a subset of nginx's: whatever nginx might read in another way, such as a variable, an option or a block,
makes the whole snippet unsupported. Upstream: nginx's modules ``headers`` and ``proxy``, and ``headers-more``.
"""

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from minik8s.addons.ingress.actions import HeaderChanges
from minik8s.addons.ingress.heads import KINDS, Kind

_SPACE = re.compile(r"(?:[ \t\r\n]|#[^\n]*)*+")
_WORD = re.compile(
    r"""(?:"((?:[^"\\]|\\.)*+)"|'((?:[^'\\]|\\.)*+)'|([^ \t\r\n;{}"'\\][^ \t\r\n;{}\\]*+))(?=[ \t\r\n;]|\Z)""",
    re.DOTALL,
)
_ESCAPE = re.compile(r"""\\(["'\\trn])""")
_CONTROL_BY_ESCAPE = {"t": "\t", "r": "\r", "n": "\n"}
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")
#: How headers-more splits an argument into a name and a value.
_NAME_AND_VALUE = re.compile(r"([^: \t]*)[: \t]*(.*)", re.DOTALL)
#: The responses to which ``add_header`` applies without ``always``.
_ADD_HEADER_STATUSES = frozenset((200, 201, 204, 206, 301, 302, 303, 304, 307, 308))

#: The headers with which a directive has further effects in nginx, or would repeat one that ingress-nginx sets.
_OF_RESPONSES = ("date", "location")
_OF_REQUESTS = (
    *("x-request-id", "x-scheme", "x-forwarded-scheme", "x-original-forwarded-for", "x-original-forwarded-host"),
    "proxy",
)
_OF_INPUT = (*_OF_REQUESTS, "authorization", "cookie")
_RESERVED = {
    "add_header": (*_OF_RESPONSES, "server", "content-type", "etag", "last-modified"),
    "more_set_headers": _OF_RESPONSES,
    "more_clear_headers": _OF_RESPONSES,
    "proxy_hide_header": _OF_RESPONSES,
    "proxy_set_header": _OF_REQUESTS,
    "more_set_input_headers": _OF_INPUT,
    "more_clear_input_headers": _OF_INPUT,
}


class Snippet(NamedTuple):
    """The changes to a ``request``, and the three stages of a response's, whatever the order of their directives.

    The backend's headers are ``hidden`` first. Then headers are ``replaced`` or cleared, and at last ``added``.
    """

    request: tuple[HeaderChanges, ...] = ()
    hidden: tuple[HeaderChanges, ...] = ()
    replaced: tuple[HeaderChanges, ...] = ()
    added: tuple[HeaderChanges, ...] = ()


def parse(text: str) -> Snippet:
    """Translate a snippet. Raises ValueError, which names the first thing in it that is not supported."""
    inputs: list[HeaderChanges] = []
    proxied: list[HeaderChanges] = []
    hidden: list[HeaderChanges] = []
    replaced: list[HeaderChanges] = []
    added: list[HeaderChanges] = []
    for words in _directives(text):
        match words:
            case ["more_set_headers" | "more_clear_headers" as directive, _, *_]:
                replaced += _more_headers(directive, words[1:])
            case ["more_set_input_headers" | "more_clear_input_headers" as directive, _, *_]:
                inputs += _more_headers(directive, words[1:])
            case ["proxy_set_header" as directive, name, value]:
                proxied.append(_replacement(directive, name, value))
            case ["proxy_hide_header" as directive, name]:
                hidden.append(_replacement(directive, name, "")._replace(only_proxied=True))
            case ["add_header" as directive, name, value, *always] if always in ([], ["always"]):
                lines = _replacement(directive, name, value).replaced
                added.append(HeaderChanges(added=lines, statuses=None if always else _ADD_HEADER_STATUSES))
            case _:
                raise ValueError(f"the directive {' '.join(words)[:60]!r}")
    if proxied:  # these do not replace each other
        lines = tuple(line for change in proxied for line in change.replaced)
        inputs.append(HeaderChanges(lines, (), frozenset(name for change in proxied for name in change.gone)))
    return Snippet(tuple(inputs), tuple(hidden), tuple(replaced), tuple(added))


def _directives(text: str) -> Iterator[list[str]]:
    """Yield the words of each directive, without their quotes and escapes."""
    words: list[str] = []
    position = 0
    while (space := _SPACE.match(text, position)) and (position := space.end()) < len(text):
        if words and text[position] == ";":
            yield words
            words = []
            position += 1
            continue
        word = _WORD.match(text, position)
        if word is None:
            raise ValueError(f"the text {' '.join([*words, text[position : position + 20]])[:60]!r}")
        content = "".join(word.groups(""))
        if "$" in content:
            raise ValueError(f"the variable in {content[:60]!r}")
        words.append(_ESCAPE.sub(lambda escape: _CONTROL_BY_ESCAPE.get(escape[1], escape[1]), content))
        position = word.end()
    if words:
        raise ValueError(f"{' '.join(words)[:60]!r} without a semicolon")


def _more_headers(directive: str, arguments: Sequence[str]) -> Iterator[HeaderChanges]:
    for argument in arguments:
        if argument.startswith("-"):
            raise ValueError(f"the option {argument[:60]!r} of {directive}")
        parts = _NAME_AND_VALUE.fullmatch(argument)
        assert parts is not None
        yield _replacement(directive, parts[1], "" if directive.startswith("more_clear_") else parts[2])


def _replacement(directive: str, name: str, value: str) -> HeaderChanges:
    """Return the change that gives a header this value, or removes it if the value is empty."""
    is_plain = _NAME.fullmatch(name) and KINDS[name.encode()] in (Kind.PASS, Kind.CLAIM)
    if not is_plain or name.lower() in _RESERVED[directive]:
        raise ValueError(f"{directive} for the header {name[:60]!r}")
    if not value.replace("\t", " ").isprintable():
        raise ValueError(f"a line break or control character in the header {name[:60]!r}")
    lines = (f"{name}: {value}".encode(),) if value else ()
    return HeaderChanges(lines, (), frozenset((name.lower().encode(),)))
