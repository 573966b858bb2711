"""Parses a Go template into a syntax tree. Upstream: Go's ``text/template/parse``.

The grammar of an action, in which only the operands of a command need space between them::

    action   = "{{" [keyword] [variables (":=" | "=")] pipeline "}}"
    pipeline = command {"|" command}
    command  = operand {operand}
    operand  = (literal | function | "." | field | variable | "(" pipeline ")") {field}
"""

import contextlib
import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from minik8s.cli.printers.gofunctions import FUNCTIONS, TemplateError

_SPACE = " \t\r\n"
_OPENING = re.compile(r"\{\{(?P<trim>-[ \t\r\n])?")
_CLOSING = re.compile(r"(?:[ \t\r\n]-)?\}\}")
_TOKEN = re.compile(
    r"""(?P<close>(?:[ \t\r\n]+-)?\}\}) | (?P<space>[ \t\r\n]+) |
    (?P<string>"(?:[^"\\\n]|\\.)*"|`[^`]*`) | (?P<char>'(?:[^'\\\n]|\\.)*') |
    (?P<number>(?:[-+0-9]|\.[0-9])(?:[eEpP][-+]|[\w.])*) |
    (?P<variable>\$\w*) | (?P<field>\.\w+) | (?P<dot>\.) | (?P<word>\w+) | (?P<mark>:=|[|()=,])""",
    re.VERBOSE,
)
_AFTER_A_NAME = re.compile(r"[ \t\r\n.,|:()]|\}\}|\Z")
_UNTERMINATED = {
    "": "unclosed action",
    '"': "unterminated quoted string",
    "`": "unterminated raw quoted string",
    "'": "unterminated character constant",
    ":": "expected :=",
}
_ESCAPE = re.compile(r"\\(x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|[0-3][0-7]{2}|.)")
_ESCAPED = dict(zip("abfnrtv\\", "\a\b\f\n\r\t\v\\", strict=True))
_CONSTANTS = {"true": True, "false": False, "nil": None}


class Token(NamedTuple):
    """A piece of a template. ``kind`` is ``text``, ``open``, ``eof`` or the name of a group in ``_TOKEN``."""

    kind: str
    text: str


class Operand(NamedTuple):
    """A ``literal``, ``function``, ``variable``, ``pipeline`` or the ``dot``, with the fields that follow it."""

    kind: str
    value: Any = None
    fields: tuple[str, ...] = ()


class Pipeline(NamedTuple):
    """Commands, and the variables that get their result. ``declares`` tells ``:=`` from ``=``."""

    commands: Sequence[Sequence[Operand]] = ()
    variables: Sequence[str] = ()
    declares: bool = False


class Node(NamedTuple):
    """A node of the syntax tree.

    ``kind`` is ``text``, ``action`` or a keyword: ``if``, ``with``, ``range``, ``template``, ``break``, ``continue``.
    """

    kind: str
    line: int
    #: The literal text, or the name of the template to call.
    text: str = ""
    pipeline: Pipeline = Pipeline()
    body: Sequence[Node] = ()
    otherwise: Sequence[Node] = ()


_CLOSE = Token("close", "}}")
_PIPE = Token("mark", "|")
_RIGHT_PARENTHESIS = Token("mark", ")")


def _scan(text: str) -> Iterator[tuple[Token, int]]:
    """Yield each token with its line. Trim markers are applied and comments are dropped."""
    position = 0
    while opening := _OPENING.search(text, position):
        line = text.count("\n", 0, opening.start()) + 1
        literal = text[position : opening.start()]
        yield Token("text", literal.rstrip(_SPACE) if opening["trim"] else literal), line
        if text.startswith("/*", opening.end()):
            match = _comment_end(text, opening.end(), line)
        else:
            yield Token("open", "{{"), line
            match = opening
            while (match := _match_token(text, match.end(), line)).lastgroup != "close":
                yield Token(match.lastgroup or "", match[0]), line
                line += match[0].count("\n")
            yield _CLOSE, line
        position = match.end()
        if match[0].endswith("-}}"):
            position = len(text) - len(text[position:].lstrip(_SPACE))
    last_line = text.count("\n") + 1
    yield Token("text", text[position:]), last_line
    yield Token("eof", ""), last_line


def _comment_end(text: str, start: int, line: int) -> re.Match[str]:
    end = text.find("*/", start + 2)
    if end < 0:
        raise TemplateError("unclosed comment", line)
    if closing := _CLOSING.match(text, end + 2):
        return closing
    raise TemplateError("comment ends before closing delimiter", line)


