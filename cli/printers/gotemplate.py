"""The subset of Go's ``text/template`` that ``-o go-template`` needs for JSON data.

It supports actions, pipelines, variables, ``if``/``else``, ``range``, ``with``, ``define``/``template``/``block``,
``break``/``continue``, trim markers, comments, the built-in functions, and kubectl's ``exists`` and
``base64decode``. Values have no methods. Anything unsupported raises an error that names it.
"""

import re
from collections.abc import Iterator
from typing import Any

from minik8s.cli.printers.gofunctions import FUNCTIONS, Missing, TemplateError, call, children, shown, truth

_ACTION = re.compile(r"\{\{(?:-(?=\s))?(.*?)(?:(?<=\s)-)?\}\}", re.DOTALL)
_TOKEN = re.compile(
    r"""\s*(?:
    (?P<string>"(?:[^"\\\n]|\\.)*"|`[^`]*`) | (?P<char>'(?:[^'\\\n]|\\.)') |
    (?P<number>[-+]?(?:0[xX][0-9a-fA-F]+|\d+(?:\.\d+)?(?:[eE][-+]?\d+)?))(?![\w.]) |
    (?P<variable>\$\w*(?:\.\w+)*) | (?P<field>(?:\.\w+)+) | (?P<dot>\.) | (?P<word>\w+) |
    (?P<mark>:=|[|()=,])
    )""",
    re.VERBOSE,
)
_LOOPS = ("break", "continue")

Token = tuple[str, str]
#: A syntax tree node, such as ``("text", str)`` or ``("action", ...)``. The first item determines the rest.
Node = tuple[Any, ...]


class _Jump(Exception):
    """Raised to implement ``{{break}}`` and ``{{continue}}``."""


