"""Picks the records of a container's log that matter, and the errors that can be checked against the cluster. Pure."""

import itertools
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from minik8s.apimachinery.meta import Object
from minik8s.diagnosis.facts.names import Address
from minik8s.diagnosis.records import Record

PATH = re.compile(r"(?<![\w/:.])/[\w@+.-]+(?:/[\w@+.-]+)*")
#: What was logged longer ago is not happening now.
RECENT_SECONDS = 300
#: A shorter word appears in a line by chance.
TELLING_LENGTH = 3
#: So many failures are no accident.
MANY = 3
#: An error is not the fatal one if another follows this much later.
_OUTLIVED_SECONDS = 10
_SHORT_WORDS = 7
_SHOWN = 10
_TAIL = 4
_HOST = r"['\"]?(?P<host>[a-zA-Z0-9][\w.-]*)"
#: Whether a line says that a name did not resolve.
is_unresolved = re.compile(
    r"could not resolve|can't resolve|cannot resolve|failed to resolve|bad address|no such host|ENOTFOUND|EAI_AGAIN"
    r"|UnknownHost|could not translate host|host not found|NXDOMAIN|unknown (\w+ server )?host|name resolution"
    r"|name or service not known|resolving timed out|name does not resolve|no servers could be reached",
    re.IGNORECASE,
).search
_UNREACHED = re.compile(
    r"connection refused|ECONNREFUSED|(failed to|couldn't|could not|can't|cannot|unable to) connect|no route to host"
    r"|(connection|connect|download|operation) timed out|ETIMEDOUT|i/o timeout|network is unreachable"
    r"|unreachable|(cannot|can't|could not|unable to|failed to) reach|connection (reset|failed|error)|no response"
    r"|(returned error:|http error|status) 5\d\d|bad gateway|service unavailable|upstream timed out|urlopen error"
    r"|closed the connection",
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
#: Whether a line says that a server did not accept a credential.
is_rejection = re.compile(
    r"WRONGPASS|NOAUTH|auth\w* (failed|failure|required|error)|access denied for|unauthori[sz]ed|login failed"
    r"|(error|status|code|http|returned|got)\W{1,3}40[13]\b"
    r"|(invalid|wrong|bad|incorrect) (user\S* )?(password|credential|token|api.?key)|ACCESS_REFUSED",
    re.IGNORECASE,
).search
#: Whether a line says that the program waits for something, or that an answer did not come in time.
is_waiting = re.compile("(?i)waiting|not ready|retry|timed out").search
is_timeout = re.compile(r"(?i)timed out|deadline exceeded|timeout ?(error|exception|exceeded)|\btimeout$").search
_UNKNOWN_USER = re.compile(r'(?i)\b(?:role|user) \\?"(?P<user>[^"\\]+)\\?" does not exist')
#: A database is a client too, when it replicates or pools the connections to another.
_OWN_LOGIN = re.compile(r"(?i)connect\w* to\b|\b(primary|master|upstream) (server|node|aborted|replied)|server login")
_LOGIN = re.compile(r"(?i)\b(log|sign)[ -]?in\b")
#: A server's record of a client's mistake, which is no error of the server's.
_CLIENT_MISTAKE = re.compile(r"client: (?!.*upstream)|code 40\d")
_REMOTE = re.compile(
    r"(?i)connect|backend|upstream|database|\bdb\b|server|service|request|fetch|reach|\bapi\b|cache|queue|broker"
    r"|available|depend|\bcall|\b5\d\d\b"
)
#: Whether an error is about the program's own files, settings or resources.
is_local_error = re.compile(
    r"(?i)no such file|permission|read-only|not set|pars(e|ing)|syntax|invalid|no space|memory"
).search
#: Whether an error says itself that the program carries on without what failed.
is_tolerated = re.compile(r"(?i)\bwarn|optional|continuing|ignor(ed|ing)|fall(ing)? ?back|skipping|non-?fatal").search
_FORBIDDEN = re.compile(
    r'User "(?P<user>system:serviceaccount:[\w.-]+:[\w.-]+)" cannot (?P<verb>\w+) resource "(?P<resource>[\w./-]+)"'
    r'(?: in API group "(?P<group>[\w.-]*)")? (?:in the namespace "(?P<namespace>[\w-]+)"|at the cluster scope)'
)
_FATAL = re.compile(r"(?i)\b(fatal|panic|emerg|critical|segmentation fault|out of memory)\b")
_ERROR = re.compile(r"^[\w.]*(Error|Exception)\b|\bERROR\b|is forbidden")
_COMPLAINT = re.compile(
    r"(?i)\b(error|exception|failed|denied|refused|forbidden|cannot|can't|could not|unable|invalid|missing|not found"
    r"|no such|not set|read-only|not permitted|timed out|killed|in use|is required|unavailable|not available|failure)\b"
)
_HARMLESS = re.compile(
    r"^(\S*+\s++){0,3}?\W*+(info|debug)\b|\b(0|no) (errors?|failed)\b|\b(errors?|failed)[\"=: ]+(0|null|none|false)\b"
)


class Denial(NamedTuple):
    """A request that the API server refused to a service account, with the attributes of a SubjectAccessReview."""

    user: str
    attributes: Object
    line: str


def severity(record: Record) -> int:
    """Return 3 for an exception or a fatal error, 2 for an error, 1 for what only reads like one, and else 0."""
    text = record.text
    if record.exception or record.level == "fatal":
        return 3
    if record.status or record.level == "info" or _HARMLESS.search(text) or _CLIENT_MISTAKE.search(text):
        return 0
    if _FATAL.search(text):
        return 3
    if record.level == "error" or _ERROR.search(text):
        return 2
    return bool(_COMPLAINT.search(text) or is_network_error(text) or is_rejection(text))


def _shape(text: str) -> str:
    return re.sub(r"\b\w*\d\w*", "0", text)


def failing_requests(records: Sequence[Record]) -> list[Record]:
    """Return the last failed requests for each path that has not recovered. A 4xx counts only if nothing succeeds."""
    requests = [record for record in records if record.status and not _is_probe(record)]
    last_success = max((request.time for request in requests if request.status < 400), default=0)
    by_path: dict[str, list[Record]] = {}
    for request in requests:
        by_path.setdefault(_shape(request.path), []).append(request)
    failing = []
    for history in (history[-_SHOWN:] for history in by_path.values()):
        refusals = (400, 403, 404) if len(history) >= MANY and not last_success else ()
        failed = [index for index, each in enumerate(history) if each.status in (500, 502, 503, 504, *refusals)]
        # A path that fails only at times has recovered once it succeeds more often in a row than it did in between.
        gap = max((later - earlier for earlier, later in itertools.pairwise(failed)), default=1)
        is_stray = len(failed) == 1 and history[-1].time < last_success
        if failed and len(history) - failed[-1] <= gap and not is_stray:
            failing += [history[index] for index in failed]
    return sorted(failing, key=lambda request: request.time)


def current_errors(records: Sequence[Record], now: float) -> list[Record]:
    """Return the errors of a running program: those of its failing requests, or those that it has not outlived."""
    recent = [record for record in records if record.time > now - RECENT_SECONDS or record is records[-1]]
    errors = [each for each in recent if severity(each) or _CLIENT_MISTAKE.search(each.text)]
    failed_at = _seconds_around(failing_requests(records))
    if of_requests := [error for error in errors if round(error.time) in failed_at]:
        return of_requests
    recovered_at = _seconds_around(record for record in recent if record.status >= 500)
    errors = [each for each in errors if severity(each) and round(each.time) not in recovered_at]
    if not (errors := [each for each in errors if each.level != "warning" and not is_tolerated(each.text)]):
        return []

    # They are over once the program logs something new, unless they come at intervals and the next is not yet overdue.
    end = recent.index(errors[-1])
    usual = {_shape(record.text) for record in recent[recent.index(errors[0]) : end]}
    is_repeating = len(errors) >= MANY
    news = [each for each in recent[end + 1 :] if not (is_repeating and _is_probe(each))]
    is_due = is_repeating and now - errors[-1].time < errors[-1].time - errors[-MANY].time
    return errors if is_due or all(_shape(record.text) in usual for record in news) else []


def _seconds_around(records: Iterable[Record]) -> set[int]:
    return {round(record.time) + offset for record in records for offset in (-1, 0, 1)}


def _is_probe(record: Record) -> bool:
    return "kube-probe/" in record.text


def is_repeated(errors: Sequence[Record], records: Sequence[Record]) -> bool:
    """Return whether one clear error keeps coming, or errors of any kind fill a third of these records."""
    # A refused login may be the program's record of its own user's mistake.
    errors = [error for error in errors if not is_refused_login(error.text)]
    clear = Counter(_shape(error.text) for error in errors if severity(error) > 1)
    return max(clear.values(), default=0) >= MANY or len(errors) >= max(MANY, len(records) / 3)


def is_incidental(line: str, records: Sequence[Record]) -> bool:
    """Return whether a program went on after a line and failed otherwise, or only warned with it."""
    index = max((index for index, record in enumerate(records) if line in record.lines), default=None)
    if index is None:
        return False

    def is_mild(record: Record) -> bool:
        return severity(record) < 3 and (record.level in ("info", "warning") or bool(is_tolerated(record.text)))

    errors = [record for record in records[-_SHOWN:] if severity(record) and not is_mild(record)]
    later = [record for record in errors if record in records[index + 1 :]]
    fails_elsewhere = not is_remote_error(line) and any(is_network_error(record.text) for record in later)
    is_outlived = any(record.time - records[index].time > _OUTLIVED_SECONDS for record in later)
    # A short last word, such as "Aborting", only follows from the error before it.
    worse = [each for each in later if severity(each) > severity(records[index])]
    is_outweighed = any(each.exception or len(re.findall("[A-Za-z]{2,}", each.text)) > _SHORT_WORDS for each in worse)
    return fails_elsewhere or is_outlived or is_outweighed or (is_mild(records[index]) and bool(errors))


def is_remote_error(line: str) -> bool:
    """Return whether an error is, or in the program's own words may be, about something that it calls."""
    return bool(is_network_error(line) or is_rejection(line) or (_REMOTE.search(line) and not is_local_error(line)))


def is_refused_login(line: str) -> bool:
    """Return whether a line records a failed login, and names nothing that the program itself calls."""
    return bool(is_rejection(line) and _LOGIN.search(line)) and not _REMOTE.search(line)


def unknown_user(line: str) -> str:
    """Return the user that a database's line says does not exist, or an empty string."""
    return match["user"] if (match := _UNKNOWN_USER.search(line)) else ""


def refuses_client(line: str) -> bool:
    """Return whether a line, if a database server logs it, records that it turned a client away."""
    return bool(is_rejection(line) or unknown_user(line)) and not _OWN_LOGIN.search(line)


def excerpt(records: Sequence[Record]) -> tuple[str, ...]:
    """Return a short log whole. Of a long one, return its last exception, its most telling errors, and its end."""
    lines = [line for line, _ in itertools.groupby(line for record in records for line in record.lines)]
    if len(lines) <= _SHOWN:
        return tuple(lines)
    severities = {index: severity(records[index]) for index in {r.text: i for i, r in enumerate(records)}.values()}
    worst = max(1, *severities.values())
    telling = sorted(index for index in severities if severities[index] == worst)
    raised = [index for index in telling if records[index].exception]
    chosen = {*telling[:1], *telling[-2:], *raised[-1:], *sorted(severities)[-(_TAIL if telling else _SHOWN) :]}
    shown: list[str] = []
    for index in sorted(chosen):
        shown += ["..."] if shown and index - 1 not in chosen else []
        shown += records[index].messages[-_TAIL:]
    return tuple(shown)


def is_network_error(line: str) -> bool:
    """Return whether a line says that a name did not resolve, or that a connection failed."""
    return bool(is_unresolved(line) or _UNREACHED.search(line))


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
    """Return the last absolute path in a line, or an empty string. One with a line number counts only if alone."""
    line = line.partition("\\n    at ")[0]  # without a stack trace in a JSON string
    paths = PATH.findall(re.sub(rf"{PATH.pattern}(:| on line )\d+", "", line)) or PATH.findall(line)
    return str(paths[-1]).rstrip(".") if paths else ""