def _match_token(text: str, position: int, line: int) -> re.Match[str]:
    match = _TOKEN.match(text, position)
    if match is None:
        character = text[position : position + 1]
        raise TemplateError(_UNTERMINATED.get(character, f'unexpected "{character}" in command'), line)
    if match.lastgroup in ("variable", "field", "dot", "word") and not _AFTER_A_NAME.match(text, match.end()):
        character = text[match.end()]
        raise TemplateError(f"bad character U+{ord(character):04X} '{character}'", line)
    return match


def _unquote(literal: str) -> str:
    """Return the value of a string or character literal."""
    quote = literal[0]
    if quote == "`":
        return literal[1:-1].replace("\r", "")

    def unescape(escape: re.Match[str]) -> str:
        code = escape[1]
        if len(code) == 1:
            return code if code == quote else _ESCAPED[code]
        number = int(code, 8) if code.isdigit() else int(code[1:], 16)
        is_byte = quote == '"' and code[0] not in "uU"
        return bytes([number]).decode(errors="surrogateescape") if is_byte else chr(number)

    try:
        return _ESCAPE.sub(unescape, literal[1:-1]).encode(errors="surrogateescape").decode(errors="surrogateescape")
    except KeyError, ValueError, OverflowError:
        raise TemplateError("invalid syntax") from None


def _number(text: str) -> int | float:
    with contextlib.suppress(ValueError, OverflowError):
        if re.fullmatch(r"[-+]?0[xX].*[pP].*", text):
            return float.fromhex(text.replace("_", ""))
        if re.fullmatch(r"[-+]?[\d_]*[.eE].*", text):
            return float(text)
        return int(text, 8 if re.fullmatch(r"[-+]?0[\d_]+", text) else 0)
    raise TemplateError(f'bad number syntax: "{text}"')