class Template:
    """A parsed Go template. Parsing and :meth:`render` raise TemplateError with the line number."""

    def __init__(self, text: str) -> None:
        self._named: dict[str, list[Node]] = {}
        self._pieces = list(_pieces(text))
        self._position = 0
        self._tree, end = self._parse(top=True)
        if end:
            raise TemplateError(f"unexpected {{{{{end}}}}}")

    def render(self, data: Any, *, missing_ok: bool = True) -> str:
        self._missing_ok = missing_ok
        output: list[str] = []
        self._run(self._tree, data, {"$": data}, output)
        return "".join(output)

    # --- parsing ---

    def _parse(self, *, top: bool = False) -> tuple[list[Node], str]:
        """Parse up to the next ``end`` or ``else`` action. Return the nodes and the text of that action."""
        nodes: list[Node] = []
        while self._position < len(self._pieces):
            kind, text, line = self._pieces[self._position]
            self._position += 1
            if kind == "text":
                nodes.append(("text", text))
                continue
            word, _, rest = text.partition(" ")
            if word in ("end", "else"):
                return nodes, text
            if word in ("if", "with", "range"):
                nodes.append(self._branch(word, rest, line))
            elif word in ("define", "block"):
                nodes += self._define(word, rest, line)
            elif word == "template":
                name, *pipeline = _tokens(rest, line)
                nodes.append(("template", _string(name), pipeline, line))
            elif text in _LOOPS:
                nodes.append((text,))
            else:
                nodes.append(("action", _tokens(text, line), line))
        if not top:
            raise TemplateError("unexpected EOF")
        return nodes, ""

    def _branch(self, word: str, pipeline: str, line: int) -> Node:
        tokens = _tokens(pipeline, line)
        if not tokens:
            raise TemplateError(f"missing value for {word}", line)
        body, end = self._parse()
        otherwise: list[Node] = []
        if end.startswith("else "):
            inner, _, rest = end.removeprefix("else ").strip().partition(" ")
            otherwise = [self._branch(inner, rest, line)]
        elif end == "else":
            otherwise, end = self._parse()
            if end != "end":
                raise TemplateError(f"expected end; found {{{{{end}}}}}", line)
        return word, tokens, body, otherwise, line

    def _define(self, word: str, rest: str, line: int) -> list[Node]:
        name, *pipeline = _tokens(rest, line)
        self._named[_string(name)], _ = self._parse()
        return [("template", _string(name), pipeline, line)] if word == "block" else []

    # --- execution ---

    def _run(self, nodes: list[Node], dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        for node in nodes:
            try:
                self._run_one(node, dot, variables, output)
            except TemplateError as error:
                error.line = error.line or node[-1]
                raise

    def _run_one(self, node: Node, dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        kind = node[0]
        if kind == "text":
            output.append(node[1])
        elif kind == "action":
            value, silent = self._pipeline(node[1], dot, variables)
            if not silent:
                output.append(shown(value, top=True))
        elif kind == "template":
            if node[1] not in self._named:
                raise TemplateError(f'template "{node[1]}" not defined', node[3])
            value = self._pipeline(node[2], dot, variables)[0] if node[2] else None
            self._run(self._named[node[1]], value, {"$": value}, output)
        elif kind in _LOOPS:
            raise _Jump(kind)
        elif kind == "range":
            self._range(node, dot, dict(variables), output)
        else:
            scope = dict(variables)
            value, _ = self._pipeline(node[1], dot, scope)
            chosen, inner = (node[2], value if kind == "with" else dot) if truth(value) else (node[3], dot)
            self._run(chosen, inner, scope, output)
            variables.update({name: scope[name] for name in variables})

    def _range(self, node: Node, dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        tokens = node[1]
        names = list[str]()
        if any(token == ("mark", ":=") for token in tokens):
            split = tokens.index(("mark", ":="))
            names = [text for kind, text in tokens[:split] if kind == "variable"]
            tokens = tokens[split + 1 :]
        value, _ = self._pipeline(tokens, dot, variables)
        pairs = children(value)
        if pairs is None:
            raise TemplateError(f"range can't iterate over {shown(value)}", node[4])
        if not pairs:
            self._run(node[3], dot, variables, output)
        for key, item in pairs:
            variables.update(zip(names, [item] if len(names) == 1 else [key, item], strict=False))
            try:
                self._run(node[2], item, variables, output)
            except _Jump as jump:
                if jump.args[0] == "break":
                    break

    def _pipeline(self, tokens: list[Token], dot: Any, variables: dict[str, Any]) -> tuple[Any, bool]:
        """Evaluate a pipeline. Return its value and whether it is a variable assignment, which prints nothing."""
        name = ""
        if len(tokens) > 1 and tokens[0][0] == "variable" and tokens[1][1] in (":=", "="):
            name = tokens[0][1]
            tokens = tokens[2:]
        value, rest = self._commands(tokens, dot, variables)
        if rest:
            raise TemplateError(f"unexpected {rest[0][1]!r} in command")
        if name:
            variables[name] = value
        return value, bool(name)

    def _commands(self, tokens: list[Token], dot: Any, variables: dict[str, Any]) -> tuple[Any, list[Token]]:
        """Evaluate commands joined by ``|`` up to a closing parenthesis. Return the value and the remaining tokens.

        Each command takes the previous result as its last argument.
        """
        before: list[Any] = []
        while True:
            arguments: list[Any] = []
            function = ""
            while (tokens and tokens[0][1] not in ("|", ")")) or (tokens and tokens[0][0] == "string"):
                token, *tokens = tokens
                if token[0] == "word" and token[1] in FUNCTIONS:
                    if not arguments and not function:
                        function = token[1]
                        continue
                    arguments.append(call(token[1], []))
                elif token == ("mark", "("):
                    value, tokens = self._commands(tokens, dot, variables)
                    tokens = tokens[1:]
                    if tokens and tokens[0][0] == "field":
                        value = self._walk(value, tokens[0][1])
                        tokens = tokens[1:]
                    arguments.append(value)
                else:
                    arguments.append(self._operand(token, dot, variables))
            if function:
                value = call(function, [*arguments, *before])
            elif len(arguments) != 1 or before:
                raise TemplateError(
                    "missing value for command"
                    if not arguments
                    else f"can't give argument to non-function {shown(arguments[0])}"
                )
            else:
                [value] = arguments
            if not tokens or tokens[0][1] != "|":
                return value, tokens
            before = [value]
            tokens = tokens[1:]

    def _operand(self, token: Token, dot: Any, variables: dict[str, Any]) -> Any:
        kind, text = token
        if kind == "dot":
            return dot
        if kind == "field":
            return self._walk(dot, text)
        if kind == "variable":
            name, _, fields = text.partition(".")
            if name not in variables:
                raise TemplateError(f'undefined variable "{name}"')
            return self._walk(variables[name], f".{fields}") if fields else variables[name]
        if kind == "string":
            return _string(token)
        if kind == "char":
            return ord(text[1:-1].encode().decode("unicode_escape"))
        if kind == "number":
            return float(text) if re.search(r"[.eE]", text) and text[:2].lower() != "0x" else int(text, 0)
        if text in ("true", "false", "nil"):
            return {"true": True, "false": False, "nil": None}[text]
        raise TemplateError(f'function "{text}" not defined')

    def _walk(self, value: Any, path: str) -> Any:
        """Look up a field path such as ``.a.b``. As in Go, a missing map key gives no value, and a field of a non-map
        is an error.
        """
        for name in path.split(".")[1:]:
            if isinstance(value, dict):
                if name not in value and not self._missing_ok:
                    raise TemplateError(f'map has no entry for key "{name}"')
                value = value.get(name, Missing)
            elif value is Missing or value is None:
                value = Missing
            else:
                raise TemplateError(f"can't evaluate field {name} in type interface {{}}")
        return value


def _pieces(text: str) -> Iterator[tuple[str, str, int]]:
    """Split a template into ``(kind, content, line)`` items, where ``kind`` is ``text`` or ``action`` (a ``{{...}}``).

    Trim markers are applied and comments are dropped.
    """
    position = 0
    trim = False
    while position < len(text):
        opening = text.find("{{", position)
        literal = text[position:] if opening < 0 else text[position:opening]
        literal = literal.lstrip() if trim else literal
        if opening < 0:
            if literal:
                yield "text", literal, 0
            return
        line = text.count("\n", 0, opening) + 1
        match = _closed(text, opening, line)
        if re.match(r"\{\{-\s", text[opening : opening + 4]):
            literal = literal.rstrip()
        if literal:
            yield "text", literal, line
        trim = bool(re.search(r"\s-\}\}$", match[0]))
        content = match[1].strip()
        if not (content.startswith("/*") and content.endswith("*/")):
            if not content:
                raise TemplateError("missing value for command", line)
            yield "action", re.sub(r"^(\w+)\s+", r"\1 ", content), line
        position = match.end()


def _closed(text: str, opening: int, line: int) -> re.Match[str]:
    match = _ACTION.match(text, opening)
    if match is None:
        raise TemplateError("unclosed action", line)
    return match


def _tokens(text: str, line: int) -> list[Token]:
    found: list[Token] = []
    position = 0
    text = text.rstrip()
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None:
            raise TemplateError(f"unexpected {text[position:].strip()[:1]!r} in command", line)
        assert match.lastgroup is not None
        found.append((match.lastgroup, match[match.lastgroup]))
        position = match.end()
    return found


def _string(token: Token) -> str:
    kind, text = token
    if kind != "string":
        raise TemplateError(f"unexpected {text!r}: a name in quotes is needed")
    if text.startswith("`"):
        return text[1:-1]
    import json

    try:
        return str(json.loads(text))
    except ValueError:
        return text[1:-1].encode("latin-1", "backslashreplace").decode("unicode_escape")
