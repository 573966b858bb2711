"""Picks the lines of a container's log that matter, and the errors that can be checked against the cluster. Pure."""

import itertools
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis._facts.names import Address

PATH = re.compile(r"(?<![\w/:.])/[\w@+.-]+(?:/[\w@+.-]+)*")
_SHOWN = 10
_TAIL = 4
_HOST = r"['\"]?(?P<host>[a-zA-Z0-9][\w.-]*)"
_UNRESOLVED = re.compile(
    r"could not resolve|can't resolve|cannot resolve|failed to resolve|bad address|no such host|ENOTFOUND|EAI_AGAIN"
    r"|UnknownHost|could not translate host|host not found|NXDOMAIN|unknown (\w+ server )?host|name resolution"
    r"|name or service not known|resolving timed out|name does not resolve|no servers could be reached",
    re.IGNORECASE,
)
_UNREACHED = re.compile(
    r"connection refused|ECONNREFUSED|(failed to|couldn't|could not|can't|cannot|unable to) connect|no route to host"
    r"|(connection|connect|download|operation) timed out|ETIMEDOUT|i/o timeout|network is unreachable"
    r"|unreachable|(cannot|can't|could not|unable to|failed to) reach|connection (reset|failed|error)|no response"
    r"|(returned error:|http error|status) 5\d\d|bad gateway|service unavailable|upstream timed out|urlopen error",
    re.IGNORECASE,
)
_HOSTS = tuple(
    re.compile(each, re.IGNORECASE)
    for each in (
        rf"(?:resolve host:|bad address|ENOTFOUND|EAI_AGAIN|HostException:|translate host name|in upstream) {_HOST}",
        rf"(?:lookup|can't find|can't resolve|failed to resolve|server host) {_HOST}['\":]",
        rf"lookup {_HOST} on ",
        rf"connect to {_HOST} port (?P<port>\d{{1,5}})",
        rf"(?:dial tcp|ECONNREFUSED|ETIMEDOUT|connect(?:ing|ion)? to|redis at) {_HOST}:(?P<port>\d{{1,5}})",
        rf"host={_HOST}', port=(?P<port>\d{{1,5}})",
        rf"server at {_HOST}\"(?: \(\S+\))?, port (?P<port>\d{{1,5}})",
        rf"remote host \({_HOST}\)",
    )
)
_REJECTED = re.compile(
    r"WRONGPASS|NOAUTH|auth\w* (failed|failure|required|error)|access denied for|unauthori[sz]ed|login failed"
    r"|(error|status|code|http|returned|got)\W{1,3}40[13]\b"
    r"|(invalid|wrong|bad|incorrect) (user\S* )?(password|credential|token|api.?key)|ACCESS_REFUSED",
    re.IGNORECASE,
)
_TIMED_OUT = re.compile(r"(?i)timed out|deadline exceeded|timeout ?(error|exception|exceeded)|\btimeout$")
_MALFORMED_ADDRESS = re.compile(
    r"(?i)\b(invalid|malformed|unsupported|unknown|missing|pars(e|ing))\W+(\w+ )?(ur[li]|address|scheme|protocol|port)"
)
_UNKNOWN_USER = re.compile(r'(?i)\b(?:role|user) \\?"(?P<user>[^"\\]+)\\?" does not exist')
#: A database is a client too, when it replicates or pools the connections to another.
_OWN_LOGIN = re.compile(r"(?i)connect\w* to\b|\b(primary|master|upstream) (server|node|aborted|replied)|server login")
_LOGIN = re.compile(r"(?i)\b(log|sign)[ -]?in\b")
#: A server's record of a client's mistake, which is no error of the server's.
_ACCESS_LOG = re.compile(r'client: |HTTP/[\d.]+"|code 40\d')
_REMOTE = re.compile(
    r"(?i)connect|backend|upstream|database|\bdb\b|server|service|request|fetch|reach|\bapi\b|cache|queue|broker"
    r"|available|depend|\bcall|\b5\d\d\b"
)
_LOCAL = re.compile(r"(?i)no such file|permission|read-only|not set|pars(e|ing)|syntax|invalid|no space|memory")
_TOLERATED = re.compile(r"\bwarn|optional|continuing|ignor(ed|ing)|fall(ing)? ?back|skipping|non-?fatal", re.IGNORECASE)
_FORBIDDEN = re.compile(
    r'User "(?P<user>system:serviceaccount:[\w.-]+:[\w.-]+)" cannot (?P<verb>\w+) resource "(?P<resource>[\w./-]+)"'
    r'(?: in API group "(?P<group>[\w.-]*)")?(?: in the namespace "(?P<namespace>[\w-]+)")?'
)
#: From the most telling to the least.
_RANKS = (
    re.compile(r"\b(fatal|panic|emerg|critical|segmentation fault|out of memory)\b|^caused by:", re.IGNORECASE),
    re.compile(r"^[\w.]*(Error|Exception)\b|\bERROR\b|\[error\]|^error\b|level\W{1,3}error|is forbidden"),
    re.compile(
        r"\b(error|exception|failed|denied|refused|forbidden|cannot|can't|could not|unable|invalid|missing|not found"
        r"|no such|not set|read-only|not permitted|timed out|killed|in use|is required"
        r"|unavailable|not available|failure)\b",
        re.IGNORECASE,
    ),
)
_HARMLESS = re.compile(
    r"^\s+at |^\W*(\S+\W+){0,3}?(INFO|DEBUG|TRACE|info|debug)\b|\b(0|no) (errors?|failed)\b"
    r"|\b(errors?|failed)[\"=: ]+(0|null|none|false)\b"
)


