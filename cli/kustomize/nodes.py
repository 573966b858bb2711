"""Represents objects during a build as trees of dicts, lists and :class:`Scalar`. Upstream: kyaml's ``RNode``.

kustomize edits YAML, not JSON, and decides each scalar's type only when it prints the result. This affects the
output: a patch that sets ``2`` where ``"1"`` was gives ``"2"``, and a replacement keeps the type of its target. So
scalars keep their text, tag and quoting here too, and are changed in place.
"""

import math
import re
from dataclasses import dataclass, replace
from datetime import datetime
from decimal import Decimal
from typing import Any

from minik8s.cli.kustomize.errors import BuildError, Unsupported
from minik8s.util.formats.reader import scalars

#: A Scalar, a list of nodes or a Map. None stands for a field that is absent.
type Node = Any
type Map = dict[str, Node]

_TAGS = {type(None): "null", bool: "bool", int: "int", float: "float", str: "str"}
_TIMESTAMP = re.compile(
    r"(\d{4})-(\d\d?)-(\d\d?)(?:([Tt]| +)(\d\d?):(\d\d?):(\d\d?)(?:[.,](\d+))?(Z|[-+]\d\d:\d\d)?)?", re.ASCII
)
#: Strings that Go's YAML writer has to quote for their characters.
_NEEDS_QUOTES = re.compile(r"""^[\s#,\[\]{}&*!|>'"%@`]|^[-?:](\s|$)|:(\s|$)|\s#|\s$|\n""")
#: Strings that it writes in double quotes although they have several lines.
_NOT_A_BLOCK = re.compile(r" \n| \Z|[\x00-\x08\x0b-\x1f\ufeff\U00010000-\U0010ffff]")
_CONTROL = re.compile(r"[\x7f-\x9f]")


@dataclass(slots=True)
class Scalar:
    text: str
    #: ``str``, ``int``, ``float``, ``bool``, ``null``, ``timestamp``, or empty if the text alone decides.
    tag: str = ""
    quoted: bool = False
    #: Whether it is written inside ``{}`` or ``[]``.
    in_flow: bool = False
    #: Whether it is a ``>`` block.
    folded: bool = False

    def assign(self, value: Scalar) -> None:
        """Copy another scalar's text and tag into this one, keeping this one's quoting."""
        self.text = value.text
        self.tag = value.tag


def plain(text: str, in_flow: bool = False) -> Scalar:
    """Create the node for an unquoted YAML scalar, inferring its tag from the text."""
    return Scalar(text, _tag_of(text), in_flow=in_flow)


def string(text: str) -> Scalar:
    return Scalar(text, "str")


def _tag_of(text: str) -> str:
    return "timestamp" if _timestamp(text) else _TAGS[type(scalars.resolve_1_2(text))]


def _timestamp(text: str) -> str:
    """Convert a YAML timestamp to RFC 3339 as Go prints it. Return an empty string if the text is not a timestamp."""
    match = _TIMESTAMP.fullmatch(text)
    if not match:
        return ""
    year, month, day, separator, hour, minute, second, fraction, zone = match.groups("")
    if bool(zone) != (separator in ("T", "t")):
        return ""
    try:
        moment = datetime(int(year), int(month), int(day), int(hour or 0), int(minute or 0), int(second or 0))
    except ValueError:
        return ""
    decimals = f".{fraction[:9]}".rstrip("0").rstrip(".")
    is_utc = zone[1:] in ("", "00:00")
    return moment.isoformat() + decimals + ("Z" if is_utc else zone)


def checked_key(key: str) -> str:
    """Return an unquoted mapping key. Raises BuildError if YAML reads it as a number, boolean, date or null, as
    kustomize does.
    """
    if _tag_of(key) != "str":
        raise BuildError(f"kustomize cannot use the unquoted key {key!r}, which YAML reads as {_tag_of(key)}")
    return key


def is_null(node: Node) -> bool:
    """Return whether the node is absent or null."""
    return node is None or (isinstance(node, Scalar) and node.tag == "null")


def text_of(node: Node) -> str:
    """Return a scalar's text, or an empty string for null and non-scalar nodes."""
    return node.text if isinstance(node, Scalar) and node.tag != "null" else ""


def child(node: Node, *path: str) -> Node:
    """Return the descendant node at this field path, or None."""
    for key in path:
        node = node.get(key) if isinstance(node, dict) else None
    return node


def texts(node: Node) -> dict[str, str]:
    """Convert a node of labels or annotations to strings as written. Null becomes the string ``null``."""
    items = node.items() if isinstance(node, dict) else ()
    return {key: value.text if isinstance(value, Scalar) else "" for key, value in items}


