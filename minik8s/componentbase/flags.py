"""Command-line flags, declared as the fields of a frozen dataclass. Upstream: ``component-base/cli/flag``.

    @dataclass(frozen=True, kw_only=True)
    class Options(Serving, LeaderElection, Logging):
        cluster_cidr: str = flag("", "the pod network")
        node_monitor_period: float = period("5s", "how often node health is checked")

    options = parse(Options, argv, "controllers", "The controller manager.")

The syntax is Go's: ``--flag=value``, ``--flag value``, booleans alone or with ``=true``, durations like ``1m30s``,
lists with commas or by repetition. ``--config`` names a YAML file whose keys are flags, or a component configuration
of upstream's kind. The command line overrides the file. A flag that the dataclass lacks is looked up in the program's
table in :mod:`.upstream`.
"""

import argparse
import dataclasses
import itertools
import math
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import MappingProxyType
from typing import Any, Literal

from minik8s.componentbase import upstream
from minik8s.util.formats import reader
from minik8s.util.formats.duration import parse_seconds
from minik8s.util.strconv import parse_bool

#: Converts a configuration document to flag names and values; raises ValueError. A ``Path`` starts at the file.
type Configured = Callable[[dict[str, Any]], Mapping[str, Any]]
type _Sign = Literal["positive", "non-negative", "any"]

#: The largest ``int32``, and the largest port.
_MAX_INTEGER = 2**31 - 1
_MAX_PORT = 65_535


# -- value parsers --


def parts(text: str) -> tuple[str, ...]:
    """Split a comma-separated list, dropping empty items."""
    return tuple(part.strip() for part in text.split(",") if part.strip())


def boolean(text: str) -> bool:
    """Parse a boolean flag's value. Raises ValueError."""
    if (value := parse_bool(text)) is None:
        raise ValueError(f"{text!r} is neither true nor false")
    return value


# -- declaring flags --


def flag(
    default: Any,
    help: str,
    *,
    read: Callable[[str], Any] | None = None,
    name: str = "",
    required: bool = False,
    choices: Sequence[str] = (),
    sign: _Sign = "non-negative",
) -> Any:
    """Declare a dataclass field as a flag.

    ``read`` parses the value, and the default too, and raises ValueError for bad input; without it the default's
    type is the parser, and None stands for a boolean that is not set.
    ``name`` overrides the flag name derived from the field's. ``sign`` says which
    numbers are accepted.
    """
    metadata = {
        "help": help,
        "read": read,
        "name": name,
        "required": required,
        "choices": choices,
        "shown": default,
        "sign": sign,
    }
    if read is not None:
        return dataclasses.field(default_factory=lambda: read(default), metadata=metadata)
    metadata["read"] = boolean if isinstance(default, bool | None) else type(default)
    return dataclasses.field(default=default, metadata=metadata)


def period(default: str, help: str, *, name: str = "", sign: _Sign = "non-negative") -> Any:
    """Declare a duration flag. The default is a Go duration string; the field holds seconds."""
    return flag(default, help, read=parse_seconds, name=name, sign=sign)


def several(default: str, help: str, *, name: str = "", required: bool = False) -> Any:
    """Declare a string-list flag, given with commas, by repetition or both. The field holds a tuple."""
    return flag(default, help, read=parts, name=name, required=required)


# -- parsing --


def parse[T](
    options: type[T],
    argv: Sequence[str] | None,
    program: str,
    description: str,
    *,
    kinds: Mapping[str, Configured] = MappingProxyType({}),
) -> T:
    """Parse ``argv`` into the ``options`` dataclass. Exits with status 2 on bad input, including a ValueError from the
    dataclass.

    ``kinds`` maps each accepted kind of ``--config`` file to the function that converts it to flags. A field ``given``
    receives the names of the fields whose flags were set.
    """
    parser = parser_for(options, program, description)
    fields = declared(options)
    parser.add_argument(
        "--config",
        default=argparse.SUPPRESS,
        metavar="FILE",
        help=" or ".join(["YAML file whose keys are flags", *kinds]),
    )
    values = _parse_arguments(parser, argv)
    try:
        if file := values.pop("config", ""):
            values = {**_parse_arguments(parser, _from_file(file, program, fields, kinds)), **values}
        _check_required(fields, values)
        for field in fields.values():
            if field.metadata["read"] is parts and field.name in values:  # flatten repeated comma-separated values
                values[field.name] = tuple(itertools.chain.from_iterable(values[field.name]))
        if hasattr(options, "given"):
            values["given"] = frozenset(values)
        return options(**values)
    except (ValueError, OSError) as error:
        parser.error(str(error))


def declared(options: type) -> dict[str, dataclasses.Field[Any]]:
    """Return the fields of a dataclass that are flags, by the flags' names."""
    return {_name(field): field for field in dataclasses.fields(options) if field.metadata}


def parser_for(options: type, program: str, description: str) -> argparse.ArgumentParser:
    """Return a parser whose result has an attribute for each of the dataclass's flags that was given."""
    parser = argparse.ArgumentParser(prog=program, description=description, allow_abbrev=False)
    for name, field in declared(options).items():
        _add(parser, name, field)
    return parser


