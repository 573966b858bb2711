"""The subset of Go's ``text/template`` that ``-o go-template`` needs for JSON data.

It supports actions, pipelines, variables, ``if``/``else``, ``range``, ``with``, ``define``/``template``/``block``,
``break``/``continue``, trim markers, comments, the built-in functions, and kubectl's ``exists`` and
``base64decode``. Values have no methods. Anything unsupported raises an error that names it.
"""

import json
import re
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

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


class Token(NamedTuple):
    """A word of an action. ``kind`` is the name of its group in ``_TOKEN``."""

    kind: str
    text: str


class Node(NamedTuple):
    """A node of the syntax tree.

    ``kind`` is ``text``, ``action`` or a keyword: ``if``, ``with``, ``range``, ``template``, ``break``, ``continue``.
    """

    kind: str
    line: int
    #: The literal text, or the name of the template to call.
    text: str = ""
    pipeline: Sequence[Token] = ()
    body: Sequence["Node"] = ()
    otherwise: Sequence["Node"] = ()


_PIPE = Token("mark", "|")
_OPEN = Token("mark", "(")
_CLOSE = Token("mark", ")")
_DECLARE = Token("mark", ":=")
_ASSIGN = Token("mark", "=")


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
                nodes.append(Node("text", line, text))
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
                nodes.append(Node("template", line, _string(name), pipeline))
            elif text in _LOOPS:
                nodes.append(Node(text, line))
            else:
                nodes.append(Node("action", line, pipeline=_tokens(text, line)))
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
        return Node(word, line, pipeline=tokens, body=body, otherwise=otherwise)

    def _define(self, word: str, rest: str, line: int) -> list[Node]:
        name, *pipeline = _tokens(rest, line)
        self._named[_string(name)], _ = self._parse()
        return [Node("template", line, _string(name), pipeline)] if word == "block" else []

    # --- execution ---

    def _run(self, nodes: Sequence[Node], dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        for node in nodes:
            try:
                self._run_one(node, dot, variables, output)
            except TemplateError as error:
                error.line = error.line or node.line
                raise

    def _run_one(self, node: Node, dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        if node.kind == "text":
            output.append(node.text)
        elif node.kind == "action":
            value, is_assignment = self._pipeline(node.pipeline, dot, variables)
            if not is_assignment:
                output.append(shown(value, top=True))
        elif node.kind == "template":
            if node.text not in self._named:
                raise TemplateError(f'template "{node.text}" not defined', node.line)
            value = self._pipeline(node.pipeline, dot, variables)[0] if node.pipeline else None
            self._run(self._named[node.text], value, {"$": value}, output)
        elif node.kind in _LOOPS:
            raise _Jump(node.kind)
        elif node.kind == "range":
            self._range(node, dot, dict(variables), output)
        else:
            self._if_or_with(node, dot, variables, output)

    def _if_or_with(self, node: Node, dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        scope = dict(variables)
        value, _ = self._pipeline(node.pipeline, dot, scope)
        if truth(value):
            self._run(node.body, value if node.kind == "with" else dot, scope, output)
        else:
            self._run(node.otherwise, dot, scope, output)
        # Assignments to outer variables last, and new variables do not.
        variables.update({name: scope[name] for name in variables})

    def _range(self, node: Node, dot: Any, variables: dict[str, Any], output: list[str]) -> None:
        """Run a ``range`` loop's body for each item, or its ``else`` part if there is none."""
        tokens = node.pipeline
        names = []
        if _DECLARE in tokens:
            split = tokens.index(_DECLARE)
            names = [token.text for token in tokens[:split] if token.kind == "variable"]
            tokens = tokens[split + 1 :]
        value, _ = self._pipeline(tokens, dot, variables)
        pairs = children(value)
        if pairs is None:
            raise TemplateError(f"range can't iterate over {shown(value)}", node.line)
        if not pairs:
            self._run(node.otherwise, dot, variables, output)
        for key, item in pairs:
            variables.update(zip(names, [item] if len(names) == 1 else [key, item], strict=False))
            try:
                self._run(node.body, item, variables, output)
            except _Jump as jump:
                if jump.args[0] == "break":
                    break

    def _pipeline(self, pipeline: Sequence[Token], dot: Any, variables: dict[str, Any]) -> tuple[Any, bool]:
        """Evaluate a pipeline. Return its value and whether it is a variable assignment, which prints nothing."""
        tokens = deque(pipeline)
        name = ""
        if len(tokens) > 1 and tokens[0].kind == "variable" and tokens[1] in (_DECLARE, _ASSIGN):
            name = tokens.popleft().text
            tokens.popleft()
        value = self._commands(tokens, dot, variables)
        if tokens:
            raise TemplateError(f"unexpected {tokens[0].text!r} in command")
        if name:
            variables[name] = value
        return value, bool(name)

    def _commands(self, tokens: deque[Token], dot: Any, variables: dict[str, Any]) -> Any:
        """Consume and evaluate commands joined by ``|``, up to a closing parenthesis.

        Each command takes the previous result as its last argument.
        """
        value = self._command(tokens, [], dot, variables)
        while tokens and tokens[0] == _PIPE:
            tokens.popleft()
            value = self._command(tokens, [value], dot, variables)
        return value

    def _command(self, tokens: deque[Token], piped: list[Any], dot: Any, variables: dict[str, Any]) -> Any:
        """Consume and evaluate one command: a function with its arguments, or a single value."""
        function = tokens.popleft().text if tokens and _is_function(tokens[0]) else ""
        arguments = []
        while tokens and tokens[0] not in (_PIPE, _CLOSE):
            arguments.append(self._argument(tokens, dot, variables))
        if function:
            return call(function, [*arguments, *piped])
        if not arguments:
            raise TemplateError("missing value for command")
        if len(arguments) > 1 or piped:
            raise TemplateError(f"can't give argument to non-function {shown(arguments[0])}")
        return arguments[0]

    def _argument(self, tokens: deque[Token], dot: Any, variables: dict[str, Any]) -> Any:
        token = tokens.popleft()
        if _is_function(token):
            return call(token.text, [])
        if token != _OPEN:
            return self._operand(token, dot, variables)
        value = self._commands(tokens, dot, variables)
        if tokens:
            tokens.popleft()  # the closing parenthesis
        if tokens and tokens[0].kind == "field":
            return self._walk(value, tokens.popleft().text)
        return value

    def _operand(self, token: Token, dot: Any, variables: dict[str, Any]) -> Any:
        """Return the value of a literal, a field, a variable or the dot."""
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


def _is_function(token: Token) -> bool:
    return token.kind == "word" and token.text in FUNCTIONS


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
        match = _match_action(text, opening, line)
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


def _match_action(text: str, opening: int, line: int) -> re.Match[str]:
    match = _ACTION.match(text, opening)
    if match is None:
        raise TemplateError("unclosed action", line)
    return match


def _tokens(text: str, line: int) -> list[Token]:
    tokens: list[Token] = []
    position = 0
    text = text.rstrip()
    while position < len(text):
        match = _TOKEN.match(text, position)
        if match is None:
            raise TemplateError(f"unexpected {text[position:].strip()[:1]!r} in command", line)
        assert match.lastgroup is not None
        tokens.append(Token(match.lastgroup, match[match.lastgroup]))
        position = match.end()
    return tokens


def _string(token: Token) -> str:
    kind, text = token
    if kind != "string":
        raise TemplateError(f"unexpected {text!r}: a name in quotes is needed")
    if text.startswith("`"):
        return text[1:-1]
    try:
        return str(json.loads(text))
    except ValueError:
        return text[1:-1].encode("latin-1", "backslashreplace").decode("unicode_escape")
