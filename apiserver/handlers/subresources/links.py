"""Rewrites the links in a proxied response so that they lead back through the proxy.

A page at ``.../services/web/proxy/`` that links to ``/style.css`` means its own server's file. As upstream, this
rewrites ``Location`` headers and HTML URL attributes that have an absolute path on the backend's host. All other
bytes are unchanged.
"""

import html
import re
from collections.abc import Callable
from urllib.parse import urlsplit, urlunsplit

#: Tags and their attributes that hold a URL.
_ATTRIBUTES = {
    "a": "href", "applet": "codebase", "area": "href", "audio": "src", "base": "href", "blockquote": "cite",
    "body": "background", "button": "formaction", "command": "icon", "del": "cite", "embed": "src", "form": "action",
    "frame": "longdesc src", "head": "profile", "html": "manifest", "iframe": "longdesc src",
    "img": "longdesc src usemap", "input": "src usemap formaction", "ins": "cite", "link": "href",
    "object": "classid codebase data usemap", "q": "cite", "script": "src", "source": "src", "video": "poster src",
}  # fmt: skip
#: Raw-text elements, each with the pattern that ends it.
_RAW_END = {
    name: re.compile(f"(?=</{name})", re.IGNORECASE)
    for name in ("script", "style", "textarea", "title", "xmp", "iframe", "noembed", "noframes", "plaintext")
}
_COMMENT_END = re.compile("-->")
#: How much of such an end tag may be at the end of one chunk, with the rest in the next.
_LONGEST_END = len("</plaintext") - 1
#: Text at the end of a chunk that may turn out to start a tag or comment.
_PARTIAL_OPENING = re.compile(r"<(!-?)?\Z")
#: Longer tags, such as an image with a data URL, are not rewritten.
MAX_TAG = 64 * 1024
_NAME = re.compile(r"<([a-zA-Z][^\s/>]*)")
_ATTRIBUTE = re.compile(r"""[\s/]*([^\s/>=][^\s/>=]*)(?:\s*=\s*(?:"([^"]*)"|'([^']*)'|([^\s>"'][^\s>]*)))?""")
_TAG_END = re.compile(r"[\s/]*>")


class Links:
    """Rewrites a backend's URLs so that they lead back through the API server's ``proxy`` subresource.

    ``prefix`` is the subresource's path (``/api/v1/.../proxy``). Only absolute paths, with no host or with one of
    ``hosts``, are rewritten.
    """

    def __init__(self, prefix: str, *hosts: str) -> None:
        self._prefix = prefix
        self._hosts = hosts

    def url(self, url: str) -> str:
        try:
            parts = urlsplit(url)
        except ValueError:
            return url
        if (parts.netloc and parts.netloc not in self._hosts) or not parts.path.startswith("/"):
            return url
        # Keep the host that the client used; the backend's own address is useless to it.
        if not (parts.netloc and parts.netloc == self._hosts[-1]):
            parts = parts._replace(scheme="", netloc="")
        if not parts.path.startswith(self._prefix):
            parts = parts._replace(path=self._prefix + "/" + parts.path.lstrip("/"))
        return urlunsplit(parts)

    def rewriter(self) -> Rewriter:
        return Rewriter(self.url)


class Rewriter:
    """A streaming HTML rewriter that applies ``change`` to every URL attribute.

    It decodes as Latin-1, which preserves every byte of any ASCII-compatible encoding. It buffers only an incomplete
    tag, up to ``MAX_TAG`` characters.
    """

    def __init__(self, change: Callable[[str], str]) -> None:
        self._change = change
        self._pending = ""
        #: The pattern that ends the comment or raw-text element in which the next chunk starts.
        self._end_pattern: re.Pattern[str] | None = None

    def feed(self, data: bytes, *, last: bool = False) -> bytes:
        """Rewrite the next chunk and return the output that is complete. ``last`` also flushes the buffer."""
        text = self._pending + data.decode("latin-1")
        parts: list[str] = []
        copied_to = 0
        position = 0
        while (markup_start := self._next_markup(text, position)) >= 0:
            position = markup_start
            if text.startswith("<!--", position):
                self._end_pattern = _COMMENT_END
                position += len("<!--")
                continue
            tag = _NAME.match(text, position)
            if tag is None:
                if not last and _PARTIAL_OPENING.match(text, position):
                    break
                position += 1
                continue
            edits, end = self._attributes(text, tag)
            close = _TAG_END.match(text, end)
            if close is None and not last and len(text) - position < MAX_TAG:
                break
            for start, stop, new in edits:
                parts += (text[copied_to:start], new)
                copied_to = stop
            # Skip malformed markup, as browsers do.
            position = close.end() if close is not None else max(end, position + 1)
            if close is not None:
                self._end_pattern = _RAW_END.get(tag[1].lower())
        else:
            position = len(text) if self._end_pattern is None or last else max(position, len(text) - _LONGEST_END)
        if last:
            position = len(text)
        self._pending = text[position:]
        return "".join((*parts, text[copied_to:position])).encode("latin-1", "xmlcharrefreplace")

    def _next_markup(self, text: str, position: int) -> int:
        """Return the offset of the next tag or comment, or a negative number if this chunk has none."""
        if self._end_pattern is not None:
            end = self._end_pattern.search(text, position)
            if end is None:
                return -1
            self._end_pattern = None
            position = end.end()
        return text.find("<", position)

    def _attributes(self, text: str, tag: re.Match[str]) -> tuple[list[tuple[int, int, str]], int]:
        """Return a tag's edits as (start, end, replacement), and the offset at which its attributes end."""
        url_attributes = _ATTRIBUTES.get(tag[1].lower(), "").split()
        edits = []
        end = tag.end()
        while (attribute := _ATTRIBUTE.match(text, end)) is not None and attribute.end() > end:
            end = attribute.end()
            if attribute[1].lower() in url_attributes and attribute.lastindex and attribute.lastindex > 1:
                group = attribute.lastindex
                old = html.unescape(attribute[group])
                new = self._change(old)
                if new != old:
                    edits.append((attribute.start(group), attribute.end(group), html.escape(new)))
        return edits, end
