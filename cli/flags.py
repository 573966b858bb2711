"""Parses flags with the rules and error messages of kubectl's parser. Upstream: ``spf13/pflag``.

A flag is declared by one line of the command table, which is also its help: ``-o, --output='': output format``. The
default gives the type: ``false`` is a boolean (``--flag`` alone sets it), ``0`` an integer, ``0s`` a duration
(parsed to seconds), ``''`` a string, ``[]`` a repeatable string, and ``[,]`` a repeatable, comma-separated list.

A local command's flag may have the default ``None``, and a placeholder for the help: ``--nodes=None <N>: how many``.
``<N>`` and ``<PORT>`` are integers, ``<DURATION>`` is seconds, and ``<BOOLEAN>`` adds a ``--no-`` form. ``<a|b>`` lists
the choices, in lower case. ``<X,...>`` is a list. ``<[X]>`` may be left out, which gives True.
"""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from minik8s.util.formats.duration import parse_seconds
from minik8s.util.strconv import parse_bool

_LINE = re.compile(r"(?:-(\w), )?--([\w-]+)=(.*?)(?: <(\S+)>)?:(?: +|$)(.*)")
#: The values that these flags take when given without one.
_IMPLIED_VALUES = {"dry-run": "unchanged", "cascade": "background", "validate": "strict"}


class FlagError(Exception):
    """The command line does not match the command's flags. The message is the same as kubectl's."""


class Flag(NamedTuple):
    """The declaration of one flag. ``default`` is unparsed, as in the command table; ``value`` is the placeholder."""

    name: str
    short: str
    default: str
    help: str
    value: str = ""

    @property
    def attribute(self) -> str:
        """The flag's attribute name in the options: ``dry_run`` for ``--dry-run``, ``for_`` for ``--for``."""
        return self.name.replace("-", "_") + ("_" if self.name in ("as", "class", "command", "for", "from") else "")

    @property
    def alone(self) -> str:
        """The value that the flag takes when given without one; empty if a value is required."""
        return "true" if self.default in ("true", "false") else _IMPLIED_VALUES.get(self.name, "")

    def start(self) -> Any:
        """Return the flag's default as a Python value."""
        if self.default in ("true", "false"):
            return self.default == "true"
        if self.default == "None":
            return None
        if self.default in ("[]", "[,]"):
            return []
        if self.default[:1] == "'":
            return self.default[1:-1]
        return int(self.default) if self.default.lstrip("-").isdigit() else _seconds(self.default)

    def read(self, text: str, before: Any) -> Any:
        """Parse ``text`` and return the flag's new value. A repeatable flag appends to its value ``before``."""
        if isinstance(before, list):
            return before + (_comma_separated(text) if self.default == "[,]" else [text])
        if self.default in ("true", "false"):
            if (boolean := parse_bool(text)) is None:
                raise self._invalid(text, "strconv.ParseBool")
            return boolean
        if self.default.lstrip("-").isdigit():
            try:
                return int(text)
            except ValueError:
                raise self._invalid(text, "strconv.ParseInt") from None
        if self.default[:1] == "'":
            return text
        try:
            return _seconds(text)
        except ValueError:
            raise FlagError(
                f'invalid argument "{text}" for "{self._names}" flag: time: invalid duration "{text}"'
            ) from None

    def assign(self, options: "Options", text: str) -> None:
        """Parse ``text`` into the options, where the flag then counts as given."""
        options.given.add(self.name)
        setattr(options, self.attribute, self.read(text, getattr(options, self.attribute)))

    def _invalid(self, text: str, function: str) -> FlagError:
        reason = f'{function}: parsing "{text}": invalid syntax'
        return FlagError(f'invalid argument "{text}" for "{self._names}" flag: {reason}')

    @property
    def _names(self) -> str:
        return f"-{self.short}, --{self.name}" if self.short else f"--{self.name}"


def _comma_separated(text: str) -> list[str]:
    """Split a list value at commas. As in pflag, an item that contains a comma is written in double quotes."""
    if '"' not in text or "\n" in text or "\r" in text:
        return text.split(",")
    import csv

    return next(csv.reader([text]))


def key_values(texts: list[str]) -> dict[str, str]:
    """Parse the ``KEY=VALUE`` items of a repeated flag. An item without ``=`` has an empty value."""
    pairs = (text.partition("=") for text in texts)
    return {key: value for key, _, value in pairs}


def _seconds(text: str) -> float:
    return parse_seconds(text)


