"""Declares flags, and parses them with the rules and error messages of kubectl's parser. Upstream: ``spf13/pflag``.

A command's options are a subclass of :class:`Options`. Each flag is an attribute, made by the function for its type::

    class ScaleOptions(Options):
        current_replicas: int = flags.integer("scale only if this is the current number of replicas", -1)
        for_: str = flags.string("a trailing underscore is no part of the name", short="f")

These are not dataclasses, because importing and defining those would slow down every short command.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Self, TypedDict, Unpack

from minik8s.util.formats.duration import parse_seconds
from minik8s.util.strconv import parse_bool


class FlagError(Exception):
    """The command line does not match the command's flags. The message is the same as kubectl's."""


class Details(TypedDict, total=False):
    """The keywords that every declaration takes. :class:`Flag` explains them."""

    name: str
    short: str
    placeholder: str
    implied: str
    deprecated: str
    is_secret: bool


class Flag:
    """The declaration of one flag. In an instance of its options, it reads as its default until it is set.

    - ``read`` converts the flag's text, or raises ValueError with the reason. If the flag ``repeats``, it returns a
      list, which is appended to the earlier ones.
    - ``shown_default`` is the default as the help shows it. A local command's help shows ``placeholder`` instead.
    - ``name`` is only needed if it differs from the attribute's.
    - ``implied`` is the text that the flag stands for when it has no ``=``. Without it, the next word is the text.
    - ``deprecated`` is advice for whoever uses the flag. ``--record`` leaves out the text of one that ``is_secret``.
    """

    def __init__(
        self,
        read: Callable[[str], Any],
        help: str,
        default: Any = None,
        shown_default: str = "",
        *,
        repeats: bool = False,
        is_negatable: bool = False,
        name: str = "",
        short: str = "",
        placeholder: str = "",
        implied: str = "",
        deprecated: str = "",
        is_secret: bool = False,
    ) -> None:
        self.read = read
        self.help = help
        self.default = default
        self.shown_default = shown_default
        self.repeats = repeats
        self.is_negatable = is_negatable
        self.name = name
        self.short = short
        self.placeholder = placeholder
        self.implied = implied
        self.deprecated = deprecated
        self.is_secret = is_secret

    def __set_name__(self, owner: type, attribute: str) -> None:
        self.attribute = attribute
        self.name = self.name or attribute.rstrip("_").replace("_", "-")

    def __get__(self, options: Options | None, owner: type) -> Any:
        if options is None:
            return self
        value = self.default.copy() if isinstance(self.default, list) else self.default
        setattr(options, self.attribute, value)
        return value

    @property
    def is_boolean(self) -> bool:
        return self.read is _read_boolean

    @property
    def spellings(self) -> str:
        """``-o, --output``."""
        return f"-{self.short}, --{self.name}" if self.short else f"--{self.name}"

    def assign(self, options: Options, text: str) -> None:
        """Parse ``text`` into the options, where the flag then counts as given. Raises FlagError."""
        try:
            value = self.read(text)
        except ValueError as error:
            raise FlagError(f'invalid argument "{text}" for "{self.spellings}" flag: {error}') from None
        if self.repeats:
            value = [*(getattr(options, self.attribute) or ()), *value]
        options.given.add(self.name)
        setattr(options, self.attribute, value)


class Argument:
    """The declaration of a local command's positional argument. :func:`bind_arguments` sets it."""

    def __init__(
        self,
        placeholder: str,
        help: str = "",
        *,
        is_required: bool = True,
        repeats: bool = False,
        follows_dash: bool = False,
    ) -> None:
        self.placeholder = placeholder
        self.help = help
        self.is_required = is_required
        self.repeats = repeats
        self.follows_dash = follows_dash

    def __set_name__(self, owner: type, attribute: str) -> None:
        self.attribute = attribute


# -- readers --


def _read_boolean(text: str) -> bool:
    if (value := parse_bool(text)) is None:
        raise ValueError(f'strconv.ParseBool: parsing "{text}": invalid syntax')
    return value


def read_integer(text: str) -> int:
    try:
        return int(text)
    except ValueError:
        raise ValueError(f'strconv.ParseInt: parsing "{text}": invalid syntax') from None


def _read_duration(text: str) -> float:
    try:
        return parse_seconds(text)
    except ValueError:
        raise ValueError(f'time: invalid duration "{text}"') from None


