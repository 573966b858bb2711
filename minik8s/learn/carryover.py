"""Moves a learner's functions from their copy of a module into a newer version of that module."""

import ast
import copy
import textwrap

from minik8s.learn.migrations import RENAMED

_IMPORTS = (ast.Import, ast.ImportFrom)


def carry_over(old: str, new: str, functions: list[str]) -> str:
    """Return ``new`` with the ``functions`` of ``old``, and the imports, constants and helpers that only those have.

    Raises SyntaxError if ``old`` is not Python, and LookupError if it has none of the functions.
    """
    theirs = _definitions(ast.parse(old).body)
    ours = _definitions(ast.parse(new).body)
    carried = [name for name in functions if name in theirs]
    if not carried:
        raise LookupError(f"it does not define {' or '.join(functions)}")
    # A method needs its class in the new module. A class of the learner's own comes along whole.
    extras = [name for name in theirs if name not in ours and name.rpartition(".")[0] in ("", *ours)]
    for name in carried:  # the list grows, since a helper may use another
        used = {node.id for node in ast.walk(theirs[name]) if isinstance(node, ast.Name)}
        used |= {node.attr for node in ast.walk(theirs[name]) if isinstance(node, ast.Attribute)}
        carried.extend([extra for extra in extras if extra.rpartition(".")[2] in used and extra not in carried])

    lines = [f"{line}\n" for line in new.removesuffix("\n").split("\n")]
    for name in set(carried) & set(functions):
        span = _span(ours[name])
        lines[span] = [_source(old, theirs[name]), *[""] * (span.stop - span.start - 1)]
    first_use = min(_span(ours[name.partition(".")[0]]).start for name in functions)
    for node, name in {theirs[name]: name for name in extras if name in carried}.items():
        if owner := name.rpartition(".")[0]:
            lines[_span(ours[owner]).stop - 1] += f"\n{_source(old, node)}"
        elif node.lineno < min(theirs[function].lineno for function in functions if function in theirs):
            lines[first_use - 1] += f"{_source(old, node)}\n\n"
        else:
            lines.append(f"\n\n{_source(old, node)}")
    return "".join(lines)


def _definitions(body: list[ast.stmt], prefix: str = "") -> dict[str, ast.stmt]:
    """Return the statement that binds each name, such as ``Raft.step``. Each imported name gets its own statement."""
    found: dict[str, ast.stmt] = {}
    for node in body:
        if isinstance(node, _IMPORTS):
            for alias in node.names:
                single = copy.copy(node)
                single.names = [alias]
                found[prefix + (alias.asname or alias.name.partition(".")[0])] = single
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            found[prefix + node.name] = node
        elif isinstance(node, ast.ClassDef):
            found |= {prefix + node.name: node, **_definitions(node.body, f"{prefix}{node.name}.")}
        else:
            names = [name for name in ast.walk(node) if isinstance(name, ast.Name)]
            found |= {prefix + name.id: node for name in names if isinstance(name.ctx, ast.Store)}
    return found


def _span(node: ast.stmt) -> slice:
    """Return the indexes of a statement's lines, with its decorators."""
    return slice(min(part.lineno for part in (node, *getattr(node, "decorator_list", ()))) - 1, node.end_lineno)


def _source(text: str, node: ast.stmt) -> str:
    if isinstance(node, _IMPORTS):
        line = ast.unparse(node)
        return textwrap.indent(f"{RENAMED.get(line, line)}\n", " " * node.col_offset)
    return "\n".join(text.split("\n")[_span(node)]) + "\n"