class Denial(NamedTuple):
    """A request that the API server refused to a service account, with the attributes of a SubjectAccessReview."""

    user: str
    attributes: Object
    line: str


def _rank(line: str) -> int:
    best = next((rank for rank, pattern in enumerate(_RANKS) if pattern.search(line)), len(_RANKS))
    return len(_RANKS) if best < len(_RANKS) and _HARMLESS.search(line) else best


def errors(lines: Sequence[str]) -> list[str]:
    """Return the lines that read like errors."""
    return [line for line in lines if _is_error(line) and not _ACCESS_LOG.search(line)]


def _is_error(line: str) -> bool:
    return _rank(line) < len(_RANKS) or ((is_network_error(line) or is_rejection(line)) and not _HARMLESS.search(line))


def is_local_error(line: str) -> bool:
    """Return whether an error is about the program's own files, settings or resources."""
    return bool(_LOCAL.search(line))


def is_remote_error(line: str) -> bool:
    """Return whether an error is, or in the program's own words may be, about something that it calls."""
    return is_network_error(line) or is_rejection(line) or bool(_REMOTE.search(line) and not is_local_error(line))


def is_waiting(line: str) -> bool:
    """Return whether a line says that the program waits for something."""
    return bool(re.search("(?i)waiting|not ready|retry|timed out", line))


def is_timeout(line: str) -> bool:
    """Return whether a line says that an answer did not come in time."""
    return bool(_TIMED_OUT.search(line))


def is_malformed_address(line: str) -> bool:
    """Return whether a line objects to the form of an address, and not to what happened when it was called."""
    return bool(_MALFORMED_ADDRESS.search(line))


def is_tolerated(line: str) -> bool:
    """Return whether an error says itself that the program carries on without what failed."""
    return bool(_TOLERATED.search(line))


def is_rejection(line: str) -> bool:
    """Return whether a line says that a server did not accept a credential."""
    return bool(_REJECTED.search(line))


def is_refused_login(line: str) -> bool:
    """Return whether a line records a failed login, and names nothing that the program itself calls."""
    return is_rejection(line) and bool(_LOGIN.search(line)) and not _REMOTE.search(line)


def unknown_user(line: str) -> str:
    """Return the user that a database's line says does not exist, or an empty string."""
    match = _UNKNOWN_USER.search(line)
    return match["user"] if match else ""


def refuses_client(line: str) -> bool:
    """Return whether a line, if a database server logs it, records that it turned a client away."""
    return bool(is_rejection(line) or unknown_user(line)) and not _OWN_LOGIN.search(line)


def excerpt(lines: Sequence[str], *also: str) -> tuple[str, ...]:
    """Return a short log whole. Of a long one, return its most telling errors, the lines ``also``, and its end."""
    lines = [line for line, _ in itertools.groupby(lines)]
    if len(lines) <= _SHOWN:
        return tuple(lines)
    last = {line: index for index, line in enumerate(lines)}
    ranks = {index: _rank(line) for line, index in last.items()}
    best = min(ranks.values())
    telling = sorted(index for index, rank in ranks.items() if rank == best) if best < len(_RANKS) else []
    chosen = {*telling[:1], *telling[-2:], *(last[line] for line in also if line and line in last)}
    chosen.update(range(len(lines) - (_TAIL if chosen else _SHOWN), len(lines)))
    shown: list[str] = []
    for index in sorted(chosen):
        shown += ["...", lines[index]] if shown and index - 1 not in chosen else [lines[index]]
    return tuple(shown)


def is_unresolved(line: str) -> bool:
    """Return whether a line says that a name did not resolve."""
    return bool(_UNRESOLVED.search(line))


def is_network_error(line: str) -> bool:
    """Return whether a line says that a name did not resolve, or that a connection failed."""
    return is_unresolved(line) or bool(_UNREACHED.search(line))


def addresses(lines: Sequence[str]) -> Iterator[Address]:
    """Yield the addresses that the log's network errors name, latest first."""
    for line in filter(is_network_error, dict.fromkeys(reversed(lines))):
        if match := next(filter(None, (pattern.search(line) for pattern in _HOSTS)), None):
            yield Address(match["host"].lower(), int(match.groupdict().get("port") or 0), "its log")


def denials(lines: Sequence[str]) -> list[Denial]:
    """Return the distinct refusals of the API server that the log quotes, latest first."""
    by_text: dict[str, Denial] = {}
    for line in reversed(lines):
        if match := _FORBIDDEN.search(line.replace("\\", "")):
            resource, _, subresource = match["resource"].partition("/")
            attributes = {"verb": match["verb"], "group": match["group"] or "", "resource": resource}
            attributes |= {"subresource": subresource, "namespace": match["namespace"] or ""}
            by_text.setdefault(match[0], Denial(match["user"], attributes, line))
    return list(by_text.values())


def last_path(line: str) -> str:
    """Return the last absolute path in a line, or an empty string."""
    paths = PATH.findall(line)
    return str(paths[-1]).rstrip(".") if paths else ""
