"""CEL's strings extension at version 2, which Kubernetes uses. Indexes count characters, not bytes."""

from minik8s.apimachinery.cel.errors import Budget, Failure
from minik8s.apimachinery.cel.formatting import quote
from minik8s.apimachinery.cel.functions import Library
from minik8s.apimachinery.cel.library.standard import search_cost

strings = Library()

#: The characters of Go's ``unicode.IsSpace``.
_SPACE = (
    " \t\n\v\f\r\x85\xa0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a"
    "\u2028\u2029\u202f\u205f\u3000"
)
_LOWER = {ord(c): c.lower() for c in "ABCDEFGHIJKLMNOPQRSTUVWXYZ"}
_UPPER = {ord(c): c.upper() for c in "abcdefghijklmnopqrstuvwxyz"}


@strings("(string).charAt(int) -> string")
def char_at(text: str, place: int) -> str:
    if not 0 <= place <= len(text):
        raise Failure(f"index out of range: {place}")
    return text[place : place + 1]


@strings("(string).indexOf(string) -> int", metered=True)
def index_of(budget: Budget, text: str, part: str) -> int:
    return index_from(budget, text, part, 0)


@strings("(string).indexOf(string, int) -> int", metered=True)
def index_from(budget: Budget, text: str, part: str, start: int) -> int:
    budget.spend(len(text) // 10)
    budget.count_steps(search_cost(text, part) // 10)
    if not part:
        return start
    if start < 0:
        raise Failure(f"index out of range: {start}")
    return text.find(part, start)


@strings("(string).lastIndexOf(string) -> int", metered=True)
def last_index_of(budget: Budget, text: str, part: str) -> int:
    return last_index_from(budget, text, part, max(len(text) - 1, 0) if part else len(text))


@strings("(string).lastIndexOf(string, int) -> int", metered=True)
def last_index_from(budget: Budget, text: str, part: str, start: int) -> int:
    budget.spend(len(text) // 10)
    budget.count_steps(search_cost(text, part) // 10)
    if not part:
        return start
    if start < 0:
        raise Failure(f"index out of range: {start}")
    return text.rfind(part, 0, start + len(part)) if start < len(text) else -1


@strings("(string).lowerAscii() -> string", metered=True)
def lower(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return text.translate(_LOWER)


@strings("(string).upperAscii() -> string", metered=True)
def upper(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return text.translate(_UPPER)


@strings("(string).trim() -> string", metered=True)
def trim(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return text.strip(_SPACE)


@strings("(string).replace(string, string) -> string", metered=True)
def replace(budget: Budget, text: str, old: str, new: str) -> str:
    return replace_some(budget, text, old, new, -1)


@strings("(string).replace(string, string, int) -> string", metered=True)
def replace_some(budget: Budget, text: str, old: str, new: str, limit: int) -> str:
    """Replace up to ``limit`` occurrences of ``old``, or all if it is negative. The result can be huge, so its size is
    charged to the cost budget before it is built.
    """
    budget.spend_scan(len(text), 2)
    count = text.count(old) if limit < 0 else min(limit, text.count(old))
    budget.count_steps(count * len(new) // 10)
    return text.replace(old, new, limit)


@strings("(string).split(string) -> list<string>", metered=True)
def split(budget: Budget, text: str, separator: str) -> list[str]:
    return split_some(budget, text, separator, -1)


@strings("(string).split(string, int) -> list<string>", metered=True)
def split_some(budget: Budget, text: str, separator: str, limit: int) -> list[str]:
    budget.spend_scan(len(text), 2)
    if limit == 0:
        return []
    budget.count_steps(text.count(separator) if limit < 0 else min(limit, text.count(separator)))
    if separator:
        return text.split(separator, limit - 1 if limit > 0 else -1)
    return list(text) if limit < 0 or limit >= len(text) else [*text[: limit - 1], text[limit - 1 :]]


@strings("(string).substring(int) -> string", metered=True)
def tail(budget: Budget, text: str, start: int) -> str:
    return substring(budget, text, start, len(text))


@strings("(string).substring(int, int) -> string", metered=True)
def substring(budget: Budget, text: str, start: int, end: int) -> str:
    budget.spend_scan(len(text))
    if end < start <= len(text):
        raise Failure(f"invalid substring range. start: {start}, end: {end}")
    for index in (start, end):
        if not 0 <= index <= len(text):
            raise Failure(f"index out of range: {index}")
    return text[start:end]


@strings("(list<string>).join() -> string", metered=True)
def join(budget: Budget, texts: list[str]) -> str:
    return join_with(budget, texts, "")


@strings("(list<string>).join(string) -> string", metered=True)
def join_with(budget: Budget, texts: list[str], separator: str) -> str:
    budget.count_steps(len(texts))
    if any(type(text) is not str for text in texts):
        raise Failure(f"join: invalid input: {next(text for text in texts if type(text) is not str)}")
    budget.spend_scan(sum(map(len, texts)) + max(len(texts) - 1, 0) * len(separator), 2)
    return separator.join(texts)


@strings("strings.quote(string) -> string", metered=True, base_cost=4)
def quoted(budget: Budget, text: str) -> str:
    budget.spend_scan(len(text))
    return quote(text)
