"""The CEL URL library: ``url("https://example.com:80/").getHost()``."""

from urllib.parse import parse_qs, quote, urlsplit

from minik8s.apimachinery.cel import formatting
from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.values import named
from minik8s.apimachinery.strfmt import format_named

urls = Library()
_URL = "kubernetes.URL"
_is_uri = format_named("uri")
assert _is_uri
_PATH = "/$&+,:;=@%!*'()~-._"


def url_error(text: str) -> str:
    """Return Go's parse error if ``text`` is neither an absolute URI nor an absolute path, else ""."""
    if _is_uri and _is_uri(text):
        return ""
    return f"parse {formatting.quote(text)}: " + ("invalid URI for request" if text else "empty url")


@named(_URL)
class Url:
    __slots__ = ("host", "hostname", "path", "port", "query", "scheme")

    def __init__(self, text: str) -> None:
        parts = urlsplit(text)
        self.scheme = parts.scheme
        self.host = parts.netloc.rpartition("@")[2]
        closing = self.host.rfind("]")
        name, colon, port = self.host.rpartition(":") if self.host.rfind(":") > closing else (self.host, "", "")
        self.hostname = name.removeprefix("[").removesuffix("]") if colon or closing > 0 else name
        self.port = port
        self.path = quote(parts.path, safe=_PATH)
        self.query = parts.query

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Url) and all(getattr(self, name) == getattr(other, name) for name in self.__slots__)

    def __hash__(self) -> int:
        return hash((self.host, self.path, self.query))


@urls(f"url(string) -> {_URL}", paid=True, price=25)
def url(budget: Budget, text: str) -> Url:
    budget.walk(len(text))
    if reason := url_error(text):
        raise Failure(f"URL parse error during conversion from string: {reason}")
    try:
        return Url(text)
    except ValueError as error:
        raise Failure(f"URL parse error during conversion from string: {error}") from None


@urls("isURL(string) -> bool", paid=True, price=25)
def is_url(budget: Budget, text: str) -> bool:
    budget.walk(len(text))
    return not url_error(text)


urls.add(f"({_URL}).getScheme() -> string", lambda it: it.scheme)
urls.add(f"({_URL}).getHost() -> string", lambda it: it.host)
urls.add(f"({_URL}).getHostname() -> string", lambda it: it.hostname)
urls.add(f"({_URL}).getPort() -> string", lambda it: it.port)
urls.add(f"({_URL}).getEscapedPath() -> string", lambda it: it.path)


@urls(f"({_URL}).getQuery() -> map<string,list<string>>", paid=True, price=20)
def get_query(budget: Budget, it: Url) -> dict[str, list[str]]:
    budget.walk(len(it.query), 2)
    return parse_qs(it.query, keep_blank_values=True)
