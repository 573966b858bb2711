"""Format compile errors as cel-go does: each with its line and column, and a marked copy of that line."""

from typing import Final, NamedTuple

_MAX_ISSUES: Final = 100
_MAX_SNIPPET: Final = 16384


class Issue(NamedTuple):
    """An error in an expression. ``position`` counts the characters before it."""

    position: int
    message: str


def format_issues(expression: str, issues: list[Issue]) -> str:
    texts = [_format(expression, issue) for issue in sorted(issues[:_MAX_ISSUES], key=lambda issue: issue.position)]
    if len(issues) > _MAX_ISSUES:
        texts.append(f"{len(issues) - _MAX_ISSUES} more errors were truncated")
    return "\n".join(texts)


def _format(expression: str, issue: Issue) -> str:
    number = expression.count("\n", 0, issue.position) + 1
    start = expression.rfind("\n", 0, issue.position) + 1
    column = issue.position - start
    text = f"ERROR: <input>:{number}:{column + 1}: {issue.message}"
    line = expression[start:].partition("\n")[0].replace("\t", " ")
    if len(line.encode()) > _MAX_SNIPPET:
        return text
    dots = "".join("." if character.isascii() else "\uff0e" for character in line[:column])
    mark = "^" if line[column : column + 1].isascii() else "\uff3e"
    return f"{text}\n | {line}\n | {dots}{mark}"