def expect(node: Node, kind: type) -> Node:
    """Return the node if it has the given type (``dict``, ``list`` or ``Scalar``), else raise BuildError."""
    if not isinstance(node, kind):
        names = {dict: "a mapping", list: "a list", Scalar: "a scalar"}
        actual = f"the scalar {node.text!r}" if isinstance(node, Scalar) else names.get(type(node), "nothing")
        raise BuildError(f"expected {names[kind]}, found {actual}")
    return node


def set_field(mapping: Map, key: str, value: Node) -> None:
    """Set a field. A scalar that is already there is overwritten in place, and keeps its quoting."""
    old = mapping.get(key)
    if isinstance(value, Scalar):
        if isinstance(old, Scalar) and old is not value:
            old.assign(value)
            return
        if value.tag == "str" and value.text and not isinstance(scalars.resolve(value.text), str):
            value.quoted = True
    mapping[key] = value


def set_strings(mapping: Map, key: str, values: dict[str, str]) -> None:
    """Replace a field by a map of strings, or remove it if there are none."""
    mapping.pop(key, None)
    for name, text in values.items():
        set_field(mapping.setdefault(key, {}), name, string(text))


def copy(node: Node) -> Node:
    if isinstance(node, dict):
        return {key: copy(value) for key, value in node.items()}
    return [copy(item) for item in node] if isinstance(node, list) else replace(node)


def from_json(value: Any, *, rewritten: bool = False) -> Node:
    """Convert a JSON value to a tree of dicts, lists and Scalars.

    Set ``rewritten`` for the result of a JSON patch. As in kustomize, numbers are then formatted as Go floats, and
    strings are marked as quoted only if YAML requires it.
    """
    if isinstance(value, dict):
        return {key: from_json(item, rewritten=rewritten) for key, item in value.items()}
    if isinstance(value, list):
        return [from_json(item, rewritten=rewritten) for item in value]
    if isinstance(value, str):
        bare = rewritten and not _NEEDS_QUOTES.search(value) and isinstance(scalars.resolve(value), str)
        return Scalar(value, "str", quoted=not bare)
    if value is None or isinstance(value, bool):
        return plain("null" if value is None else str(value).lower())
    return plain(_go_float(float(value)) if rewritten else str(value))


def _go_float(number: float) -> str:
    """Format a float like Go's ``strconv.FormatFloat(number, 'g', -1, 64)``."""
    exact = Decimal(repr(number)).normalize()
    if -4 <= exact.adjusted() < 6:
        return f"{exact:f}"
    return f"{exact.scaleb(-exact.adjusted()):f}e{exact.adjusted():+03}"


def to_json(node: Node, path: str = "") -> Any:
    """Convert a node to the JSON value that kustomize prints for it."""
    if isinstance(node, dict):
        if "<<" in node:
            raise Unsupported(f"a quoted '<<' key (in {path or 'the object'})")
        return {key: to_json(value, f"{path}.{key}") for key, value in node.items()}
    if isinstance(node, list):
        return [to_json(item, f"{path}[{index}]") for index, item in enumerate(node)]
    # Go's YAML writer quotes an empty scalar and one with a colon inside {} or [].
    if node.quoted or node.tag == "str" or (node.in_flow and (not node.text or ":" in node.text)):
        return _reprinted(node, path)
    tag = _tag_of(node.text)
    if node.tag not in ("", tag) and (node.tag, tag) != ("float", "int"):
        raise BuildError(f"{path}: cannot put {node.text!r} into a field that held a value of type {node.tag}")
    value = _timestamp(node.text) or scalars.resolve_1_2(node.text)
    if not isinstance(value, float):
        return value
    if not math.isfinite(value):
        raise BuildError(f"{path}: JSON has no {node.text}; put the value in quotes")
    return scalars.json_number(value)


def _reprinted(node: Scalar, path: str) -> str:
    """Return the string as it is after a round trip through Go's YAML library, which does not always preserve it."""
    text = node.text
    if control := _CONTROL.search(text):
        raise Unsupported(f"the control character U+{ord(control[0]):04X} (in {path})")
    if "\n" not in text or _NOT_A_BLOCK.search(text):
        return text
    if text[0] == "\t" and (node.folded or not node.quoted):
        raise BuildError(f"{path}: kustomize cannot write a text of several lines that begins with a tab")
    if not node.folded:
        return text
    # A line break is doubled to survive folding. The writer decides that by the first line instead of the next one.
    if text.lstrip("\n").startswith((" ", "\t")):
        return re.sub(r"(?m)^([^ \t\n].*)\n(\n*)(?=[^ \t\n])", lambda line: line[1] + (line[2] or " "), text)
    return re.sub(r"(?m)^[^ \t\n].*\n(\n*(?=[ \t])|\n+\Z)", "\\g<0>\n", text)
