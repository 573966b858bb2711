"""The result of a check, and its three forms: for the terminal, as JSON and as JUnit XML."""

import textwrap
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Literal, get_args
from xml.etree import ElementTree

import orjson

from minik8s.apimachinery.meta import Object
from minik8s.operatorcheck.points import CLASSES, Point
from minik8s.util.formats import yamlwriter
from minik8s.util.formats.printable import printable

#: What ``--only`` takes for a check without faults.
UNDISTURBED = "undisturbed"
#: A ``suspect`` run ended wrong once, but that was not confirmed. A ``withdrawn`` one ended wrong for another
#: reason than its fault, and so shows nothing about it.
Status = Literal["passed", "failed", "suspect", "withdrawn", "not reached", "not run"]
#: Returns the command that checks only the point with this id.
type Repeat = Callable[[str], str]

_DETAILS_SHOWN = 8
_WIDTH = 120
_STATUSES: tuple[Status, ...] = get_args(Status)
_CLASS_TITLES = {
    "crash": "crash after a write",
    "lost-reply": "lost reply",
    "error": "write fails with 500 or 503",
    "stale": "restart onto an old view",
    "unseen": "event never seen",
}


@dataclass
class Finding:
    """A bug, or with ``is_warning`` something that may be meant. ``only`` is the id of the point that shows it, and
    ``also`` those of others with the same cause.

    ``identities`` name its harms, and are the same in every check. It is accepted if all of them are, or one from
    each set of ``aliases``: which of those a check sees depends on the points that it gets to.
    """

    category: str
    summary: str
    explanation: str
    details: list[str]
    is_warning: bool = False
    only: str = UNDISTURBED
    also: list[str] = field(default_factory=list)
    output: str = ""
    identities: list[str] = field(default_factory=list)
    aliases: list[frozenset[str]] = field(default_factory=list)

    def is_among(self, accepted: frozenset[str]) -> bool:
        if self.aliases:
            return all(aliases & accepted for aliases in self.aliases)
        return bool(self.identities) and accepted.issuperset(self.identities)


@dataclass
class Result:
    """``remarks`` explain the status of some points. ``unused`` is None if no granted permissions are known.

    ``accepted`` has the identities of findings that do not fail the check. ``resumed`` counts the points that an
    earlier check explored.
    """

    seed: int
    steps: list[str] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)
    points: dict[Point, Status] = field(default_factory=dict)
    remarks: dict[Point, str] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    roles: list[Object] = field(default_factory=list)
    unused: list[str] | None = None
    seconds: float = 0.0
    is_interrupted: bool = False
    accepted: frozenset[str] = frozenset()
    resumed: int = 0

    @property
    def bugs(self) -> list[Finding]:
        return [finding for finding in self.findings if self.severity(finding) == "error"]

    @property
    def accepted_bugs(self) -> list[Finding]:
        return [finding for finding in self.findings if self.severity(finding) == "accepted"]

    def severity(self, finding: Finding) -> Literal["error", "accepted", "warning"]:
        if finding.is_warning:
            return "warning"
        return "accepted" if finding.is_among(self.accepted) else "error"

    @property
    def warnings(self) -> list[Finding]:
        return [finding for finding in self.findings if finding.is_warning]

    @property
    def explored(self) -> int:
        return sum(status not in ("not reached", "not run") for status in self.points.values())

    def summary(self) -> str:
        counts = [_counted(len(self.bugs), "finding"), _counted(len(self.warnings), "warning")]
        if self.accepted_bugs:
            counts.append(f"{len(self.accepted_bugs)} accepted")
        if suspects := sum(status == "suspect" for status in self.points.values()):
            counts.append(_counted(suspects, "unconfirmed suspect"))
        share = f" ({100 * self.explored // len(self.points)}%)" if self.points else ""
        text = f"{', '.join(counts)}; {self.explored} of {len(self.points)} fault points{share} explored"
        text += f", {self.resumed} of them earlier," if self.resumed else ""
        text += f" in {self.seconds:.0f} s"
        return f"{text} (interrupted)" if self.is_interrupted else text