class Parser:
    """Parses a template into ``tree``, and its ``define`` and ``block`` actions into ``named``.

    Raises TemplateError, also for an unknown function or variable in a branch that would never run.
    """

    def __init__(self, text: str) -> None:
        self.named: dict[str, Sequence[Node]] = {}
        self._tokens = list(_scan(text))
        self._position = 0
        self._line = 1
        self._variables = ["$"]
        self._loops = 0
        try:
            self.tree, end = self._nodes(is_top=True)
            if end:
                raise TemplateError(f"unexpected {{{{{end}}}}}")
        except TemplateError as error:
            error.line = self._line
            raise
        except RecursionError:
            raise TemplateError("max expression depth exceeded", self._line) from None

    def _adjacent(self) -> Token:
        """Return the next token, even if it is space."""
        token, self._line = self._tokens[self._position]
        return token

    def _peek(self) -> Token:
        if self._adjacent().kind == "space":
            self._position += 1
        return self._adjacent()

    def _take(self) -> Token:
        token = self._peek()
        self._position += 1
        return token

    def _accept(self, *texts: str) -> str:
        """Consume and return the next token of an action if it is one of these."""
        return self._take().text if self._peek().text in texts else ""

    def _close(self, context: str) -> None:
        if (token := self._take()) != _CLOSE:
            raise TemplateError(f'unexpected "{token.text}" in {context}')

    def _nodes(self, *, is_top: bool = False) -> tuple[list[Node], str]:
        """Parse up to the keyword ``end`` or ``else``. Return the nodes and that keyword."""
        nodes = []
        while (token := self._take()).kind != "eof":
            if token.kind == "text":
                nodes.append(Node("text", self._line, token.text))
            elif end := self._accept("end", "else"):
                return nodes, end
            elif is_top and self._accept("define"):
                name = self._template_name("define")
                self._close("define clause")
                self._define(name)
            else:
                nodes.append(self._action())
        if not is_top:
            raise TemplateError("unexpected EOF")
        return nodes, ""

    def _nodes_to_end(self) -> list[Node]:
        nodes, end = self._nodes()
        if end != "end":
            raise TemplateError("expected end; found {{else}}")
        self._close("end")
        return nodes

    def _action(self) -> Node:
        line = self._line
        if keyword := self._accept("if", "with", "range"):
            return self._branch(keyword)
        if keyword := self._accept("break", "continue"):
            self._close(keyword)
            if not self._loops:
                raise TemplateError(f"{{{{{keyword}}}}} outside {{{{range}}}}")
            return Node(keyword, line)
        if keyword := self._accept("template", "block"):
            name = self._template_name(keyword)
            has_no_argument = keyword == "template" and self._accept(_CLOSE.text)
            pipeline = Pipeline() if has_no_argument else self._pipeline(f"{keyword} clause")
            if keyword == "block":
                self._define(name)
            return Node("template", line, name, pipeline)
        return Node("action", line, pipeline=self._pipeline("command"))

    def _branch(self, keyword: str) -> Node:
        line = self._line
        outer_variables = len(self._variables)
        pipeline = self._pipeline(keyword)
        is_loop = keyword == "range"
        self._loops += is_loop
        body, end = self._nodes()
        self._loops -= is_loop
        if end == "else" and not is_loop and self._accept(keyword):
            otherwise = [self._branch(keyword)]
        else:
            self._close(end)
            otherwise = self._nodes_to_end() if end == "else" else []
        del self._variables[outer_variables:]
        return Node(keyword, line, pipeline=pipeline, body=body, otherwise=otherwise)

    def _template_name(self, keyword: str) -> str:
        token = self._take()
        if token.kind != "string":
            raise TemplateError(f'unexpected "{token.text}" in {keyword} clause')
        return _unquote(token.text)

    def _define(self, name: str) -> None:
        """Parse the body of a named template, which sees neither the variables nor the loops around it."""
        outer = (self._variables, self._loops)
        self._variables = ["$"]
        self._loops = 0
        body = self._nodes_to_end()
        self._variables, self._loops = outer
        if _is_blank(self.named.get(name, ())):
            self.named[name] = body
        elif not _is_blank(body):
            raise TemplateError(f'template: multiple definition of template "{name}"')

    def _pipeline(self, context: str, end: Token = _CLOSE) -> Pipeline:
        variables, operator = self._declaration(context)
        commands: list[list[Operand]] = []
        while not self._accept(end.text):
            if self._peek() == _CLOSE:
                raise TemplateError("unclosed left paren")
            command = self._command()
            if commands and command[0].kind in ("literal", "dot") and not command[0].fields:
                raise TemplateError(f"non executable command in pipeline stage {len(commands) + 1}")
            commands.append(command)
            self._accept(_PIPE.text)
        if not commands:
            raise TemplateError(f"missing value for {context}")
        return Pipeline(commands, variables, operator == ":=")

    def _declaration(self, context: str) -> tuple[list[str], str]:
        """Parse ``$a :=``, ``$a =`` or ``$a, $b :=`` if that is next. Return the names and the operator."""
        start = self._position
        names = []
        while self._peek().kind == "variable":
            names.append(self._take().text)
            if operator := self._accept(":=", "="):
                self._variables += names
                return names, operator
            if not self._accept(","):
                break
            if context != "range" or len(names) > 1:
                raise TemplateError(f"too many declarations in {context}")
        self._position = start
        return [], ""

    def _command(self) -> list[Operand]:
        operands = []
        while True:
            operands.append(self._operand())
            is_separated = self._adjacent().kind == "space"
            if self._peek() in (_CLOSE, _PIPE, _RIGHT_PARENTHESIS):
                return operands
            if not is_separated:
                raise TemplateError(f'unexpected "{self._peek().text}" in operand')

    def _operand(self) -> Operand:
        first = self._peek()
        term = Operand("dot") if first.kind == "field" else self._term(self._take())
        fields = []
        while self._adjacent().kind == "field":
            fields.append(self._take().text[1:])
        if fields and (term.kind == "literal" or first.kind == "dot"):
            raise TemplateError(f'unexpected . after term "{first.text}"')
        return term._replace(fields=tuple(fields))

    def _term(self, token: Token) -> Operand:
        kind, text = token
        if kind in ("string", "char", "number") or text in _CONSTANTS:
            return Operand("literal", _literal(token))
        if kind == "word":
            if text not in FUNCTIONS:
                raise TemplateError(f'function "{text}" not defined')
            return Operand("function", text)
        if kind == "variable" and text not in self._variables:
            raise TemplateError(f'undefined variable "{text}"')
        if kind in ("variable", "dot"):
            return Operand(kind, text)
        if text == "(":
            return Operand("pipeline", self._pipeline("parenthesized pipeline", _RIGHT_PARENTHESIS))
        raise TemplateError(f'unexpected "{text}" in command')


def _literal(token: Token) -> Any:
    if token.kind == "word":
        return _CONSTANTS[token.text]
    if token.kind == "number":
        return _number(token.text)
    value = _unquote(token.text)
    if token.kind == "char" and len(value) != 1:
        raise TemplateError(f"malformed character constant: {token.text}")
    return ord(value) if token.kind == "char" else value


def _is_blank(nodes: Sequence[Node]) -> bool:
    return all(node.kind == "text" and not node.text.strip() for node in nodes)