def undeclared(program: str, names: Iterable[str], arguments: Sequence[str]) -> dict[str, list[str]]:
    """Return the values in ``arguments`` of the flags with these names. Exits with status 2 for any other."""
    parser = argparse.ArgumentParser(prog=program, usage=argparse.SUPPRESS, allow_abbrev=False)
    for name in names:
        parser.add_argument(f"--{name}", dest=name, action="append", nargs="?", const="true")
    return {name: texts for name, texts in vars(parser.parse_args(arguments)).items() if texts}


def _parse_arguments(parser: argparse.ArgumentParser, argv: Sequence[str] | None) -> dict[str, Any]:
    """Return the values of the declared flags. Exit unless the table of upstream's flags accepts all others."""
    values, others = parser.parse_known_args(argv)
    if not others:
        return vars(values)
    table = upstream.unimplemented_flags(parser.prog)
    for name, texts in undeclared(parser.prog, table, others).items():
        try:
            for text in texts:
                table[name].check(f"--{name}", text)
        except upstream.Unsupported as error:
            parser.exit(2, f"{parser.prog}: error: argument --{name}: {error}\n")
    return vars(values)


def _is_upstream_flag(program: str, name: str) -> bool:
    return name in upstream.unimplemented_flags(program)


def _check_required(fields: Mapping[str, dataclasses.Field[Any]], values: Mapping[str, Any]) -> None:
    required = {name: field for name, field in fields.items() if field.metadata["required"]}
    if missing := [f"--{name}" for name, field in required.items() if not values.get(field.name)]:
        raise ValueError(f"the following arguments are required: {', '.join(missing)}")


def _name(field: dataclasses.Field[Any]) -> str:
    return field.metadata["name"] or field.name.replace("_", "-")


def _add(parser: argparse.ArgumentParser, name: str, field: dataclasses.Field[Any]) -> None:
    """Add the flag that a dataclass field declares to ``parser``."""
    metadata = field.metadata
    read = metadata["read"]
    shown = metadata["shown"]

    def checked(text: str) -> Any:
        try:
            value = read(text)
            _check_number(name, value, metadata)
        except ValueError as error:
            raise argparse.ArgumentTypeError(str(error)) from None
        if metadata["choices"] and value not in metadata["choices"]:
            raise argparse.ArgumentTypeError(f"{text!r} is none of {', '.join(metadata['choices'])}")
        return value

    extra_arguments: dict[str, Any] = {"nargs": "?", "const": True} if read is boolean else {}
    if read is parts:
        extra_arguments["action"] = "append"
    spellings = [f"-{name}", f"--{name}"] if len(name) == 1 else [f"--{name}"]
    help_text = metadata["help"] if shown in ("", None) else f"{metadata['help']} (default: {shown})"
    parser.add_argument(
        *spellings,
        dest=field.name,
        type=checked,
        default=argparse.SUPPRESS,  # to tell unset flags from given ones
        metavar=None if metadata["choices"] else name.rpartition("-")[2].upper(),
        help=help_text.replace("%", "%%"),
        **extra_arguments,
    )


def _check_number(name: str, value: Any, metadata: Mapping[str, Any]) -> None:
    """Raise ValueError if ``value`` is a number outside the range of its flag."""
    if type(value) not in (int, float):
        return
    if metadata["read"] is int:
        maximum = _MAX_PORT if name.rpartition("-")[2] == "port" else _MAX_INTEGER
        if value > maximum:
            raise ValueError(f"must be at most {maximum}")
    elif not math.isfinite(value):
        raise ValueError("must be a finite number")
    if metadata["sign"] == "positive" and value <= 0:
        raise ValueError("must be greater than 0")
    if metadata["sign"] == "non-negative" and value < 0:
        raise ValueError("must not be negative")


def _from_file(path: str, program: str, fields: Mapping[str, Any], kinds: Mapping[str, Configured]) -> list[str]:
    """Read a ``--config`` file and return it as command-line arguments."""
    with open(path, "rb") as file:
        document = reader.load(reader.read_stream(file, path), path)
    if not isinstance(document, dict):
        raise ValueError(f"{path}: want a mapping from flags to values")
    if "kind" in document:
        if str(document["kind"]) not in kinds:
            raise ValueError(f"{path}: kind {document['kind']} is not read here: want {' or '.join([*kinds, 'flags'])}")
        try:
            document = kinds[document["kind"]](document)
        except ValueError as error:
            raise ValueError(f"{path}: {error}") from None
    arguments = []
    for key, value in document.items():
        if key not in fields and not _is_upstream_flag(program, key):
            raise ValueError(f"{path}: there is no flag --{key}")
        if isinstance(value, os.PathLike):
            value = os.path.join(os.path.dirname(os.path.abspath(path)), value)
        items = value if isinstance(value, list) else [value]
        for item in items or [""]:  # an empty list must override the default
            text = str(item).lower() if isinstance(item, bool) else item
            arguments.append(f"--{key}={text}")
    return arguments
