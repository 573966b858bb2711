"""Regular expressions in paths, and ``rewrite-target``. Pure."""

import re
from functools import lru_cache
from typing import Any
from urllib.parse import quote

from minik8s.addons.ingress.gatewayapi.matching import MAX_PROGRAM_SIZE, Request, Unsupported
from minik8s.addons.ingress.routes import clean_path
from minik8s.util import optional

_TARGET = re.compile(r"(?:[\w.~/:?&=%+,@!*-]|\$[1-9])+", re.ASCII)
_CAPTURE = re.compile(rb"\$([1-9])")
#: What nginx leaves unescaped in a rewritten path, and in its query.
_SAFE_IN_PATH = "/!$&'()*+,:;=@[]"
_SAFE_IN_QUERY = "/!$'()*,:=@[]"


@lru_cache(maxsize=1024)
def compile_path(text: str) -> Any:
    """Compile a path as nginx's ``~*`` does: over bytes, ignoring case. Raises :class:`Unsupported`."""
    if missing := optional.missing("re2"):
        raise Unsupported(missing)
    import re2  # noqa: PLC0415

    options = re2.Options()
    options.log_errors = False
    options.case_sensitive = False
    options.encoding = re2.Options.Encoding.LATIN1
    try:
        pattern = re2.compile(text.encode(), options)
    except re2.error as error:
        detail = error.args[0].decode(errors="replace") if isinstance(error.args[0], bytes) else error.args[0]
        raise Unsupported(
            f"the path {text[:100]!r} is not a pattern of RE2, which has no lookaround or backreferences: {detail}"
        ) from None
    if pattern.programsize > MAX_PROGRAM_SIZE:
        raise Unsupported(f"the path {text[:100]!r} is too complex a pattern; use smaller repeat counts")
    return pattern


def parse_target(text: str) -> str:
    """Validate a ``rewrite-target``. Raises ValueError."""
    if not _TARGET.fullmatch(text):
        raise ValueError("a path or URL with no variables but $1 to $9")
    return text


class Rewrite:
    """Replaces the whole path with ``target``, in which ``$1`` to ``$9`` are the groups of the pattern ``path``.

    As in nginx, a target that is a URL ``redirects``, and one that ends in ``?`` drops the query.
    """

    def __init__(self, path: str, target: str) -> None:
        self._pattern = compile_path(path)
        self._path, _, self._query = target.removesuffix("?").encode().partition(b"?")
        self._keeps_query = not target.endswith("?")
        self.redirects = target.startswith(("http://", "https://"))

    def url(self, request: Request) -> bytes:
        """Return the new URL. Raises :class:`routes.BadPath` if the groups would make a dot segment."""
        match = self._pattern.search(request.path)
        if match is None:
            return request.url
        groups = match.groups()

        def expand(template: bytes, safe: str) -> bytes:
            values = [quote(group or b"", safe).encode() for group in groups[:9]] + [b""] * 9
            return _CAPTURE.sub(lambda capture: values[int(capture[1]) - 1], template)

        path = expand(self._path, _SAFE_IN_PATH)
        if not self.redirects:
            path = path if path.startswith(b"/") else b"/" + path
            clean_path(path)
        parts = [expand(self._query, _SAFE_IN_QUERY), request.query if self._keeps_query else b""]
        query = b"&".join(filter(None, parts))
        return b"%b?%b" % (path, query) if query else path