def _counted(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def as_text(result: Result, repeat: Repeat) -> str:
    """Render the report for the terminal."""
    sections = [["Steps:", *(f"  {step}" for step in result.steps)]] if result.steps else []
    if result.roles:
        sections.append(list(_role_lines(result)))
    if result.accepted_bugs:
        sections.append(["Accepted:", *(f"  [{each.category}] {each.summary}" for each in result.accepted_bugs)])
    for label, findings in (("Warning", result.warnings), ("Finding", result.bugs)):
        for number, finding in enumerate(findings, 1):
            body = _finding_lines(finding, repeat, _DETAILS_SHOWN)
            sections.append(
                [f"{label} {number} [{finding.category}]: {finding.summary}", *(f"  {line}" for line in body)]
            )
    if suspects := [point for point, status in result.points.items() if status == "suspect"]:
        lines = [f"  {point.id}: {result.remarks[point]}" for point in suspects[:_DETAILS_SHOWN]]
        if len(suspects) > _DETAILS_SHOWN:
            lines.append(f"  and {len(suspects) - _DETAILS_SHOWN} more")
        sections.append(["Suspects:", *lines, f"  To try one again: {repeat(suspects[0].id)}"])
    if result.points:
        sections.append(list(_table(result)))
    sections.append([*(f"Note: {note}" for note in result.notes), result.summary()])
    return "\n\n".join("\n".join(map(printable, lines)) for lines in sections) + "\n"


def _finding_lines(finding: Finding, repeat: Repeat, max_details: int) -> Iterator[str]:
    yield from textwrap.wrap(finding.explanation, _WIDTH - 2, break_long_words=False, break_on_hyphens=False)
    yield from (f"- {detail}" for detail in finding.details[:max_details])
    if len(finding.details) > max_details:
        yield f"- and {len(finding.details) - max_details} more"
    if finding.also:
        more = f" and {len(finding.also) - 3} more" if len(finding.also) > 3 else ""
        yield f"The same appeared at {', '.join(finding.also[:3])}{more}."
    if finding.identities and not finding.is_warning:
        yield "To accept it, add to the file of --accept:"
        yield from (f"    {identity}" for identity in finding.identities)
    yield f"To repeat: {repeat(finding.only)}"


def _role_lines(result: Result) -> Iterator[str]:
    yield "RBAC: these rules allow every request that the operator made:"
    for role in result.roles:
        yield "---"
        yield from yamlwriter.dump({key: role[key] for key in role if key != "rules"}, sort_keys=False).splitlines()
        yield "rules:"
        for rule in role["rules"]:
            yield f"- apiGroups: {orjson.dumps(rule['apiGroups']).decode()}"
            yield from (f"  {key}: {orjson.dumps(rule[key]).decode()}" for key in ("resources", "verbs"))


def _table(result: Result) -> Iterator[str]:
    counts = Counter((CLASSES[point.fault], status) for point, status in result.points.items())
    yield f"{'FAULT':28}" + "".join(f"{status.upper():>13}" for status in _STATUSES)
    for name, title in _CLASS_TITLES.items():
        yield f"{title:28}" + "".join(f"{counts[name, status]:13}" for status in _STATUSES)


def as_json(result: Result, repeat: Repeat) -> bytes:
    """Render the report of ``--json``."""
    findings = [
        {
            "category": finding.category,
            "severity": result.severity(finding),
            "identities": finding.identities,
            "summary": finding.summary,
            "explanation": finding.explanation,
            "details": finding.details,
            "point": finding.only,
            "alsoAt": finding.also,
            "repeat": repeat(finding.only),
            "operatorOutput": finding.output,
        }
        for finding in [*result.bugs, *result.accepted_bugs, *result.warnings]
    ]
    points = [
        {"id": point.id, "fault": CLASSES[point.fault], "status": status, "remark": result.remarks.get(point, "")}
        for point, status in result.points.items()
    ]
    document = {
        "summary": result.summary(),
        "seed": result.seed,
        "seconds": round(result.seconds, 1),
        "interrupted": result.is_interrupted,
        "steps": result.steps,
        "findings": findings,
        "points": points,
        "rbac": {"minimalRoles": result.roles, "unused": result.unused},
        "notes": result.notes,
    }
    return orjson.dumps(document, option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)


def as_junit(result: Result, repeat: Repeat) -> bytes:
    """Return a test case for each point and each finding of the undisturbed runs. Only a new bug fails."""
    suite = ElementTree.Element("testsuite", name="mk8s operator check", time=f"{result.seconds:.1f}", errors="0")

    def add(group: str, name: str, finding: Finding | None) -> ElementTree.Element:
        case = ElementTree.SubElement(suite, "testcase", classname=group, name=printable(name))
        if finding:
            fails = result.severity(finding) == "error"
            attributes = {"message": printable(finding.summary), "type": finding.category} if fails else {}
            element = ElementTree.SubElement(case, "failure" if fails else "system-out", attributes)
            element.text = "\n".join(map(printable, _finding_lines(finding, repeat, len(finding.details))))
        return case

    if result.steps:
        add(UNDISTURBED, "the steps complete", None)
    by_point = {id: finding for finding in result.findings for id in (finding.only, *finding.also)}
    for finding in result.findings:
        if finding.only == UNDISTURBED:
            add(UNDISTURBED, finding.summary, finding)
    for point, status in result.points.items():
        case = add(CLASSES[point.fault], point.id, by_point.get(point.id))
        if status not in ("passed", "failed"):
            ElementTree.SubElement(case, "skipped", message=printable(result.remarks.get(point) or status))
    if result.is_interrupted:
        ElementTree.SubElement(add(UNDISTURBED, "the check completes", None), "skipped", message="interrupted")
    for name, path in (("tests", "testcase"), ("failures", "*/failure"), ("skipped", "*/skipped")):
        suite.set(name, str(len(suite.findall(path))))
    root = ElementTree.Element("testsuites")
    root.append(suite)
    ElementTree.indent(root)
    return bytes(ElementTree.tostring(root, "utf-8", xml_declaration=True)) + b"\n"