def read_seconds(text: str) -> float:
    """Read a duration, or a plain number of seconds."""
    return float(text) if text.replace(".", "", 1).isdigit() else parse_seconds(text)


def _read_comma_separated(text: str) -> list[str]:
    """Split a list value at commas. As in pflag, an item that contains a comma is written in double quotes."""
    if '"' not in text or "\n" in text or "\r" in text:
        return text.split(",")
    import csv  # noqa: PLC0415

    return next(csv.reader([text]))


def key_values(texts: list[str]) -> dict[str, str]:
    """Parse the ``KEY=VALUE`` items of a repeated flag. An item without ``=`` has an empty value."""
    pairs = (text.partition("=") for text in texts)
    return {key: value for key, _, value in pairs}


# -- declarations --
# Like dataclasses.field, each is annotated with the type of the option, so that mypy checks the attribute against it.


def _typed(declaration: Flag | Argument) -> Any:
    return declaration


def boolean(help: str, default: bool = False, **details: Unpack[Details]) -> bool:
    details["implied"] = "true"
    return _typed(Flag(_read_boolean, help, default, str(default).lower(), **details))


def negatable(help: str) -> bool | None:
    """Declare a boolean that also has a ``--no-`` form, and is None without either."""
    return _typed(Flag(_read_boolean, help, implied="true", is_negatable=True))


def string(help: str, default: str = "", **details: Unpack[Details]) -> str:
    return _typed(Flag(str, help, default, f"'{default}'", **details))


def integer(help: str, default: int = 0, **details: Unpack[Details]) -> int:
    return _typed(Flag(read_integer, help, default, str(default), **details))


def duration(help: str, default: str = "0s", **details: Unpack[Details]) -> float:
    """Declare a Go duration. The option is in seconds."""
    return _typed(Flag(_read_duration, help, _read_duration(default), default, **details))


def string_array(help: str, **details: Unpack[Details]) -> list[str]:
    """Declare a string that may be repeated."""
    return _typed(Flag(lambda text: [text], help, [], "[]", repeats=True, **details))


def string_slice(help: str, **details: Unpack[Details]) -> list[str]:
    """Declare a comma-separated list that may be repeated."""
    return _typed(Flag(_read_comma_separated, help, [], "[]", repeats=True, **details))


def custom[T](read: Callable[[str], T], help: str, default: str, **details: Unpack[Details]) -> T:
    """Declare a flag with a reader of its own, which also reads the default."""
    return _typed(Flag(read, help, read(default), f"'{default}'", **details))


def optional[T](read: Callable[[str], T], help: str, **details: Unpack[Details]) -> T | None:
    """Declare a flag that is None unless it is given."""
    return _typed(Flag(read, help, **details))


def optional_list[T](read: Callable[[str], list[T]], help: str, **details: Unpack[Details]) -> list[T] | None:
    """Declare a list that may be repeated, and is None unless it is given."""
    return _typed(Flag(read, help, repeats=True, **details))


def choice(choices: tuple[str, ...], help: str, **details: Unpack[Details]) -> str | None:
    """Declare a flag that has one of these values, and is None unless it is given."""

    def read(text: str) -> str:
        if text not in choices:
            raise ValueError(f"choose from {', '.join(choices)}")
        return text

    details["placeholder"] = "|".join(choices)
    return optional(read, help, **details)


def argument(placeholder: str, help: str = "") -> str:
    return _typed(Argument(placeholder, help))


def optional_argument(placeholder: str, help: str) -> str | None:
    return _typed(Argument(placeholder, help, is_required=False))


def arguments(placeholder: str, help: str) -> list[str]:
    """Declare the remaining arguments, of which there must be one at least."""
    return _typed(Argument(placeholder, help, repeats=True))


def command_after_dash(*, is_required: bool) -> list[str]:
    """Declare the words after ``--`` as another program's command line."""
    return _typed(Argument("COMMAND", is_required=is_required, follows_dash=True))


