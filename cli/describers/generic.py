"""The fallback describer, for kinds that have none of their own."""

import re

from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.formatting import truth
from minik8s.cli.describers.writer import PrefixWriter
from minik8s.cli.util.session import Session


async def describe_generic(session: Session, obj: Object, writer: PrefixWriter) -> None:
    """Describe any object: its metadata, then every field under its name in words (``podCIDR`` as ``Pod CIDR``)."""
    meta = obj["metadata"]
    writer.heading(obj)
    writer.labels_and_annotations(meta)
    writer.line(0, "API Version:", obj["apiVersion"])
    writer.line(0, "Kind:", obj["kind"])
    hidden = {"name", "namespace", "labels", "annotations", "managedFields"}
    writer.line(0, "Metadata:")
    _fields(writer, 1, {k: v for k, v in meta.items() if k not in hidden})
    _fields(writer, 0, {k: v for k, v in obj.items() if k not in ("metadata", "apiVersion", "kind")})


def _split_camel_case(name: str) -> str:
    if not name.replace("-", "").isalpha():
        return name
    text = re.sub(r"(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", " ", name)
    acronyms = ("API", "URL", "UID", "OSB", "GUID")
    return " ".join(word.upper() if word.upper() in acronyms else word[:1].upper() + word[1:] for word in text.split())


def _fields(writer: PrefixWriter, level: int, value: Object) -> None:
    """Write a mapping's fields in alphabetical order, indenting nested ones."""
    for key, inner in sorted(value.items()):
        title = f"{_split_camel_case(key)}:"
        if isinstance(inner, dict):
            writer.line(level, title)
            _fields(writer, level + 1, inner)
        elif isinstance(inner, list):
            writer.line(level, title)
            for item in inner:
                if isinstance(item, dict):
                    _fields(writer, level + 1, item)
                else:
                    writer.line(level + 1, item)
        else:
            writer.line(level, title, truth(inner) if isinstance(inner, bool) else inner)