class Options:
    """A parsed command line, with one attribute per flag. :mod:`cli.options` declares the attributes of each command.

    ``command`` is the command's name and ``words`` its positional arguments. ``before_dash`` counts the words before
    ``--`` (None if absent). ``given`` holds the names of the flags that were set, and ``typed`` each one's name
    and text, in the order of the command line. ``shadowed`` names the global flags in whose place the command has a
    flag of its own. ``preference`` is the kuberc.
    """

    def __init__(self, **values: Any) -> None:
        self.command = ""
        self.words: list[str] = []
        self.before_dash: int | None = None
        self.given: set[str] = set()
        self.shadowed: set[str] = set()
        self.typed: list[tuple[str, str]] = []
        self.preference: dict[str, Any] = {}
        self.__dict__.update(values)

    if TYPE_CHECKING:

        def __setattr__(self, name: str, value: Any) -> None: ...

    def __getattr__(self, name: str) -> Any:
        raise AttributeError(f"the command has no flag --{name.replace('_', '-')}")


class OptionalFlags:
    """A typed view of any command's options, for code that several share. A flag that it lacks has the value below."""

    all: bool | None = None
    allow_missing_template_keys: bool = True
    append_hash: bool = False
    as_user_extra: Sequence[str] = ()
    chunk_size: int = 0
    detach_keys: str = ""
    dry_run: str | None = None
    field_selector: str = ""
    filename: Sequence[str] = ()
    from_env_file: Sequence[str] = ()
    from_literal: Sequence[str] = ()
    kustomize: str = ""
    local: bool = False
    match_server_version: bool = False
    no_headers: bool = False
    node_port: int = 0
    otlp_endpoint: str = ""
    otlp_protocol: str = ""
    output: str = ""
    pod_running_timeout: float = 0
    record: bool = False
    recursive: bool = False
    show_managed_fields: bool = False
    subresource: str | None = None
    template: str | None = None
    # Of ``up``: the options that a caller built for an earlier release lack these.
    container_runtime_endpoint: str | None = None
    hollow_cpu_usage: str | None = None
    hollow_crash_rate: str | None = None
    hollow_memory_usage: str | None = None
    hollow_nodes: int | None = None
    hollow_start_time: str | None = None
    hollow_taint: str | None = None
    kubernetes_version: str | None = None
    layout: str | None = None
    provider: str | None = None
    publish_services: bool | None = None
    service_cidr: str | None = None
    subnet: str | None = None
    upstream: Sequence[str] = ()

    def __init__(self, options: object) -> None:
        self._options = options

    if not TYPE_CHECKING:  # mypy would accept any name

        def __getattribute__(self, name):
            return getattr(super().__getattribute__("_options"), name, getattr(OptionalFlags, name))


def flags_of(lines: str) -> list[Flag]:
    """Parse flag declarations from the command table, one per line."""
    flags = []
    for line in filter(None, map(str.strip, lines.splitlines())):
        match = _LINE.fullmatch(line)
        if match is None:
            raise ValueError(f"no flag: {line!r}")
        short, name, default, value, description = match.groups("")
        flags.append(Flag(name, short, default, description, value))
    return flags


def parse(flags: list[Flag], arguments: list[str]) -> Options:
    """Parse a command's arguments. Flags may appear anywhere before ``--``. Raises FlagError."""
    names = {declared.name: declared for declared in flags}
    shorts = {declared.short: declared for declared in flags if declared.short}
    options = Options(**{declared.attribute: declared.start() for declared in flags})
    options.shadowed = {declared.name for declared in flags if names[declared.name] is not declared}

    def set_flag(flag: Flag, text: str) -> None:
        options.typed.append((flag.name, text))
        flag.assign(options, text)

    rest = iter(arguments)
    for word in rest:
        if word == "--":
            options.before_dash = len(options.words)
            options.words += rest
        elif word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            name = name.replace("_", "-")
            if name not in names:
                raise FlagError(f"unknown flag: --{name}")
            flag = names[name]
            if not equals and not (value := flag.alone):
                value = _next_argument(rest, f"flag needs an argument: --{name}")
            set_flag(flag, value)
        elif word.startswith("-") and word != "-":
            _shorthands(shorts, word, rest, set_flag)
        else:
            options.words.append(word)
    return options


def _shorthands(shorts: dict[str, Flag], word: str, rest: Iterator[str], set_flag: Callable[[Flag, str], None]) -> None:
    """Parse a word of short flags: ``-it``, ``-n shop``, ``-nshop`` or ``-n=shop``."""
    letters = word[1:]
    while letters:
        letter = letters[0]
        letters = letters[1:]
        if letter not in shorts:
            raise FlagError(f"unknown shorthand flag: '{letter}' in {word}")
        flag = shorts[letter]
        if letters.startswith("="):
            return set_flag(flag, letters[1:])
        if flag.alone:
            set_flag(flag, flag.alone)
        elif letters:
            return set_flag(flag, letters)
        else:
            return set_flag(flag, _next_argument(rest, f"flag needs an argument: '{letter}' in {word}"))
    return None


def _next_argument(rest: Iterator[str], message: str) -> str:
    """Return the next argument. Raises FlagError with ``message`` if there is none."""
    for word in rest:
        return word
    raise FlagError(message)