class Options:
    """A parsed command line. A subclass declares its flags, and inherits groups of them.

    A subclass may declare an inherited flag anew, or replace it by a plain value, which is then no flag.

    ``command`` is the command's name, ``argv`` all that follows it, and ``words`` the positional arguments.
    ``before_dash`` counts the words before ``--`` (None if absent). ``given`` holds the names of the flags that were
    set, and ``typed`` each flag with its text, in the order of the command line.
    """

    help: bool = boolean("show this help", short="h")

    def __init__(self) -> None:
        self.command = ""
        self.argv: list[str] = []
        self.words: list[str] = []
        self.before_dash: int | None = None
        self.given: set[str] = set()
        self.typed: list[tuple[Flag, str]] = []

    @classmethod
    def of(cls, options: object) -> Self:
        """Return any command's options as this group of flags. If the command lacks the group, return its defaults."""
        return options if isinstance(options, cls) else cls()


def accepted_flags(options_type: type[Options]) -> list[Flag]:
    """Return the flags to parse. Of those with the same name the last counts, and the others lend their letter."""
    declared = (value for base in reversed(options_type.__mro__) for value in vars(base).values())
    flags = (value for value in declared if isinstance(value, Flag))
    return [flag for flag in flags if isinstance(getattr(options_type, flag.attribute), Flag)]


def declared_flags(options_type: type[Options], beyond: type[Options] = Options) -> list[Flag]:
    """Return the flags that these options add to those of their base ``beyond``, the inherited ones first."""
    attributes = dict.fromkeys(name for base in (*options_type.__mro__[1:], options_type) for name in vars(base))
    flags = (value for name in attributes if isinstance(value := getattr(options_type, name, None), Flag))
    return [flag for flag in flags if flag is not getattr(beyond, flag.attribute, None)]


def declared_arguments(options_type: type[Options]) -> list[Argument]:
    declared = (value for base in reversed(options_type.__mro__) for value in vars(base).values())
    return [value for value in declared if isinstance(value, Argument)]


# -- parsing --


def parse[OptionsT: Options](
    options_type: type[OptionsT], argv: Iterable[str] = (), *, keeps_unknown_flags: bool = False
) -> OptionsT:
    """Parse a command's arguments. Flags may appear anywhere before ``--``. Raises FlagError.

    With ``keeps_unknown_flags``, those count as words, for a command that passes them on.
    """
    options = options_type()
    options.argv = list(argv)
    flags = accepted_flags(options_type)
    names = {flag.name: flag for flag in flags}
    negations = {f"no-{flag.name}": flag for flag in flags if flag.is_negatable}
    shorts = {flag.short: flag for flag in flags if flag.short}

    def set_flag(flag: Flag, text: str) -> None:
        options.typed.append((flag, text))
        flag.assign(options, text)

    rest = iter(options.argv)
    for word in rest:
        if word == "--":
            options.before_dash = len(options.words)
            options.words += rest
        elif word.startswith("--"):
            name, equals, value = word[2:].partition("=")
            name = name.replace("_", "-")
            if flag := names.get(name):
                if not equals:
                    value = flag.implied or _next_argument(rest, f"flag needs an argument: --{name}")
                set_flag(flag, value)
            elif name in negations and not equals:
                set_flag(negations[name], "false")
            elif keeps_unknown_flags:
                options.words.append(word)
            else:
                raise FlagError(f"unknown flag: --{name}")
        elif word.startswith("-") and word != "-" and (word[1] in shorts or not keeps_unknown_flags):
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
        if flag.implied:
            set_flag(flag, flag.implied)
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


def bind_arguments(options: Options) -> None:
    """Assign the words to the declared positional arguments. Raises FlagError if there are too few or too many."""
    words = list(options.words)
    dash = len(words) if options.before_dash is None else options.before_dash
    for declared in sorted(declared_arguments(type(options)), key=lambda declared: not declared.follows_dash):
        if declared.follows_dash:
            place = slice(dash, None)
        else:
            place = slice(None if declared.repeats else 1)
        taken = words[place]
        del words[place]
        if declared.is_required and not taken:
            raise FlagError(
                "a command is required after --" if declared.follows_dash else f"{declared.placeholder} is required"
            )
        is_list = declared.repeats or declared.follows_dash
        setattr(options, declared.attribute, taken if is_list else next(iter(taken), None))
    if words:
        raise FlagError(f'unexpected argument "{words[0]}"{_equals_hint(options, words[0])}')


def _equals_hint(options: Options, word: str) -> str:
    """Return advice if ``word`` follows a flag whose value may be left out, and so needs an ``=``."""
    for flag, _ in options.typed:
        if not flag.is_boolean and (f"--{flag.name}", word) in zip(options.argv, options.argv[1:], strict=False):
            return f"; write --{flag.name}={word}"
    return ""
